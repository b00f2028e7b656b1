//! Clients that call the scheduled job at any time in its periods.

use super::{AttemptSpec, Client};
use crate::executor::Nanos;
use crate::history::CallResult;
use crate::job;
use crate::lock_kind::LockKind;

impl Client {
    pub(super) async fn run_job(&mut self, until: Nanos) {
        let spec = AttemptSpec { has_schedule: true, ..self.new_spec(job::LOCK, LockKind::Alone) };
        if let CallResult::Granted(..) = self.acquire(spec).await {
            self.hold(spec, until).await;
        }
        self.old.push(spec);
    }
}
