//! Opens a link, and finds out which server it leads to.

use std::io::ErrorKind::{ConnectionReset, TimedOut, UnexpectedEof};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use holdfast_api::BYTE_ORDER_MARK;
use holdfast_core::keys::DATABASES;
use holdfast_redis::{Protocol, Reply};
use holdfast_replica::network::{Resolver, connect_any};
use holdfast_tls::rustls::ClientConfig;
use holdfast_tls::rustls::pki_types::ServerName;
use holdfast_tls::{ca_file_client_config, service_client_config};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::link::{Fault, Identity, Link, Stream, TIMEOUT, command};
use super::patterns::OWN_PREFIX;
use crate::redis::cluster::sentinel::host_and_port;

/// How a node reaches the old Redis. The files are read for each connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UpstreamConfig {
    /// `HOST:PORT`, or for Sentinels `HOST:PORT,HOST:PORT/MASTER`.
    pub address: String,
    /// Whether to connect over TLS.
    pub is_tls: bool,
    /// The user name, or `None` for Redis' default user.
    pub user: Option<String>,
    /// The file with the user's password.
    pub password_file: Option<PathBuf>,
    /// The CAs to trust in place of the operating system's.
    pub ca_file: Option<PathBuf>,
}

/// How far the old Redis trusts a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Verdict {
    Rejected,
    /// The password is right, which is enough for `AUTH` and `HELLO`.
    LoggedIn,
    /// The user may run `DEL` or `UNLINK`, so the node forwards its commands and subscriptions.
    MayDelete,
}

impl UpstreamConfig {
    /// Connects to the master at this `HOST:PORT`.
    pub(crate) async fn connect(&self, address: &str, protocol: Protocol) -> Result<Link, Fault> {
        self.connect_with(address, protocol, TIMEOUT).await
    }

    /// Like [`Self::connect`], for a caller that cannot wait as long for DNS. See [`resolve`].
    pub(crate) async fn connect_with(
        &self,
        address: &str,
        protocol: Protocol,
        dns_patience: Duration,
    ) -> Result<Link, Fault> {
        let mut link = self.open(&resolve(address, dns_patience).await?, protocol).await?;
        self.authenticate(&mut link).await?;
        link.greet().await?;
        link.identity = identify(&mut link).await?;
        Ok(link)
    }

    /// Asks the master at this `HOST:PORT` about a client that sends `AUTH` with these arguments, or no `AUTH` if there
    /// are none. It stops asking once the verdict is at least `needed`.
    pub(crate) async fn judge(
        &self,
        address: &str,
        arguments: &[Bytes],
        needed: Verdict,
    ) -> Result<Verdict, Fault> {
        // A default user without a password accepts any password. Redis only says so if the user name is omitted.
        let arguments = match arguments {
            [user, password] if user == "default" => std::slice::from_ref(password),
            _ => arguments,
        };
        let mut link = self.open(&resolve(address, TIMEOUT).await?, Protocol::Resp2).await?;
        let mut verdict = Verdict::Rejected;
        if !arguments.is_empty() {
            match link.call([&command(&["AUTH"]), arguments].concat()).await {
                // Several libraries ignore this error, and continue without a password.
                Err(Fault::Refused { line, .. }) if line.contains("without any password configured") => {}
                result => match is_accepted(result)? {
                    true => verdict = Verdict::LoggedIn,
                    false => return Ok(Verdict::Rejected),
                },
            }
        }
        if verdict < needed && may_delete(&mut link, verdict == Verdict::LoggedIn).await? {
            return Ok(Verdict::MayDelete);
        }
        Ok(verdict)
    }

    pub(super) async fn open(&self, endpoint: &Endpoint, protocol: Protocol) -> Result<Link, Fault> {
        let stream = timeout(TIMEOUT, self.open_stream(endpoint)).await.unwrap_or(Err(Fault::Timeout))?;
        Ok(Link::new(stream, protocol))
    }

