//! Caches and refreshes the signing keys of one identity token issuer.
//!
//! Keys are reloaded periodically, and on demand when a token has an unknown signer, because the issuer may have
//! rotated its keys. A failed load keeps the cached keys. A signer is only reported as unknown after a successful load
//! that started after the token arrived. Otherwise the result is undecided.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use holdfast_access::{IdentityToken, IssuerKey};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::metrics::IssuerStatus;

/// The minimum interval between on-demand loads, which unauthenticated clients can trigger.
const PAUSE: Duration = Duration::from_secs(5);
/// How long a request may wait for the pause to end. Beyond this, trying another node is faster.
const PAUSE_WAIT_MAX: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
const LOAD_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a request waits for a load. A node answers every request within 5 s.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// Where a node gets the public keys of issuers.
pub trait KeySource: Send + Sync + 'static {
    /// The issuer's current keys. The error is a sentence for the node's log.
    fn load(&self, issuer: &str) -> impl Future<Output = Result<Vec<IssuerKey>, String>> + Send;

    /// The keys that were saved before the node restarted.
    fn remembered(&self, issuer: &str) -> impl Future<Output = Option<Vec<IssuerKey>>> + Send;

    /// The interval between periodic reloads of the keys.
    fn interval(&self, issuer: &str) -> Duration;
}

/// An issuer that the access policy names.
#[derive(Debug)]
pub(crate) struct Issuer {
    name: String,
    state: watch::Sender<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The signing keys, or `None` before the first load. A failed load leaves them unchanged.
    keys: Option<Arc<[Arc<TrustedKey>]>>,
    /// Why the last load has failed.
    failure: Option<String>,
    /// How many loads have ended.
    loads: u64,
    phase: Phase,
    /// Whether a request is waiting for the next load.
    is_wanted: bool,
}

impl State {
    /// Requests a load, unless one is running or the pause is far from over. Returns whether the state changed.
    fn want_load(&mut self) -> bool {
        let may_load = match self.phase {
            Phase::Loading => false,
            Phase::Waiting { pause_end } => pause_end <= Instant::now() + PAUSE_WAIT_MAX,
        };
        may_load && !std::mem::replace(&mut self.is_wanted, true)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Loading,
    Waiting {
        pause_end: Instant,
    },
}

/// Why a token has no signer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoSigner {
    /// The keys were reloaded after the token arrived, and none of them verifies its signature.
    Unknown,
    /// The issuer may have a key that this node has not loaded.
    Undecided,
}

/// A current or withdrawn signing key.
#[derive(Debug)]
pub(crate) struct TrustedKey {
    key: IssuerKey,
    is_withdrawn: AtomicBool,
}

impl TrustedKey {
    pub(crate) fn is_withdrawn(&self) -> bool {
        self.is_withdrawn.load(Relaxed)
    }
}

impl Issuer {
    pub(crate) fn new(name: &str) -> Self {
        Self { name: name.into(), state: watch::Sender::default() }
    }

    pub(crate) fn status(&self) -> IssuerStatus {
        let state = self.state.borrow();
        let keys = state.keys.as_ref().map(|keys| keys.len());
        IssuerStatus { name: self.name.clone(), keys, has_failed: state.failure.is_some() }
    }

    /// Explains why this node cannot accept any token from the issuer, if that is the case.
    pub(crate) fn problem(&self) -> Option<String> {
        let state = self.state.borrow();
        let cause = match &state.keys {
            None => state.failure.as_deref()?,
            Some(keys) if keys.is_empty() => "it publishes no supported signing key",
            Some(_) => return None,
        };
        Some(format!(
            "this node has no signing key for the issuer {}, so it cannot accept its tokens: {cause}",
            self.name
        ))
    }

    /// The known key that has signed the token.
    pub(crate) fn known_signer_of(&self, token: &IdentityToken) -> Option<Arc<TrustedKey>> {
        let keys = self.state.borrow().keys.clone()?;
        keys.iter().find(|trusted| trusted.key.has_signed(token)).cloned()
    }

