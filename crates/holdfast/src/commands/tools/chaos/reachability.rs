//! Tracks which endpoints have responded, so that a run against a wrong address does not look like a success.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::output::exit::{Failure, note};

/// The endpoints that the clients have tried, by URL.
#[derive(Default)]
pub(super) struct Reachability(Mutex<BTreeMap<Arc<str>, Contact>>);

enum Contact {
    Responded,
    /// The endpoint has never responded, and this was the last error.
    Failed(String),
}

impl Reachability {
    pub(super) fn record_response(&self, url: &Arc<str>) {
        self.contacts().insert(url.clone(), Contact::Responded);
    }

    pub(super) fn record_failure(&self, url: &Arc<str>, why: &str) {
        let mut contacts = self.contacts();
        if !matches!(contacts.get(url), Some(Contact::Responded)) {
            contacts.insert(url.clone(), Contact::Failed(why.to_owned()));
        }
    }

    /// Warns about each endpoint that never responded, and fails if none did.
    pub(super) fn report(&self) -> Result<(), Failure> {
        let mut has_reached_any = false;
        for (url, contact) in &*self.contacts() {
            match contact {
                Contact::Responded => has_reached_any = true,
                Contact::Failed(why) => note(&format!("warning: {url} never responded: {why}")),
            }
        }
        if has_reached_any {
            Ok(())
        } else {
            Err(Failure::unreachable("the clients never reached a node, so nothing was tested"))
        }
    }

    fn contacts(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, Contact>> {
        self.0.lock().expect("the mutex is not poisoned")
    }
}
