//! The lists and channels on which lock libraries wait for a release.
//!
//! After a force-release, and when a native lock becomes free, a node sends the signal that the library's own release
//! would send. It only does so for the names in this table, because on any other list or channel the signal would be
//! spurious application data.

/// How a client listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Listen {
    /// `BLPOP` on one list.
    Pop,
    Channel,
    Pattern,
}

/// What a library means by a list or a channel.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Signal {
    /// The release of a lock with one of these names sends `payload`. The likeliest name is first.
    Lock { names: Vec<String>, payload: &'static str },
    /// The release of any lock of Spring's registry with this name sends the lock's key.
    Registry(String),
}

/// A library's listening method, the prefix and suffix of its list or channel name, and a parser for the text in between.
type Row = (Listen, &'static str, &'static str, fn(&str) -> Option<Signal>);

const SIGNALS: [Row; 5] = [
    (Listen::Pop, "lock-signal:", "", python_redis_lock),
    (Listen::Channel, "redisson_lock__channel:", "", |text| redisson(text, "0")),
    // A writer's release sends 1, which wakes all waiting threads of a process. 0 would wake only one reader.
    (Listen::Channel, "redisson_rwlock:", "", |text| redisson(text, "1")),
    (Listen::Channel, "", "-channel", spring),
    (Listen::Pattern, "", "-channel:*", spring),
];

impl Signal {
    /// Returns `None` unless a known library uses this name as a signal.
    pub(crate) fn of(listen: Listen, name: &[u8]) -> Option<Self> {
        let name = str::from_utf8(name).ok()?;
        let mut rows = SIGNALS.iter().filter(|(its, ..)| *its == listen);
        rows.find_map(|(_, prefix, suffix, meaning)| {
            meaning(name.strip_prefix(prefix)?.strip_suffix(suffix)?)
        })
    }
}

fn python_redis_lock(name: &str) -> Option<Signal> {
    Some(Signal::Lock { names: vec![format!("lock:{name}")], payload: "1" })
}

/// Redisson puts braces around a name that has none, so the locks `a` and `{a}` share a channel.
fn redisson(text: &str, payload: &'static str) -> Option<Signal> {
    let mut names = Vec::new();
    for name in without_waiter(text).into_iter().chain([text]).filter(|name| name.contains('{')) {
        let inside = name.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
        names.extend(inside.filter(|inside| !inside.contains('{')).map(str::to_owned));
        names.push(name.to_owned());
    }
    (!names.is_empty()).then_some(Signal::Lock { names, payload })
}

/// Each waiter of a fair lock has its own channel, which ends in `:UUID:THREAD`.
fn without_waiter(text: &str) -> Option<&str> {
    let (rest, thread) = text.rsplit_once(':')?;
    let (name, client) = rest.rsplit_once(':')?;
    let is_uuid = client.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    (is_uuid && thread.parse::<i64>().is_ok()).then_some(name)
}

fn spring(registry: &str) -> Option<Signal> {
    Some(Signal::Registry(registry.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn locks(listen: Listen, name: &str) -> Vec<String> {
        match Signal::of(listen, name.as_bytes()) {
            Some(Signal::Lock { names, .. }) => names,
            other => panic!("{name}: {other:?}"),
        }
    }

    #[test]
    fn a_release_signal_maps_to_the_locks_that_send_it() {
        assert_eq!(locks(Listen::Pop, "lock-signal:a:b"), ["lock:a:b"]);
        assert_eq!(locks(Listen::Channel, "redisson_lock__channel:{a}"), ["a", "{a}"]);
        assert_eq!(locks(Listen::Channel, "redisson_lock__channel:{a}:b"), ["{a}:b"]);
        assert_eq!(locks(Listen::Channel, "redisson_lock__channel:{a}:{b}"), ["{a}:{b}"]);
        assert_eq!(locks(Listen::Channel, "redisson_rwlock:a:{b}"), ["a:{b}"]);
        assert_eq!(locks(Listen::Channel, "redisson_rwlock:{a}b}")[0], "a}b");
        let waiter = "0b9f6c1e-3a52-4d7b-9c44-5e8a1f20d6b3:41";
        assert_eq!(locks(Listen::Channel, &format!("redisson_lock__channel:{{a}}:{waiter}"))[0], "a");
        assert_eq!(locks(Listen::Channel, &format!("redisson_lock__channel:{{a}}:b:{waiter}"))[0], "{a}:b");
    }

    #[test]
    fn a_similar_name_is_not_a_release_signal() {
        for (listen, name) in [
            (Listen::Pop, "queue:report"),
            (Listen::Pop, "redisson_lock__channel:{a}"),
            (Listen::Channel, "lock-signal:a"),
            (Listen::Channel, "lock:report:free"),
            (Listen::Channel, "redisson_lock__channel:a"),
            (Listen::Pattern, "app-channel"),
        ] {
            assert_eq!(Signal::of(listen, name.as_bytes()), None, "{name}");
        }
    }
}
