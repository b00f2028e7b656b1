//! Clients that have won an election.

use holdfast_core::Owner;
use holdfast_core::command;

use super::single_lock::pause_while_holding;
use super::{AttemptSpec, CALL_TIMEOUT, Client, pause_ms, result_of, value};
use crate::cluster::FIRST_CLIENT;
use crate::executor::{Nanos, below, now, one_in};
use crate::history::{Action, CallResult, client_label};

impl Client {
    /// What a leader does until it resigns, hands over or vanishes.
    pub(super) async fn lead(&self, spec: AttemptSpec, until: Nanos) {
        if one_in(20) && now() < until {
            return pause_ms(1_000 + below(4_000)).await; // The client goes silent.
        }
        let mut leads = true;
        for number in 0..below(4) {
            if now() >= until || !leads {
                break;
            }
            pause_while_holding(spec.ttl_ms).await;
            leads = match below(3) {
                0 => self.renew(spec).await,
                1 => self.proclaim(spec, u16::try_from(100 + number).expect("few")).await,
                _ => leads,
            };
        }
        if one_in(2) && now() < until {
            self.hand_over_to_any_candidate(spec).await;
        }
        if now() >= until || !one_in(4) {
            self.release(spec).await;
        }
    }

    pub(super) async fn proclaim(&self, spec: AttemptSpec, said: u16) -> bool {
        let call = self.begin(spec, Action::Proclaim);
        let response = self
            .ask(&call, CALL_TIMEOUT, move |replica| async move {
                replica
                    .propose(command::Proclaim {
                        lock: spec.name(),
                        key: spec.attempt,
                        metadata: value(Some(said)),
                    })
                    .await
            })
            .await;
        let result = result_of(response, CallResult::granted);
        self.complete(&call, &result);
        matches!(result, CallResult::Granted(..))
    }

    /// Hands over to a waiting candidate, or to a random owner.
    pub(super) async fn hand_over_to_any_candidate(&self, spec: AttemptSpec) {
        let mut candidates = match self.read(spec.lock).await {
            CallResult::Seen(_, queue) => queue,
            _ => Vec::new(),
        };
        candidates.push(client_label(FIRST_CLIENT + below(4)));
        let at = if one_in(2) { 0 } else { below(candidates.len() as u64) };
        let successor = candidates.swap_remove(usize::try_from(at).expect("few"));
        for _ in 0..2 {
            let result = self.hand_over_once(spec, successor.clone()).await;
            if !matches!(result, CallResult::Unknown | CallResult::NotDone) && !one_in(6) {
                return; // One in six repeats the request.
            }
            pause_ms(below(200)).await;
        }
    }

    async fn hand_over_once(&self, spec: AttemptSpec, successor: Owner) -> CallResult {
        let call = self.begin(spec, Action::HandOver);
        let response = self
            .ask(&call, CALL_TIMEOUT, move |replica| {
                let successor = successor.clone();
                async move {
                    replica
                        .propose(command::HandOver { lock: spec.name(), key: spec.attempt, to: successor })
                        .await
                }
            })
            .await;
        let result = result_of(response, |fence| CallResult::Released(Some(fence.0)));
        self.complete(&call, &result);
        result
    }
}
