//! Tracks clients whose certificates expire soon, after which they can no longer renew their holds.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use holdfast_tls::{AcceptedCertificate, Role};

/// How long a client is remembered after its last connection, so that a short job causes an alert too.
const REMEMBERED_FOR: Duration = Duration::from_secs(600);
/// How long a client stays listed after a handshake with a renewed certificate.
const RENEWAL_GRACE: Duration = Duration::from_secs(2);
/// The maximum number of tracked clients.
const CLIENTS_MAX: usize = 1_000;
/// The maximum number of clients listed in the warning.
const NAMED_MAX: usize = 5;

/// The clients, by the names in their certificates.
#[derive(Debug, Default)]
pub(crate) struct ExpiringClients(Mutex<BTreeMap<String, ExpiringClient>>);

#[derive(Clone, Copy, Debug)]
struct ExpiringClient {
    expires: SystemTime,
    forgotten_at: SystemTime,
}

impl ExpiringClients {
    /// A renewed certificate ends the warning about its name, unless a connection with the old one stays open.
    pub(crate) fn note_handshake(&self, certificate: &AcceptedCertificate, now: SystemTime) {
        if let Some(known) = self.clients().get_mut(&certificate.identity().name) {
            // Another instance with this name may still use the old certificate. Give its connection time to be seen again.
            known.forgotten_at = known.forgotten_at.min(now + RENEWAL_GRACE);
        }
        self.note_connection(certificate, now);
    }

    /// Records a certificate that expires soon. Call this periodically for each open connection.
    pub(crate) fn note_connection(&self, certificate: &AcceptedCertificate, now: SystemTime) {
        let identity = certificate.identity();
        // Skip nodes, because each node warns about its own certificate.
        if identity.role != Role::Node && certificate.expiry().is_near(now) {
            self.note(
                &identity.name,
                ExpiringClient { expires: identity.expires, forgotten_at: now + REMEMBERED_FOR },
            );
        }
    }

    fn note(&self, name: &str, client: ExpiringClient) {
        let mut clients = self.clients();
        if let Some(known) = clients.get_mut(name) {
            *known = client;
        } else if clients.len() < CLIENTS_MAX {
            clients.insert(name.to_owned(), client);
        }
    }

    /// Lists the certificates that expire first.
    pub(super) fn warning(&self, now: SystemTime) -> Option<String> {
        let mut clients = self.clients();
        clients.retain(|_, client| now < client.forgotten_at);
        let mut ends: Vec<_> = clients.iter().map(|(name, client)| (client.expires, name)).collect();
        ends.sort_unstable();
        let first = ends.iter().take(NAMED_MAX);
        let mut named: Vec<_> = first
            .map(|(end, name)| format!("{name:?} at {}", holdfast_tls::rfc_3339_seconds(*end)))
            .collect();
        if ends.len() > NAMED_MAX {
            named.push(format!("and {} more", ends.len() - NAMED_MAX));
        }
        (!named.is_empty()).then(|| {
            format!(
                "client certificates are expiring: {}. Renew them, or these clients will lose their locks",
                named.join(", ")
            )
        })
    }

    fn clients(&self) -> MutexGuard<'_, BTreeMap<String, ExpiringClient>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiring_clients_are_bounded_listed_soonest_first_and_later_forgotten() {
        let clients = ExpiringClients::default();
        let now = SystemTime::now();
        for number in 0..2_000 {
            let expires = now + Duration::from_secs(5_000 - number);
            clients.note(
                &format!("job-{number}"),
                ExpiringClient { expires, forgotten_at: now + REMEMBERED_FOR },
            );
        }
        let warning = clients.warning(now).unwrap();
        assert!(
            warning.contains("expiring: \"job-999\" at") && warning.contains("and 995 more"),
            "{warning}"
        );
        assert_eq!(clients.warning(now + REMEMBERED_FOR), None);
    }
}
