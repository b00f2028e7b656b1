//! Clients that act as operators: they end other clients' holds and waits.

use holdfast_core::{Fence, Intervention, Owner, Reason, command};

use super::{AttemptSpec, CALL_TIMEOUT, Client, pause_ms, result_of};
use crate::executor::{below, one_in};
use crate::history::{Action, CallResult, client_label, name};

impl Client {
    /// One time in three, ends a hold or wait that a read has shown. Returns whether it tried.
    pub(super) async fn intervene(&self, lock: u64, seen: &CallResult) -> bool {
        let CallResult::Seen(holders, queue) = seen else { return false };
        if (holders.is_empty() && queue.is_empty()) || !one_in(3) {
            return false;
        }
        if one_in(3) {
            pause_ms(below(1_500)).await;
        }
        let any = |len: usize| usize::try_from(below(len as u64)).expect("few");
        if !holders.is_empty() {
            let (holder, ..) = &holders[any(holders.len())];
            self.force_release(lock, holder.fence).await;
        } else if !queue.is_empty() {
            self.force_leave(lock, queue[any(queue.len())].clone()).await;
        }
        if one_in(3) && !queue.is_empty() {
            self.force_leave(lock, queue[any(queue.len())].clone()).await;
        }
        true
    }

    pub(super) fn intervention(&self) -> Intervention {
        Intervention {
            by: client_label(self.id),
            reason: Reason::new("it is in the way").expect("a short reason"),
        }
    }

    async fn force_release(&self, lock: u64, fence: Fence) {
        for _ in 0..3 {
            let call = self.begin(AttemptSpec::without_attempt(lock), Action::ForceRelease(fence.0));
            let by = self.intervention();
            let response = self
                .ask(&call, CALL_TIMEOUT, move |replica| {
                    let by = by.clone();
                    async move { replica.propose(command::ForceRelease { lock: name(lock), fence, by }).await }
                })
                .await;
            let result = result_of(response, |()| CallResult::Forced);
            self.complete(&call, &result);
            if !matches!(result, CallResult::Unknown | CallResult::NotDone) && !one_in(8) {
                return; // One in eight repeats the request.
            }
        }
    }

    async fn force_leave(&self, lock: u64, owner: Owner) {
        let call = self.begin(AttemptSpec::without_attempt(lock), Action::ForceLeave);
        let by = self.intervention();
        let response = self
            .ask(&call, CALL_TIMEOUT, move |replica| {
                let (owner, by) = (owner.clone(), by.clone());
                async move { replica.propose(command::ForceLeave { lock: name(lock), owner, by }).await }
            })
            .await;
        let result = result_of(response, |_| CallResult::Forced);
        self.complete(&call, &result);
    }
}
