use apalis::prelude::*;
use apalis_cron::{CronScheduler, Tick, timezone::Tz};
use holdfast_client::AcquireError::{AlreadyDone, Busy};
use holdfast_client::{Client, RunError};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

const DUE: &str = "0 0 4 * * *";
const TRIGGER: &str = "0 0 4-7 * * *"; // The later calls retry a failed run.
const ZONE: Tz = Tz::Europe__Berlin;

#[tokio::main]
async fn main() -> Result<(), BoxDynError> {
    let mut terminate = signal(SignalKind::terminate())?;
    let stop = CancellationToken::new();
    let worker = WorkerBuilder::new("reports")
        .backend(CronScheduler::new(TRIGGER.parse::<cron::Schedule>()?).with_timezone(ZONE))
        .data(Client::from_env()?)
        .data(stop.clone())
        .build(daily_report);
    let shutdown = async move {
        terminate.recv().await;
        stop.cancel();
        Ok::<_, WorkerError>(())
    };
    Ok(worker.run_until(shutdown).await?) // Waits until the job has released its lock.
}

async fn daily_report(_: Tick<Tz>, client: Data<Client>, stop: Data<CancellationToken>) {
    let daily = client.lock("reports/daily").schedule(format!("{DUE} {ZONE}"));
    match daily.run_until(stop.cancelled(), |hold| write_report(hold.fence())).await {
        Ok(Some(Ok(()))) => println!("completed"),
        Ok(Some(Err(error))) => eprintln!("the report failed: {error}"),
        Ok(None) => println!("stopped"),
        Err(RunError::Acquire(Busy { .. } | AlreadyDone(_))) => println!("skipped"),
        Err(error) => eprintln!("the lock failed: {error}"),
    }
}