    async fn open_stream(&self, endpoint: &Endpoint) -> Result<Box<dyn Stream>, Fault> {
        let stream = connect_any(&endpoint.addresses, TIMEOUT).await.map_err(|error| match error.kind() {
            TimedOut => Fault::Timeout,
            _ => error.into(),
        })?;
        stream.set_nodelay(true)?;
        if !self.is_tls {
            return Ok(Box::new(stream));
        }
        let name = ServerName::try_from(endpoint.host.clone())
            .map_err(|error| Fault::Unusable(error.to_string()))?;
        match TlsConnector::from(self.tls_config().await?).connect(name, stream).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) if matches!(error.kind(), ConnectionReset | UnexpectedEof) => Err(Fault::Closed),
            Err(error) => Err(Fault::Unusable(format!(
                "the TLS handshake failed ({error}). If it uses a private CA, set --redis-upstream-ca-file"
            ))),
        }
    }

    async fn tls_config(&self) -> Result<Arc<ClientConfig>, Fault> {
        static OF_SYSTEM: LazyLock<Arc<ClientConfig>> =
            LazyLock::new(|| Arc::new(service_client_config(None)));
        let Some(path) = &self.ca_file else { return Ok(OF_SYSTEM.clone()) };
        let config = ca_file_client_config(&read(path).await?);
        config.map(Arc::new).map_err(|what| Fault::Unusable(format!("{} {what}", path.display())))
    }

    pub(super) async fn authenticate(&self, link: &mut Link) -> Result<(), Fault> {
        let Some(path) = &self.password_file else { return Ok(()) };
        let file = read(path).await?;
        let password =
            password_in(&file).map_err(|what| Fault::Unusable(format!("{} {what}", path.display())))?;
        let mut auth = command(&["AUTH"]);
        auth.extend(self.user.clone().map(Bytes::from));
        auth.push(Bytes::copy_from_slice(password));
        // Do not report the server's error text, which may echo the password.
        let refused =
            || Fault::Unusable(format!("it rejected the user or the password in {}", path.display()));
        link.try_call(auth).await?.map(drop).ok_or_else(refused)
    }
}

