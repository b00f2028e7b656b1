//! Administrative commands that the lock models do not cover. Most run only alongside the key space clients.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use holdfast_core::command::{ClearRun, Command, CountRefusals, ForceEndSession, SetPrefixes};
use holdfast_core::{Fence, LockTable, Ownership, Prefix, Prefixes, RefusalReport};
use holdfast_replica::requests::Consistency;

use super::{CALL_TIMEOUT, Call, Client, pause_ms};
use crate::coverage::saw;
use crate::executor::{below, one_in};
use crate::history::{client_label, name};

impl Client {
    pub(super) async fn administer(&self, lock: u64) {
        match below(4) {
            0 => self.disown_for_a_while(lock).await,
            1 => {
                let locks = vec![(name(lock), client_label(self.id), 1 + below(3))];
                let report = RefusalReport { node: self.any_node(), id: below(3), locks, unnamed: below(2) };
                self.propose(move || CountRefusals { report: report.clone() }).await;
            }
            _ => self.end_first_session().await,
        }
    }

    /// Clears the completed run with this fence, if the lock still has it. The reference model checks the outcome.
    pub(super) async fn clear_run(&self, lock: u64, fence: Fence) {
        if self.propose(move || ClearRun { lock: name(lock), fence }).await {
            saw("a completed run was cleared");
        }
    }

    async fn end_first_session(&self) {
        let first = |table: &LockTable| {
            Some((table.list_sessions(None, 1, table.now()).sessions.first()?.id, table.last_ticket()))
        };
        let Some((id, ticket)) = self.read_table(first).await.flatten() else { return };
        let (last_ticket, by) = (one_in(2).then_some(ticket), self.intervention());
        self.propose(move || ForceEndSession { id, last_ticket, by: by.clone() }).await;
    }

    /// Briefly marks a lock as foreign. The reset is retried until it succeeds, and the revision check then rejects any
    /// delayed duplicate of the first change.
    async fn disown_for_a_while(&self, lock: u64) {
        let prefix = Prefix::parse(name(lock).as_str()).expect("a name is a prefix");
        let all = Prefix::parse("lock-").expect("it is short");
        let entries = [(all, Ownership::Own), (prefix, Ownership::Foreign)];
        self.set_prefixes(Prefixes::new(entries).expect("they are few")).await;
        pause_ms(below(200)).await;
        while !self.set_prefixes(Prefixes::default()).await {
            pause_ms(50).await;
        }
    }

    async fn set_prefixes(&self, prefixes: Prefixes) -> bool {
        let seen = self.read_table(|table| (table.prefixes().revision, table.last_fence())).await;
        let Some((replaces, last_fence)) = seen else { return false };
        let fences_above = Fence(last_fence + below(3));
        self.propose(move || SetPrefixes { replaces, prefixes: prefixes.clone(), fences_above }).await
    }

    async fn read_table<T: Send + 'static>(&self, look: fn(&LockTable) -> T) -> Option<T> {
        let read = move |replica: super::SimReplica| async move {
            replica.read(Consistency::Linearizable, |table, _| look(table)).await
        };
        self.ask(&self.unrecorded_call(Duration::ZERO), CALL_TIMEOUT, read).await.ok()?.ok()
    }

    /// Whether the command is known to have succeeded.
    async fn propose<C>(&self, command: impl Fn() -> C + Send + Sync + 'static) -> bool
    where
        C: Command + Send + 'static,
    {
        let propose = move |replica: super::SimReplica| {
            let command = command();
            async move { replica.propose(command).await.is_ok() }
        };
        self.ask(&self.unrecorded_call(Duration::ZERO), CALL_TIMEOUT, propose).await.unwrap_or(false)
    }

    /// A call that is not recorded in the lock history.
    pub(super) fn unrecorded_call(&self, wait: Duration) -> Call {
        Call { node: self.any_node(), wait, lines: 0..0, is_doubled: AtomicBool::new(false) }
    }
}
