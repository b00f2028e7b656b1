//! Lookups in a binary that is statically linked with glibc.
//!
//! `/etc/nsswitch.conf` lists the sources of host names. `files` and `dns` are built into glibc, and every other source is
//! a shared library. A static glibc loads such a module together with the host's own glibc, and crashes unless the two
//! versions match. The process is therefore restricted to the built-in sources, which protects every lookup in it.
//!
//! A lookup that may need a module runs the host's `getent`, which is linked with the right glibc. The sources keep
//! their order, and none is queried twice. If `getent` cannot run, the built-in sources are used alone.

mod getent;
mod nsswitch;

use std::ffi::{CStr, CString, c_char, c_int};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;

use self::nsswitch::Sources;

const NSSWITCH_FILE: &str = "/etc/nsswitch.conf";
const HOSTS_FILE: &str = "/etc/hosts";
/// Holdfast reads none of these databases, but a dependency might, for example to find the home directory.
const OTHER_DATABASES: [&CStr; 7] =
    [c"passwd", c"group", c"initgroups", c"shadow", c"services", c"protocols", c"networks"];

static INSTALLED: OnceLock<Resolver> = OnceLock::new();

unsafe extern "C" {
    /// Declared in `<nss.h>`. It also stops glibc from reloading `/etc/nsswitch.conf`.
    fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
}

/// Chooses between this process's glibc and `getent` for each lookup.
pub(super) struct Resolver {
    /// The sources that `getaddrinfo` uses in this process.
    built_in: Sources,
}

/// Where one name is looked up.
#[derive(Debug, PartialEq, Eq)]
enum Route {
    /// No module can affect the result.
    InProcess,
    /// These modules come after all built-in sources, so they only matter if those fail.
    InProcessThen(Sources),
    /// A module may come first.
    Getent,
}

impl Resolver {
    /// Restricts glibc to its built-in sources.
    pub(super) fn install() -> io::Result<()> {
        if Self::installed().is_some() {
            return Ok(());
        }
        for database in OTHER_DATABASES {
            configure(database, "files");
        }
        // glibc rejects a list with an invalid action, and would then keep using the modules. Debian 13's glibc also
        // rejects the default list if any line of the file has such an action.
        let built_in = [Sources::parse(&read(NSSWITCH_FILE)).built_in(), Sources::default()]
            .into_iter()
            .find(|sources| configure(c"hosts", &sources.to_string()))
            .ok_or_else(unusable_file)?;
        INSTALLED.get_or_init(|| Self { built_in });
        Ok(())
    }

    pub(super) fn installed() -> Option<&'static Self> {
        INSTALLED.get()
    }

    /// Looks `host` up. `in_process` does so with `getaddrinfo`.
    pub(super) fn resolve(
        &self,
        host: &str,
        port: u16,
        in_process: impl FnOnce() -> io::Result<Vec<SocketAddr>>,
    ) -> io::Result<Vec<SocketAddr>> {
        // A colon means an IPv6 address, possibly with a zone.
        if host.contains(':') || host.parse::<IpAddr>().is_ok() {
            return in_process();
        }
        // Like glibc, follow changes to the file, such as a module that was installed after startup.
        let sources = Sources::parse(&read(NSSWITCH_FILE));
        match self.route(&sources, || is_listed(&read(HOSTS_FILE), host)) {
            Route::InProcess => in_process(),
            Route::InProcessThen(modules) => {
                in_process().or_else(|error| match getent::lookup(host, port, Some(&modules)) {
                    Ok(found) => found.ok_or(error),
                    Err(cause) => Err(with_skipped_modules(error, &sources, &cause)),
                })
            }
            Route::Getent => match getent::lookup(host, port, None) {
                Ok(found) => found.ok_or_else(|| not_found(&sources)),
                Err(cause) => in_process().map_err(|error| with_skipped_modules(error, &sources, &cause)),
            },
        }
    }

    fn route(&self, sources: &Sources, is_in_hosts_file: impl FnOnce() -> bool) -> Route {
        if *sources == self.built_in {
            Route::InProcess
        } else if let Some(modules) = sources.after(&self.built_in) {
            Route::InProcessThen(modules)
        } else if sources.starts_with_files() && self.built_in.starts_with_files() && is_in_hosts_file() {
            Route::InProcess
        } else {
            Route::Getent
        }
    }
}