    /// Like [`Issuer::known_signer_of`], but it loads the keys again for an unknown signer, which may be a new key.
    pub(crate) async fn signer_of(&self, token: &IdentityToken) -> Result<Arc<TrustedKey>, NoSigner> {
        // A load that has begun already may have missed the token's key.
        let earlier_loads = {
            let state = self.state.borrow();
            state.loads + u64::from(state.phase == Phase::Loading)
        };
        let mut changes = self.state.subscribe();
        let found = async {
            loop {
                let (loads, has_failed) = {
                    let state = changes.borrow_and_update();
                    (state.loads, state.failure.is_some())
                };
                if let Some(signer) = self.known_signer_of(token) {
                    return Ok(signer);
                }
                if loads > earlier_loads {
                    return Err(if has_failed { NoSigner::Undecided } else { NoSigner::Unknown });
                }
                if !self.request_load_after(loads) {
                    return Err(NoSigner::Undecided);
                }
                changes.changed().await.expect("`self` owns the sender");
            }
        };
        timeout(WAIT_MAX, found).await.unwrap_or(Err(NoSigner::Undecided))
    }

    /// Requests another load. Returns whether one has finished since `loads`, is running, or will start soon.
    fn request_load_after(&self, loads: u64) -> bool {
        self.state.send_if_modified(|state| state.loads == loads && state.want_load());
        let state = self.state.borrow();
        state.loads > loads || state.phase == Phase::Loading || state.is_wanted
    }

    /// Keeps the keys up to date, and calls `on_withdrawal` when the issuer withdraws a key.
    pub(crate) async fn follow(&self, source: &impl KeySource, on_withdrawal: impl Fn()) -> Infallible {
        if let Some(keys) = source.remembered(&self.name).await {
            self.replace_keys(keys);
        }
        let (mut changes, mut is_for_token) = (self.state.subscribe(), false);
        loop {
            let loaded = timeout(LOAD_TIMEOUT, source.load(&self.name)).await;
            let loaded = loaded.unwrap_or_else(|_| Err(format!("no response within {LOAD_TIMEOUT:?}")));
            let interval = source.interval(&self.name);
            let interval = if loaded.is_ok() { interval } else { interval.min(RETRY_INTERVAL) };
            self.report(&loaded);
            let failure = loaded.as_ref().err().cloned();
            if loaded.is_ok_and(|keys| self.replace_keys(keys)) {
                on_withdrawal();
            }
            let pause = if is_for_token { PAUSE.min(interval) } else { Duration::ZERO };
            let pause_end = Instant::now() + pause;
            self.state.send_modify(|state| {
                state.failure = failure;
                state.loads += 1;
                state.phase = Phase::Waiting { pause_end };
            });
            is_for_token = timeout(interval, changes.wait_for(|state| state.is_wanted)).await.is_ok();
            sleep_until(pause_end).await;
            self.state.send_modify(|state| {
                state.is_wanted = false;
                state.phase = Phase::Loading;
            });
        }
    }

    /// Logs the first failure and the recovery, not every load.
    fn report(&self, loaded: &Result<Vec<IssuerKey>, String>) {
        let IssuerStatus { name: issuer, keys: known_keys, has_failed } = self.status();
        match loaded {
            Err(error) if !has_failed => {
                let known_keys = known_keys.unwrap_or(0);
                tracing::warn!(
                    issuer,
                    error,
                    known_keys,
                    "cannot load the keys of an issuer; the known keys stay in use"
                );
            }
            Ok(keys) if has_failed || known_keys != Some(keys.len()) => {
                tracing::info!(issuer, keys = keys.len(), "loaded the keys of an issuer");
            }
            Ok(_) | Err(_) => {}
        }
    }

