//! Lookups for async code.
//!
//! A lookup cannot be cancelled, and may outlast its caller's timeout. Each name therefore has at most one lookup at a
//! time, which all callers share. It runs on a detached thread, because a runtime waits for its blocking pool at exit.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Instant;

/// Addresses are reused for this many times as long as their lookup took. They are thus fresh while DNS is fast, and a
/// result that came too late for one try is still there for the next.
const REUSE_FACTOR: u32 = 10;

static LOOKUPS: Lookups = Lookups::new();

/// Like [`resolve_host`](super::resolve_host), but does not block, and works on any executor.
///
/// The result of a slow lookup is reused for ten times as long as the lookup took. Do not use this function where an
/// outdated address is unsafe.
///
/// # Errors
///
/// Fails if the name is unknown, no name server responds, or no thread can be started.
pub async fn resolve_host_in_background(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let lookup = LOOKUPS.join_or_start(host, Instant::now(), |host| super::resolve_host(host, 0))?;
    let mut addresses = poll_fn(|context| lookup.poll(context)).await?;
    addresses.iter_mut().for_each(|address| address.set_port(port));
    Ok(addresses)
}

/// The running and reusable lookups, by host name.
struct Lookups(Mutex<BTreeMap<String, Arc<Lookup>>>);

struct Lookup(Mutex<State>);

enum State {
    Running { waiting: Vec<Waker> },
    Found { addresses: Vec<SocketAddr>, reuse_until: Instant },
    Failed(io::Error),
}

impl Lookups {
    const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    fn join_or_start(
        &self,
        host: &str,
        now: Instant,
        resolve: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
    ) -> io::Result<Arc<Lookup>> {
        let mut lookups = lock(&self.0);
        lookups.retain(|_, lookup| lookup.is_usable(now));
        if let Some(lookup) = lookups.get(host) {
            return Ok(lookup.clone());
        }
        let lookup = Arc::new(Lookup(Mutex::new(State::Running { waiting: Vec::new() })));
        let (running, name) = (lookup.clone(), host.to_owned());
        std::thread::Builder::new()
            .name("host-lookup".into())
            .spawn(move || running.finish(resolve(&name), now))?;
        lookups.insert(host.to_owned(), lookup.clone());
        Ok(lookup)
    }
}

impl Lookup {
    fn is_usable(&self, now: Instant) -> bool {
        match *lock(&self.0) {
            State::Running { .. } => true,
            State::Found { reuse_until, .. } => now < reuse_until,
            State::Failed(_) => false,
        }
    }

    fn finish(&self, result: io::Result<Vec<SocketAddr>>, started: Instant) {
        let reuse_until = Instant::now() + started.elapsed() * REUSE_FACTOR;
        let finished = result.map_or_else(State::Failed, |addresses| State::Found { addresses, reuse_until });
        let before = std::mem::replace(&mut *lock(&self.0), finished);
        if let State::Running { waiting } = before {
            waiting.into_iter().for_each(Waker::wake);
        }
    }

    fn poll(&self, context: &Context<'_>) -> Poll<io::Result<Vec<SocketAddr>>> {
        match &mut *lock(&self.0) {
            State::Running { waiting } => {
                if !waiting.iter().any(|waker| waker.will_wake(context.waker())) {
                    waiting.push(context.waker().clone());
                }
                Poll::Pending
            }
            State::Found { addresses, .. } => Poll::Ready(Ok(addresses.clone())),
            State::Failed(error) => Poll::Ready(Err(io::Error::new(error.kind(), error.to_string()))),
        }
    }
}

/// A panic cannot leave these values half updated.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::task::Wake;
    use std::time::Duration;

    use super::*;

    struct Notify(mpsc::Sender<()>);

    impl Wake for Notify {
        fn wake(self: Arc<Self>) {
            let _ = self.0.send(());
        }
    }

    fn wait(lookup: &Lookup) -> io::Result<Vec<SocketAddr>> {
        let (sender, woken) = mpsc::channel();
        let waker = Waker::from(Arc::new(Notify(sender)));
        loop {
            match lookup.poll(&Context::from_waker(&waker)) {
                Poll::Ready(result) => return result,
                Poll::Pending => {
                    woken.recv_timeout(Duration::from_secs(60)).expect("the lookup wakes its callers")
                }
            }
        }
    }

    fn addresses(last: u8) -> Vec<SocketAddr> {
        vec![([10, 0, 0, last], 0).into()]
    }

    #[test]
    fn callers_share_a_hanging_lookup_and_other_names_do_not_wait_for_it() {
        let (lookups, now) = (Lookups::new(), Instant::now());
        let (respond, response) = mpsc::channel();
        drop(lookups.join_or_start("n1", now, move |_| Ok(response.recv().unwrap())));
        let retry = lookups.join_or_start("n1", now, |_| Ok(addresses(9))).unwrap();
        let other = lookups.join_or_start("n2", now, |_| Ok(addresses(2))).unwrap();
        assert_eq!(wait(&other).unwrap(), addresses(2));
        respond.send(addresses(1)).unwrap();
        assert_eq!(wait(&retry).unwrap(), addresses(1));
    }

    #[test]
    fn the_result_of_a_slow_lookup_is_reused_for_a_limited_time() {
        let (lookups, now, second) = (Lookups::new(), Instant::now(), Duration::from_secs(1));
        let resolve =
            |at, last| wait(&lookups.join_or_start("n1", at, move |_| Ok(addresses(last))).unwrap());
        assert_eq!(resolve(now - 5 * second, 1).unwrap(), addresses(1));
        assert_eq!(resolve(now + 40 * second, 2).unwrap(), addresses(1));
        assert_eq!(resolve(now + 3_600 * second, 3).unwrap(), addresses(3));
    }

    #[test]
    fn a_failure_is_not_reused() {
        let (lookups, now) = (Lookups::new(), Instant::now());
        let failed = lookups.join_or_start("n1", now, |_| Err(io::Error::other("unknown"))).unwrap();
        assert_eq!(wait(&failed).unwrap_err().to_string(), "unknown");
        let retry = lookups.join_or_start("n1", now, |_| Ok(addresses(1))).unwrap();
        assert_eq!(wait(&retry).unwrap(), addresses(1));
    }
}