/// Sets the sources of a database for this process, and returns whether glibc accepted them.
fn configure(database: &CStr, sources: &str) -> bool {
    // SAFETY: both pointers are to C strings, and glibc copies what it keeps.
    CString::new(sources)
        .is_ok_and(|sources| unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) } == 0)
}

/// A file that cannot be read counts as empty.
fn read(path: &str) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
}

/// Whether the contents of `/etc/hosts` have an address for `host`.
fn is_listed(hosts: &str, host: &str) -> bool {
    hosts.lines().any(|line| {
        let mut words = line.split('#').next().unwrap_or_default().split_ascii_whitespace();
        let address = words.next().unwrap_or_default();
        words.any(|name| name.eq_ignore_ascii_case(host)) && address.parse::<IpAddr>().is_ok()
    })
}

fn unusable_file() -> io::Error {
    io::Error::other(format!(
        "cannot set up host name lookups, because glibc cannot load {NSSWITCH_FILE}. Check every line of that file for \
         an invalid action in square brackets"
    ))
}

/// `getent` does not report which of the two causes applies.
fn not_found(sources: &Sources) -> io::Error {
    io::Error::other(format!(
        "failed to lookup address information: the name is unknown or no name server responded ({NSSWITCH_FILE} has \
         `hosts: {sources}`)"
    ))
}

fn with_skipped_modules(error: io::Error, sources: &Sources, cause: &io::Error) -> io::Error {
    let modules = sources.module_names().join(", ");
    if modules.is_empty() {
        return error;
    }
    let message = format!(
        "{error}. The NSS modules in {NSSWITCH_FILE} ({modules}) could not be used, because this static binary needs \
         getent for them: {cause}. Install getent, add the name to {HOSTS_FILE} or DNS, or use a dynamically linked build"
    );
    io::Error::new(error.kind(), message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sources(list: &str) -> Sources {
        Sources::parse(&format!("hosts: {list}"))
    }

    fn started_with(list: &str) -> Resolver {
        Resolver { built_in: sources(list).built_in() }
    }

    #[test]
    fn getent_runs_only_if_a_module_can_affect_the_result() {
        for (list, route) in [
            ("files dns", Route::InProcess),
            ("dns [!UNAVAIL=return] files", Route::InProcess),
            ("files dns myhostname", Route::InProcessThen(sources("myhostname"))),
            ("files dns [NOTFOUND=return] myhostname", Route::Getent),
            ("files mdns4_minimal [NOTFOUND=return] dns", Route::Getent),
            ("resolve", Route::Getent),
        ] {
            assert_eq!(started_with(list).route(&sources(list), || false), route, "{list}");
        }
    }

    #[test]
    fn the_hosts_file_takes_precedence_only_if_it_is_the_first_source() {
        for (list, route) in [
            ("files myhostname dns", Route::InProcess),
            ("files [SUCCESS=continue] myhostname dns", Route::Getent),
            ("myhostname files dns", Route::Getent),
        ] {
            assert_eq!(started_with(list).route(&sources(list), || true), route, "{list}");
        }
    }

    #[test]
    fn sources_that_changed_after_startup_are_used() {
        for list in ["files myhostname dns", "dns files", "files"] {
            assert_eq!(started_with("files dns").route(&sources(list), || false), Route::Getent, "{list}");
        }
    }

    #[test]
    fn only_names_with_an_address_count_as_listed() {
        let hosts = "127.0.0.1\tlocalhost N1 # n2\n#10.0.0.3 n3\nn4 n5\n";
        assert!(is_listed(hosts, "localhost") && is_listed(hosts, "n1"));
        for host in ["n2", "n3", "n4", "n5", "local", ""] {
            assert!(!is_listed(hosts, host), "{host}");
        }
    }
}
