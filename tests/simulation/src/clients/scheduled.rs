//! Clients that call a scheduled job at any time in its periods.

use super::{AttemptSpec, Client};
use crate::executor::{Nanos, below};
use crate::history::CallResult;
use crate::job::{ONE_SCHEDULE, TWO_SCHEDULES};
use crate::lock_kind::LockKind;

impl Client {
    pub(super) async fn run_job(&mut self, until: Nanos) {
        let job = if self.id % 5 < 2 { TWO_SCHEDULES } else { ONE_SCHEDULE };
        let schedule = job.schedules[usize::try_from(below(job.schedules.len() as u64)).expect("few")];
        let spec = AttemptSpec { schedule: Some(schedule), ..self.new_spec(job.lock, LockKind::Alone) };
        if let CallResult::Granted(..) = self.acquire(spec).await {
            self.hold(spec, until).await;
        }
        self.old.push(spec);
    }
}
