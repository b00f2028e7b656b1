//! One worker: it waits for the lead, leads until it is lost, and waits again.

use std::path::PathBuf;
use std::pin::{Pin, pin};
use std::time::Duration;

use holdfast_client::{AcquireError, Client, Leadership, LeaseState, LossReason, Moment};
use tokio::task::block_in_place;
use tokio::time::MissedTickBehavior;

use crate::belief::{Belief, since_boot_ms};
use crate::decisions::{Decisions, StaleFence};
use crate::report::Report;

/// Something failed that has no status of its own.
const EXIT_FAILED: u8 = 1;
/// The command line cannot be used.
pub(crate) const EXIT_USAGE: u8 = 64;
/// The cluster cannot be reached or has no leader.
const EXIT_UNREACHABLE: u8 = 69;

/// A worker's configuration.
#[derive(Clone, Debug)]
pub(crate) struct WorkerConfig {
    pub(crate) election: String,
    pub(crate) owner: String,
    pub(crate) ttl: Duration,
    pub(crate) db: PathBuf,
    pub(crate) decide_every: Duration,
}

/// Why a worker cannot go on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WorkError {
    /// The campaign failed.
    #[error("the lead was not asked for: {0}")]
    NotAsked(AcquireError),
    /// The database does not work.
    #[error("the database: {0}")]
    Database(#[from] rusqlite::Error),
}

impl WorkError {
    /// The status to exit with.
    pub(crate) fn exit_status(&self) -> u8 {
        match self {
            Self::NotAsked(AcquireError::Unreachable(_) | AcquireError::Protocol(_)) => EXIT_UNREACHABLE,
            Self::NotAsked(AcquireError::Refused(_)) => EXIT_USAGE,
            Self::NotAsked(_) | Self::Database(_) => EXIT_FAILED,
        }
    }
}

/// How a term of leading ends.
enum End {
    Lost(LossReason),
    Overtaken(StaleFence),
    AskedToStop,
}

/// Leads whenever it can, until `stop`. Needs a runtime of several threads.
pub(crate) async fn work(
    client: &Client,
    config: &WorkerConfig,
    stop: impl Future<Output = ()>,
) -> Result<(), WorkError> {
    let mut stop = pin!(stop);
    let mut decisions = block_in_place(|| Decisions::open(&config.db))?;
    let election = client.election(&config.election).owner(&config.owner).ttl(config.ttl);
    loop {
        Report::Waits { election: &config.election }.print();
        // What everybody may see of the leader: here, who it is.
        let value = config.owner.as_str().into();
        let mut lead = match election.campaign_until(value, stop.as_mut()).await {
            Ok(lead) => lead,
            Err(AcquireError::Stopped) => return Ok(()),
            // The grant came too late to be of use. There will be another one.
            Err(AcquireError::Lost(_)) => continue,
            Err(error) => return Err(WorkError::NotAsked(error)),
        };
        let mut term = Term::begin(client, &lead, config, &mut decisions);
        let end = term.lead(stop.as_mut()).await;
        // The belief ends before anybody else can get the lock.
        let belief = term.belief_that_ends(client.clock().now());
        let resigned = lead.resign().await;
        match end? {
            End::Lost(reason) => Report::Lost { fence: belief.fence, reason }.print(),
            End::Overtaken(stale) => Report::Overtaken(stale).print(),
            End::AskedToStop => {
                match resigned {
                    Ok(()) => Report::Resigned { fence: belief.fence }.print(),
                    Err(error) => Report::NotResigned(&error).print(),
                }
                Report::Believes(belief).print();
                return Ok(());
            }
        }
    }
}

/// The time in which one grant lets a worker lead.
struct Term<'a> {
    lead: &'a Leadership,
    config: &'a WorkerConfig,
    decisions: &'a mut Decisions,
    began: Moment,
    has_decided: bool,
    has_told_belief: bool,
}

impl<'a> Term<'a> {
    fn begin(
        client: &Client,
        lead: &'a Leadership,
        config: &'a WorkerConfig,
        decisions: &'a mut Decisions,
    ) -> Self {
        let began = client.clock().now();
        Report::Leads { fence: lead.fence(), ttl: lead.ttl() }.print();
        Self { lead, config, decisions, began, has_decided: false, has_told_belief: false }
    }

    /// Makes decisions at regular intervals, and reports each new local deadline.
    async fn lead(&mut self, mut stop: Pin<&mut impl Future<Output = ()>>) -> Result<End, WorkError> {
        if let Err(stale) = block_in_place(|| self.decisions.begin_term(self.lead.fence()))? {
            return Ok(End::Overtaken(stale));
        }
        let mut lease_state = self.lead.watch();
        lease_state.mark_changed();
        let mut times = tokio::time::interval(self.config.decide_every);
        times.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let end = tokio::select! {
                () = &mut stop => Some(End::AskedToStop),
                _ = lease_state.changed() => self.report_belief(),
                _ = times.tick() => self.decide()?,
            };
            if let Some(end) = end {
                return Ok(end);
            }
        }
    }

    /// Takes one decision. Returns why the term is over, if it is.
    fn decide(&mut self) -> Result<Option<End>, WorkError> {
        // This check only avoids useless work. The store's fence check rejects late decisions.
        if let LeaseState::Lost(reason) = self.lead.state() {
            return Ok(Some(End::Lost(reason)));
        }
        let fence = self.lead.fence();
        if let Err(stale) = block_in_place(|| self.decisions.decide(fence, &self.config.owner))? {
            return Ok(Some(End::Overtaken(stale)));
        }
        if !self.has_decided {
            Report::Decides { fence }.print();
            self.has_decided = true;
        }
        Ok(None)
    }

    /// Reports the local deadline. Returns why the term is over, if it is.
    fn report_belief(&mut self) -> Option<End> {
        match self.lead.state() {
            LeaseState::Held { deadline } => {
                Report::Believes(self.belief_that_ends(deadline)).print();
                if self.has_told_belief {
                    Report::Renewed { fence: self.lead.fence() }.print();
                }
                self.has_told_belief = true;
                None
            }
            LeaseState::Lost(reason) => Some(End::Lost(reason)),
            LeaseState::Released => unreachable!("only the end of the term releases the lock"),
        }
    }

    fn belief_that_ends(&self, at: Moment) -> Belief {
        let (from_ms, until_ms) = (since_boot_ms(self.began), since_boot_ms(at));
        Belief { fence: self.lead.fence(), from_ms, until_ms }
    }
}