/// Whether the link's user may run `DEL` or `UNLINK`, on any key and in any database.
async fn may_delete(link: &mut Link, has_password: bool) -> Result<bool, Fault> {
    let mut other_databases = 1..DATABASES;
    // A read would admit a read-only user, and `SET` fails when Redis is full. Spring releases with `UNLINK`.
    for name in ["DEL", "UNLINK"] {
        let delete = command(&[name, &format!("{OWN_PREFIX}unused")]);
        let mut result = link.call(delete.clone()).await;
        // Valkey checks the database before the command, so look for a database that the user may access.
        while matches!(&result, Err(Fault::Refused { line, .. }) if line.contains("to access database")) {
            let Some(db) = other_databases.next() else { return Ok(false) };
            if link.try_call(command(&["SELECT", &db.to_string()])).await?.is_some() {
                result = link.call(delete.clone()).await;
            }
        }
        let is_allowed = match result {
            // Only the key is denied. The manual limits a user's keys before a take-over, but leaves its commands.
            // A user that has no password and may not even `PING` has been confined on purpose.
            Err(Fault::Refused { line, .. }) if line.starts_with("NOPERM") && line.contains("to access") => {
                has_password || is_accepted(link.call(command(&["PING"])).await)?
            }
            Err(Fault::Refused { line, .. }) if line.starts_with("ERR unknown command") => false,
            result => is_accepted(result)?,
        };
        if is_allowed {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Tells a verdict on the credentials from other errors, of which only the code is kept: the rest may echo a password.
fn is_accepted(result: Result<Reply, Fault>) -> Result<bool, Fault> {
    const REJECTIONS: [&str; 4] = ["WRONGPASS", "NOAUTH", "NOPERM", "ERR invalid"];
    // Redis checks the permissions before it refuses a write in these ways, and still serves reads.
    const LATER_CHECKS: [&str; 2] = ["NOREPLICAS", "MISCONF"];
    match result {
        Ok(_) => Ok(true),
        Err(Fault::Refused { line, .. }) if LATER_CHECKS.iter().any(|code| line.starts_with(code)) => {
            Ok(true)
        }
        Err(Fault::Refused { line, .. }) if REJECTIONS.iter().any(|code| line.starts_with(code)) => Ok(false),
        Err(Fault::Refused { command, line }) => {
            Err(Fault::Refused { command, line: line.chars().take_while(char::is_ascii_uppercase).collect() })
        }
        Err(fault) => Err(fault),
    }
}

/// A server whose host name has been resolved.
pub(super) struct Endpoint {
    /// The name that its certificate must have.
    host: String,
    addresses: Vec<SocketAddr>,
}

/// Looks up `HOST:PORT`, and waits up to `patience`. If lookups take longer, this returns the result of the previous
/// one, which the probes keep current. It never falls back to an older address, which could be that of a former master.
pub(super) async fn resolve(address: &str, patience: Duration) -> Result<Endpoint, Fault> {
    static RESOLVER: LazyLock<Resolver> = LazyLock::new(Resolver::default);
    let addresses = RESOLVER.resolve_monitored(address, patience).await?;
    Ok(Endpoint { host: host_and_port(address).0.to_owned(), addresses })
}

async fn read(path: &Path) -> Result<Vec<u8>, Fault> {
    tokio::fs::read(path)
        .await
        .map_err(|error| Fault::Unusable(format!("{} cannot be read: {error}", path.display())))
}

fn password_in(file: &[u8]) -> Result<&[u8], &'static str> {
    match file.strip_prefix(BYTE_ORDER_MARK).unwrap_or(file).trim_ascii() {
        [] => Err("is empty"),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Err("is in UTF-16: save it as UTF-8"),
        password => Ok(password),
    }
}

impl Link {
    /// Sets the protocol, and refuses anything but a single master.
    pub(crate) async fn greet(&mut self) -> Result<(), Fault> {
        let number = if self.protocol == Protocol::Resp3 { "3" } else { "2" };
        let fields = match self.call(command(&["HELLO", number])).await {
            Ok(Reply::Map(fields)) => fields,
            Ok(flat) => flat
                .items()
                .as_chunks::<2>()
                .0
                .iter()
                .map(|[name, value]| (name.clone(), value.clone()))
                .collect(),
            Err(Fault::Refused { line, .. }) => {
                return Err(Fault::Unusable(format!(
                    "it needs --redis-upstream-password-file, or is older than Redis 6. It replied: {}",
                    line.split(',').next().unwrap_or_default()
                )));
            }
            Err(fault) => return Err(fault),
        };
        let refused = [
            (
                "mode",
                "cluster",
                "it is a node of Redis Cluster, which is not supported. Only a single master can be migrated",
            ),
            (
                "mode",
                "sentinel",
                "it is a Sentinel. Specify it as redis+sentinel://HOST:PORT,HOST:PORT/MASTER",
            ),
            ("role", "replica", "it is a replica. Use the address of the master"),
        ];
        for (name, value, why) in refused {
            if fields.contains(&(Reply::bulk(name), Reply::bulk(value))) {
                return Err(Fault::Unusable(why.into()));
            }
        }
        Ok(())
    }
}

async fn identify(link: &mut Link) -> Result<Identity, Fault> {
    let info = link.try_call(command(&["INFO", "server"])).await?.as_ref().map(text_of).unwrap_or_default();
    let field = |name: &str| {
        info.lines().find_map(|line| line.strip_prefix(name)).map(|value| format!("{value:.64}"))
    };
    if field("holdfast_version:").is_some() {
        return Err(Fault::Unusable("it is a Holdfast node. Use the address of the old Redis".into()));
    }
    let id = match field("run_id:") {
        Some(id) => id,
        None => mark(link).await?,
    };
    Ok(Identity { id, version: field("redis_version:").unwrap_or_default() })
}

/// Identifies a server that hides its `run_id` by a key of our own.
async fn mark(link: &mut Link) -> Result<String, Fault> {
    let key = format!("{OWN_PREFIX}id");
    link.call(command(&["SET", &key, &random_token()?, "NX"])).await?;
    Ok(format!("{:.64}", text_of(&link.call(command(&["GET", &key])).await?)))
}

pub(super) fn random_token() -> Result<String, Fault> {
    let number = getrandom::u64()
        .map_err(|error| Fault::Unusable(format!("the node cannot generate random numbers: {error}")))?;
    Ok(format!("{number:016x}"))
}

pub(super) fn text_of(reply: &Reply) -> String {
    reply.as_bytes().map(|bytes| String::from_utf8_lossy(bytes).into()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test]
    async fn a_denied_database_does_not_show_that_a_user_may_delete() {
        // The replies of Valkey 9.1.
        let database = "-NOPERM No permissions to access database\r\n";
        let command = "-NOPERM User app has no permissions to run the 'del' command\r\n";
        for (replies, expected) in [
            (database.repeat(DATABASES.into()), false),
            ([database, database, "+OK\r\n", command, command].concat(), false),
            ([database, database, "+OK\r\n", ":0\r\n"].concat(), true),
        ] {
            let (stream, mut server) = tokio::io::duplex(4_096);
            server.write_all(replies.as_bytes()).await.unwrap();
            let mut link = Link::new(Box::new(stream), Protocol::Resp2);
            assert_eq!(may_delete(&mut link, true).await.unwrap(), expected, "{replies}");
        }
    }

    #[test]
    fn a_password_file_may_have_a_bom_and_crlf_and_other_problems_are_explained() {
        assert_eq!(password_in(b"\xef\xbb\xbfopen sesame\r\n"), Ok(&b"open sesame"[..]));
        assert_eq!(password_in(b"\n"), Err("is empty"));
        assert!(password_in(b"\xff\xfea\0").unwrap_err().contains("UTF-16"));
    }
}