    /// Returns whether a key was withdrawn.
    fn replace_keys(&self, keys: Vec<IssuerKey>) -> bool {
        let mut former = self.state.borrow().keys.as_deref().unwrap_or_default().to_vec();
        let trust = |key| match former.iter().position(|known| known.key == key) {
            Some(at) => former.swap_remove(at),
            None => Arc::new(TrustedKey { key, is_withdrawn: AtomicBool::new(false) }),
        };
        let keys = keys.into_iter().map(trust).collect();
        self.state.send_modify(|state| state.keys = Some(keys));
        former.iter().for_each(|key| key.is_withdrawn.store(true, Relaxed));
        !former.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use parking_lot::Mutex;
    use test_issuer::{SigningKey, key_set};
    use tokio::time::sleep;

    use super::*;

    const INTERVAL: Duration = Duration::from_secs(300);

    /// A fake source of signing keys. A load hangs if there is no document.
    #[derive(Default)]
    struct Source {
        document: Mutex<Option<String>>,
        loads: AtomicUsize,
    }

    impl Source {
        fn publish(&self, keys: Option<&[&SigningKey]>) {
            *self.document.lock() = keys.map(key_set);
        }
    }

    impl KeySource for Source {
        async fn load(&self, _: &str) -> Result<Vec<IssuerKey>, String> {
            self.loads.fetch_add(1, Relaxed);
            let Some(document) = self.document.lock().clone() else {
                return std::future::pending().await;
            };
            Ok(IssuerKey::parse_set(document.as_bytes()).unwrap())
        }

        async fn remembered(&self, _: &str) -> Option<Vec<IssuerKey>> {
            None
        }

        fn interval(&self, _: &str) -> Duration {
            INTERVAL
        }
    }

    /// Runs the steps beside an issuer that has published `key`.
    async fn with_issuer(key: &SigningKey, steps: impl AsyncFnOnce(&Issuer, &Source)) {
        let (issuer, source) = (Issuer::new("i"), Source::default());
        source.publish(Some(&[key]));
        let steps = async {
            assert!(issuer.signer_of(&token(key)).await.is_ok());
            steps(&issuer, &source).await;
        };
        tokio::select! {
            never = issuer.follow(&source, || ()) => match never {},
            () = steps => {}
        }
    }

    fn token(key: &SigningKey) -> IdentityToken {
        IdentityToken::parse(key.token("i", "s", 60).as_bytes()).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_key_works_immediately_and_a_withdrawn_key_expires_within_the_refresh_interval() {
        let (old, new) = (SigningKey::new("old"), SigningKey::new("new"));
        with_issuer(&old, async |issuer, source| {
            source.publish(Some(&[&old, &new]));
            let of_new = issuer.signer_of(&token(&new)).await.unwrap();
            let of_old = issuer.known_signer_of(&token(&old)).unwrap();
            source.publish(Some(&[&new]));
            sleep(INTERVAL + 2 * PAUSE).await;
            assert!(of_old.is_withdrawn() && !of_new.is_withdrawn());
            assert_eq!(issuer.signer_of(&token(&old)).await.err(), Some(NoSigner::Unknown));
        })
        .await;
    }

    #[tokio::test(start_paused = true)]
    async fn tokens_with_unknown_keys_trigger_at_most_one_key_fetch_per_cooldown() {
        with_issuer(&SigningKey::new("known"), async |issuer, source| {
            let unknown = token(&SigningKey::new("unknown"));
            let begun = Instant::now();
            while begun.elapsed() < PAUSE * 3 / 2 {
                assert!(issuer.signer_of(&unknown).await.is_err());
                sleep(PAUSE / 50).await;
            }
            assert_eq!(source.loads.load(Relaxed), 1 + 2);
        })
        .await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_key_is_undecided_rather_than_rejected_during_the_fetch_cooldown() {
        let [known, dropped, new] = ["known", "dropped", "new"].map(SigningKey::new);
        with_issuer(&known, async |issuer, source| {
            assert_eq!(issuer.signer_of(&token(&dropped)).await.err(), Some(NoSigner::Unknown));
            source.publish(Some(&[&new]));
            let begun = Instant::now();
            assert_eq!(issuer.signer_of(&token(&new)).await.err(), Some(NoSigner::Undecided));
            assert_eq!(begun.elapsed(), Duration::ZERO);
            sleep(PAUSE - PAUSE_WAIT_MAX).await;
            assert!(issuer.signer_of(&token(&new)).await.is_ok());
        })
        .await;
    }

    #[tokio::test(start_paused = true)]
    async fn known_keys_work_without_delay_while_the_issuer_hangs() {
        let (known, new) = (SigningKey::new("known"), SigningKey::new("new"));
        with_issuer(&known, async |issuer, source| {
            source.publish(None);
            let begun = Instant::now();
            assert_eq!(issuer.signer_of(&token(&new)).await.err(), Some(NoSigner::Undecided));
            assert!(issuer.signer_of(&token(&known)).await.is_ok());
            assert_eq!(begun.elapsed(), WAIT_MAX);
            sleep(10 * INTERVAL).await;
            assert!(issuer.status().has_failed && issuer.known_signer_of(&token(&known)).is_some());
            source.publish(Some(&[&new]));
            sleep(LOAD_TIMEOUT + RETRY_INTERVAL + PAUSE).await;
            assert!(!issuer.status().has_failed && issuer.known_signer_of(&token(&new)).is_some());
        })
        .await;
    }
}
