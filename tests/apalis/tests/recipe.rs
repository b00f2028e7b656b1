//! Runs the manual's program against the `holdfast` binary in `HOLDFAST_BIN`.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Stdio;

use apalis_cron::timezone::Tz;
use chrono::TimeZone;
use holdfast_client::{Client, Consistency};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use test_support::{PATIENCE, eventually};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

#[tokio::test]
async fn a_later_call_retries_a_failed_run_and_a_complete_run_is_skipped() {
    let cluster = Cluster::start().await;
    cluster.set_behaviour("fail");
    let first = cluster.start_replica("first");
    first.printed(2, "the report failed: the database is down").await;

    cluster.set_behaviour("succeed");
    first.printed(1, "completed").await;
    let second = cluster.start_replica("second");
    first.printed(2, "skipped").await;
    second.printed(2, "skipped").await;
    assert_eq!((first.count("completed"), second.count("writing")), (1, 0));
}

#[tokio::test]
async fn sigterm_releases_the_lock_and_leaves_the_run_to_the_next_replica() {
    let cluster = Cluster::start().await;
    cluster.set_behaviour("hang");
    let mut old = cluster.start_replica("old");
    old.printed(1, "writing").await;
    old.printed(1, "skipped").await;

    old.terminate().await;
    assert!(old.count("stopped") > 0);
    let lock = cluster.client().get("reports/daily", Consistency::Linearizable).await.unwrap();
    assert!(lock.holders.is_empty(), "{lock:?}");

    cluster.set_behaviour("succeed");
    let mut new = cluster.start_replica("new");
    new.printed(1, "completed").await;
    new.terminate().await;
}

#[tokio::test]
async fn the_manuals_schedules_are_valid_and_follow_daylight_saving_time() {
    let constant = |name: &str| {
        let rest = include_str!("../src/recipe.rs").split_once(&format!("{name}: &str = \"")).unwrap().1;
        rest.split_once('"').unwrap().0
    };
    let zone = Tz::Europe__Berlin;
    let before_the_change = zone.with_ymd_and_hms(2027, 3, 27, 0, 0, 0).unwrap();
    let trigger: cron::Schedule = constant("TRIGGER").parse().unwrap();
    let calls = trigger.after(&before_the_change).take(5).map(|time| time.format("%R%:z").to_string());
    assert_eq!(
        calls.collect::<Vec<_>>(),
        ["04:00+01:00", "05:00+01:00", "06:00+01:00", "07:00+01:00", "04:00+02:00"]
    );

    let cluster = Cluster::start().await;
    let daily = cluster.client().lock("reports/daily").schedule(format!("{} {zone}", constant("DUE")));
    daily.acquire().await.unwrap().release_done().await.unwrap();
}

struct Cluster {
    _process: Child,
    url: String,
    directory: TempDir,
}

impl Cluster {
    async fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let binary = std::env::var_os("HOLDFAST_BIN").expect("scripts/test apalis sets HOLDFAST_BIN");
        let mut command = Command::new(binary);
        command.args(["dev", "--nodes=1", "--base-port=0", "--data-dir"]).arg(directory.path().join("data"));
        let mut process = command.env_clear().stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.as_mut().unwrap()).lines();
        let url = lines.next_line().await.unwrap().unwrap();
        assert_eq!(lines.next_line().await.unwrap().unwrap(), "ready");
        Self { _process: process, url, directory }
    }

    fn client(&self) -> Client {
        Client::builder().endpoints([&self.url]).build().unwrap()
    }

    /// Replaces the file atomically, because a replica may be reading it.
    fn set_behaviour(&self, behaviour: &str) {
        let [draft, file] = ["draft", "behaviour"].map(|name| self.directory.path().join(name));
        fs::write(&draft, behaviour).unwrap();
        fs::rename(draft, file).unwrap();
    }

    fn start_replica(&self, name: &str) -> Replica {
        let log = self.directory.path().join(name);
        let output = File::create(&log).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_apalis-recipe"));
        command.env_clear().env("HOLDFAST_ENDPOINTS", &self.url).current_dir(&self.directory);
        command.stdout(output.try_clone().unwrap()).stderr(output).kill_on_drop(true);
        Replica { process: command.spawn().unwrap(), log }
    }
}

struct Replica {
    process: Child,
    log: PathBuf,
}

impl Replica {
    fn count(&self, text: &str) -> usize {
        fs::read_to_string(&self.log).unwrap().matches(text).count()
    }

    async fn printed(&self, times: usize, text: &str) {
        eventually(PATIENCE, text, async || (self.count(text) >= times).then_some(())).await;
    }

    async fn terminate(&mut self) {
        let pid = Pid::from_raw(self.process.id().unwrap().try_into().unwrap()).unwrap();
        kill_process(pid, Signal::TERM).unwrap();
        let status =
            eventually(PATIENCE, "the replica exits", async || self.process.try_wait().unwrap()).await;
        assert!(status.success(), "{status}");
    }
}

impl Drop for Replica {
    /// The test runner shows this output if the test fails.
    fn drop(&mut self) {
        println!("{}:\n{}", self.log.display(), fs::read_to_string(&self.log).unwrap_or_default());
    }
}
