//! What one instance does: take the lock or skip the run, write the invoices, release.

use std::time::Duration;

use holdfast_client::{AcquireError, Client, Guard, LeaseState, LossReason};
use tokio::task::block_in_place;

use crate::month::Month;
use crate::report::Report;
use crate::store::{self, Customer, FenceRef, Invoice, InvoiceStore, StaleFence, StoreError, Written};

/// Any failure without a more specific status.
const EXIT_FAILED: u8 = 1;
/// The endpoints or credentials cannot be used, or the cluster rejected the request.
pub const EXIT_USAGE: u8 = 64;
/// The cluster cannot be reached or has no leader.
const EXIT_UNREACHABLE: u8 = 69;
/// The lock was lost, or its fence refused, before the work was done.
pub const EXIT_LOST: u8 = 76;

/// The settings of one instance.
#[derive(Clone, Debug)]
pub struct Job {
    /// The lock's name.
    pub lock: String,
    /// When the job is due, as a cron schedule and time zone. Without it, the lock only keeps runs from overlapping.
    pub schedule: Option<String>,
    /// The owner label that other clients see.
    pub owner: String,
    /// The TTL of the lease.
    pub ttl: Duration,
    /// The month to invoice.
    pub month: Month,
    /// An SQLite file or a `postgres://` URL.
    pub db: String,
    /// The number of customers to create if they do not exist.
    pub customers: u32,
    /// Simulated processing time per invoice
    pub work: Duration,
    /// For the demo: pause before writing this customer's invoice.
    pub pause_at_customer: Option<u32>,
}

/// Why a run failed. Invoices that were already written are kept, and the next run writes the rest.
#[derive(Debug, thiserror::Error)]
pub enum JobError {
    /// The acquire request failed.
    #[error("could not acquire the lock: {0}")]
    NotTaken(AcquireError),
    /// The job noticed that it had lost the lock.
    #[error("stopped because the lock was lost: {0}")]
    Lost(LossReason),
    /// The job lost the lock without noticing, and the database rejected its fence.
    #[error(
        "stopped because another instance took over the lock (our fence is {}, theirs is {})",
        .0.fence, .0.newest
    )]
    Overtaken(#[from] StaleFence),
    /// A database operation failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl JobError {
    /// The status to exit with.
    pub fn exit_status(&self) -> u8 {
        match self {
            Self::NotTaken(AcquireError::Unreachable(_) | AcquireError::Protocol(_)) => EXIT_UNREACHABLE,
            Self::Lost(_) | Self::Overtaken(_) | Self::NotTaken(AcquireError::Lost(_)) => EXIT_LOST,
            Self::NotTaken(AcquireError::Refused(_)) => EXIT_USAGE,
            Self::NotTaken(_) | Self::Store(_) => EXIT_FAILED,
        }
    }
}

/// Runs the job, unless the lock is held or the scheduled run is complete. Requires a multi-threaded runtime.
///
/// The guard renews the lease in the background, three times per TTL.
///
/// # Errors
/// See [`JobError`]. Skipping the job is not an error.
pub async fn run_once(client: &Client, job: &Job) -> Result<(), JobError> {
    // Set no wait: if the lock is held, another instance is already doing the work.
    let mut request = client.lock(&job.lock).owner(&job.owner).ttl(job.ttl);
    if let Some(schedule) = &job.schedule {
        request = request.schedule(schedule);
    }
    let mut guard = match request.acquire().await {
        Ok(guard) => guard,
        Err(AcquireError::Busy { holder, .. }) => {
            Report::Skips { lock: &job.lock, holder: holder.as_ref() }.print();
            return Ok(());
        }
        Err(AcquireError::AlreadyDone(run)) => {
            Report::AlreadyDone(&run).print();
            return Ok(());
        }
        Err(error) => return Err(JobError::NotTaken(error)),
    };
    Report::Holds { lock: &job.lock, fence: guard.fence(), ttl: guard.ttl() }.print();
    let worked = block_in_place(|| work(client, &guard, job));
    // The release includes our token, so it cannot free a lock that another instance now holds.
    let released = if worked.is_ok() { guard.release_done().await } else { guard.release().await };
    let (new, already) = worked?;
    Report::Ran { new, already }.print();
    if let Err(error) = released {
        // A failed release is harmless: all writes are committed, and a second run would not repeat them.
        Report::NotReleased(&error).print();
    }
    Ok(())
}

/// Writes all invoices. Returns how many were new, and how many were there already.
fn work(client: &Client, guard: &Guard, job: &Job) -> Result<(u32, u32), JobError> {
    let mut store = store::open(&job.db)?;
    store.add_customers(job.customers)?;
    let fence_ref = FenceRef { lock: job.lock.clone(), fence: guard.fence() };
    store.begin_run(&fence_ref)?.inspect_err(|stale| report_refusal(None, *stale))?;
    let (mut new, mut already) = (0, 0);
    for customer in store.customers()? {
        std::thread::sleep(job.work);
        let left = time_left(client, guard)?;
        if job.pause_at_customer.map(i64::from) == Some(customer.id) {
            Report::Pauses { customer: customer.id, left }.print();
            demo_harness::stop_here();
        }
        match write(&mut *store, job, guard.fence(), &customer)? {
            Written::New => new += 1,
            Written::Already => already += 1,
        }
    }
    Ok((new, already))
}

/// The minimum time left on the lease.
///
/// This check only avoids useless work. The lease may still expire between the check and the write.
fn time_left(client: &Client, guard: &Guard) -> Result<Duration, JobError> {
    match guard.state() {
        LeaseState::Held { deadline } => Ok(deadline.since(client.clock().now())),
        LeaseState::Lost(reason) => Err(JobError::Lost(reason)),
        LeaseState::Released => unreachable!("only the end of the run releases the lock"),
    }
}

fn write(
    store: &mut dyn InvoiceStore,
    job: &Job,
    fence: u64,
    customer: &Customer,
) -> Result<Written, JobError> {
    let invoice = Invoice {
        customer: customer.id,
        month: job.month.to_string(),
        amount_cents: customer.fee_cents,
        fence,
        written_by: job.owner.clone(),
    };
    let ruling = store.write(&job.lock, &invoice)?;
    let written = ruling.inspect_err(|stale| report_refusal(Some(customer.id), *stale))?;
    Report::Wrote(&invoice, written).print();
    Ok(written)
}

fn report_refusal(customer: Option<i64>, stale: StaleFence) {
    Report::Refused { customer, fence: stale.fence, newest: stale.newest }.print();
}
