//! Scheduled backups. Each node writes its own state into its own files.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use holdfast_replica::backup::{Backup, BackupFailure, BackupHeader, BadBackup, NewFile, Summary};
use holdfast_replica::start::NodeReplica;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// A failed backup is retried after this time, or when the next one is due.
const RETRY_AFTER: Duration = Duration::from_secs(60);
/// Each time a backup has run for this long without finishing, it counts as a failure.
const OVERDUE_AFTER: Duration = Duration::from_secs(10 * 60);
/// How long a backup waits for a leader before it counts as a failure.
const LEADER_WAIT: Duration = Duration::from_secs(20);
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(250);
const SUFFIX: &str = ".hfbackup";
const PART: &str = ".part";

/// The schedule of a node's backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupPlan {
    /// The interval between backups.
    pub every: Duration,
    /// The backup directory. It is created if it does not exist.
    pub dir: PathBuf,
    /// The number of backups to keep. Older backups of this node and cluster are deleted.
    pub keep: usize,
}

/// The results of the backups since the node started.
#[derive(Debug, Default)]
pub(crate) struct BackupStats {
    failures: AtomicU64,
    last: Mutex<LastBackup>,
    summary: Mutex<BackupSummary>,
}

/// What an operator is shown of a node's backups.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BackupSummary {
    /// The interval of the schedule.
    pub(crate) every: Option<Duration>,
    /// The time of the newest scheduled backup, also from before the start, or of the last download.
    pub(crate) newest: Option<SystemTime>,
    /// Whether the last scheduled backup has failed or does not finish.
    pub(crate) is_failing: bool,
}

/// The last successful backup.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LastBackup {
    /// When it was taken, in seconds since 1970.
    pub(crate) at_unix_s: u64,
    pub(crate) bytes: u64,
    pub(crate) took: Duration,
}

impl BackupStats {
    pub(crate) fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }

    pub(crate) fn summary(&self) -> BackupSummary {
        *self.summary.lock()
    }

    pub(crate) fn update(&self, change: impl FnOnce(&mut BackupSummary)) {
        change(&mut self.summary.lock());
    }

    fn count_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
        self.update(|summary| summary.is_failing = true);
    }

    /// Returns the last successful backup, or zeros if there was none.
    pub(crate) fn last(&self) -> LastBackup {
        *self.last.lock()
    }
}

/// Why a backup was not taken.
#[derive(Debug, thiserror::Error)]
enum BackupError {
    #[error(transparent)]
    Failure(#[from] BackupFailure),
    #[error("the file cannot be written: {0}{advice}", advice = advice(.0))]
    Io(#[from] io::Error),
    #[error("the file failed verification: {0}")]
    Bad(#[from] BadBackup),
}

/// Suggests a fix. Under systemd's sandbox, directories that the unit does not list are read-only.
fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem => {
            ". Under systemd, add the directory to the unit's ReadWritePaths= (systemctl edit holdfast)"
        }
        io::ErrorKind::PermissionDenied => {
            ". The directory must be writable by the user that the node runs as"
        }
        _ => "",
    }
}

/// Takes backups on schedule until dropped. The first is taken immediately, unless a recent one exists.
pub(crate) async fn run(replica: &NodeReplica, plan: &BackupPlan, stats: &BackupStats) {
    let own = OwnFiles { prefix: prefix(&replica.formed().await.to_string(), replica.node_id()) };
    let look = move |plan: &BackupPlan| (time_left(&own, plan), newest_time(&own, plan));
    let (mut pause, newest) = on_own_thread(plan, stats, look).await.unwrap_or_default();
    stats.update(|summary| (summary.every, summary.newest) = (Some(plan.every), summary.newest.max(newest)));
    loop {
        tokio::time::sleep(pause).await;
        let begun = Instant::now();
        pause = match take(replica, plan, stats).await {
            Ok((file, summary)) => {
                let took = begun.elapsed();
                record_success(stats, &summary, took);
                let (bytes, index) = (summary.bytes, summary.header.applied_index);
                tracing::info!(file = %file.display(), bytes, index, ?took, "took a backup");
                plan.every.saturating_sub(took)
            }
            Err(error) => {
                stats.count_failure();
                tracing::error!(%error, folder = %plan.dir.display(), "a backup has failed");
                plan.every.min(RETRY_AFTER)
            }
        };
    }
}

fn record_success(stats: &BackupStats, summary: &Summary, took: Duration) {
    let at_unix_s = summary.header.taken_unix_ms / 1_000;
    let last = LastBackup { at_unix_s, bytes: summary.bytes, took };
    *stats.last.lock() = last;
    stats.update(|summary| (summary.newest, summary.is_failing) = (Some(SystemTime::now()), false));
}

async fn take(
    replica: &NodeReplica,
    plan: &BackupPlan,
    stats: &BackupStats,
) -> Result<(PathBuf, Summary), BackupError> {
    let backup = copy_state(replica).await?;
    on_own_thread(plan, stats, move |plan| write(backup, plan)).await?
}

/// Waits out a short time without a leader, which is normal after startup and during an election.
async fn copy_state(replica: &NodeReplica) -> Result<Backup, BackupFailure> {
    let deadline = Instant::now() + LEADER_WAIT;
    loop {
        match replica.backup().await {
            Err(BackupFailure::RequestError(_)) if Instant::now() < deadline => {}
            result => return result,
        }
        tokio::time::sleep(LEADER_POLL_INTERVAL).await;
    }
}

/// Runs file operations on a detached thread. A network disk may hang forever, and the runtime would wait for one of its own
/// blocking threads at shutdown.
async fn on_own_thread<T: Send + 'static>(
    plan: &BackupPlan,
    stats: &BackupStats,
    work: impl FnOnce(&BackupPlan) -> T + Send + 'static,
) -> io::Result<T> {
    let ((sender, mut result), own_plan) = (oneshot::channel(), plan.clone());
    std::thread::Builder::new().name("backup".into()).spawn(move || drop(sender.send(work(&own_plan))))?;
    loop {
        if let Ok(result) = tokio::time::timeout(OVERDUE_AFTER, &mut result).await {
            return result.map_err(|_| io::Error::other("the backup thread panicked"));
        }
        stats.count_failure();
        tracing::error!(folder = %plan.dir.display(), "a backup is taking too long: check the disk of the backup directory");
    }
}

fn write(mut backup: Backup, plan: &BackupPlan) -> Result<(PathBuf, Summary), BackupError> {
    let own = OwnFiles::of(backup.header());
    fs::create_dir_all(&plan.dir)?;
    own.remove_unfinished(plan);
    let path = plan.dir.join(own.name(backup.header()));
    let mut file = NewFile::create(&path)?;
    while let Some(piece) = backup.next_piece() {
        file.write(&piece)?;
    }
    drop(backup); // Frees the copy of the state before the fsync.
    let summary = file.finish()?;
    own.prune(plan, &path)?;
    Ok((path, summary))
}

/// The time until the next backup is due.
fn time_left(own: &OwnFiles, plan: &BackupPlan) -> Duration {
    let age = newest_time(own, plan).and_then(|taken| SystemTime::now().duration_since(taken).ok());
    age.map_or(Duration::ZERO, |age| plan.every.saturating_sub(age))
}

fn newest_time(own: &OwnFiles, plan: &BackupPlan) -> Option<SystemTime> {
    let newest = own.files(plan).ok()?.pop()?;
    fs::metadata(plan.dir.join(newest)).and_then(|file| file.modified()).ok()
}

fn prefix(cluster: &str, node: u64) -> String {
    format!("holdfast-{cluster}-{node}-")
}

/// The files of this node and cluster: no other one is ever touched.
struct OwnFiles {
    prefix: String,
}

impl OwnFiles {
    fn of(header: &BackupHeader) -> Self {
        Self { prefix: prefix(&header.cluster.to_string(), header.node) }
    }

    fn name(&self, header: &BackupHeader) -> String {
        let at = crate::timestamp::rfc_3339(header.taken_unix_ms);
        let at: String = at.chars().filter(char::is_ascii_alphanumeric).collect();
        format!("{}{at}-{}{SUFFIX}", self.prefix, header.applied_index)
    }

    /// Parses the log index from a file name. None if the file is not a backup of this node.
    fn index(&self, name: &str) -> Option<u64> {
        let inner = name.strip_prefix(&self.prefix)?.strip_suffix(SUFFIX)?;
        let (at, index) = inner.split_once('-')?;
        let (day, time) = at.strip_suffix('Z')?.split_once('T')?;
        let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        [day, time, index].into_iter().all(is_digits).then(|| index.parse().ok())?
    }

    /// Lists the backups, oldest first. They are sorted by log index, because the wall clock may have been wrong.
    fn files(&self, plan: &BackupPlan) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&plan.dir)? {
            let Ok(name) = entry?.file_name().into_string() else { continue };
            if let Some(index) = self.index(&name) {
                names.push((index, name));
            }
        }
        names.sort_unstable();
        Ok(names.into_iter().map(|(_, name)| name).collect())
    }

    /// Deletes the oldest backups beyond `plan.keep`, but never the backup that was just taken.
    fn prune(&self, plan: &BackupPlan, taken: &Path) -> io::Result<()> {
        let mut paths: Vec<_> = self.files(plan)?.into_iter().map(|name| plan.dir.join(name)).collect();
        paths.retain(|path| path != taken);
        let excess = (paths.len() + 1).saturating_sub(plan.keep);
        paths[..excess].iter().try_for_each(fs::remove_file)
    }

    /// Removes the partial files that a crash of this node has left.
    fn remove_unfinished(&self, plan: &BackupPlan) {
        for entry in fs::read_dir(&plan.dir).into_iter().flatten().flatten() {
            let name = entry.file_name();
            let whole = name.to_str().and_then(|name| name.strip_suffix(PART)?.rsplit_once('.'));
            if whole.is_some_and(|(whole, _)| self.index(whole).is_some()) {
                let _ = fs::remove_file(entry.path()); // A leftover does no harm.
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own() -> OwnFiles {
        OwnFiles { prefix: prefix("00ff", 2) }
    }

    fn header(taken_unix_ms: u64, applied_index: u64) -> BackupHeader {
        let cluster = holdfast_core::ClusterId(0xff);
        let version = String::new();
        BackupHeader {
            id: 1,
            cluster,
            applied_index,
            term: 1,
            taken_unix_ms,
            last_fence: 0,
            node: 2,
            version,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_hung_backup_counts_as_failed_at_every_overdue_interval() {
        let (plan, stats) =
            (BackupPlan { every: RETRY_AFTER, dir: "hung".into(), keep: 1 }, BackupStats::default());
        let (_disk, hang) = std::sync::mpsc::channel::<()>();
        let hung = on_own_thread(&plan, &stats, move |_| hang.recv());
        assert!(tokio::time::timeout(OVERDUE_AFTER * 5 / 2, hung).await.is_err());
        assert_eq!(stats.failures(), 2);
    }

    #[test]
    fn hourly_and_yearly_schedules_resume_from_the_newest_backup_file() {
        for every in [1, 8_784].map(Duration::from_hours) {
            let directory = tempfile::tempdir().unwrap();
            let plan = BackupPlan { every, dir: directory.path().into(), keep: 1 };
            let file = fs::File::create(plan.dir.join(own().name(&header(1, 1)))).unwrap();
            let start = SystemTime::now();
            file.set_modified(start - every / 4).unwrap();
            let left = time_left(&own(), &plan);
            assert!(left.abs_diff(every * 3 / 4) <= start.elapsed().unwrap() + Duration::from_secs(1));
            file.set_modified(start - every).unwrap();
            assert_eq!(time_left(&own(), &plan), Duration::ZERO);
        }
    }

    #[test]
    fn a_backup_file_name_contains_cluster_node_time_and_index() {
        let name = own().name(&header(1_700_000_000_123, 42));
        assert_eq!(name, "holdfast-00ff-2-20231114T221320123Z-42.hfbackup");
        assert_eq!(own().index(&name), Some(42));
    }

    /// Takes backups at these times and indices. Returns the indices that remain.
    fn left_of(keep: usize, taken: &[(u64, u64)]) -> Vec<u64> {
        let directory = tempfile::tempdir().unwrap();
        let plan = BackupPlan { every: Duration::from_secs(1), dir: directory.path().into(), keep };
        for (unix_s, index) in taken {
            let path = directory.path().join(own().name(&header(unix_s * 1_000, *index)));
            fs::write(&path, "").unwrap();
            own().prune(&plan, &path).unwrap();
            assert!(path.exists(), "the one that was just taken is gone");
        }
        own().files(&plan).unwrap().iter().map(|name| own().index(name).unwrap()).collect()
    }

    #[test]
    fn pruning_keeps_the_newest_backups_even_if_the_clock_was_ahead_earlier() {
        let (ahead, now) = (4_000_000_000, 1_700_000_000);
        assert_eq!(left_of(2, &[(ahead, 7), (ahead + 1, 9), (now, 10), (now + 1, 11)]), [10, 11]);
    }

    #[test]
    fn pruning_on_an_idle_cluster_keeps_the_latest_backup_whatever_the_clock_says() {
        let (ahead, now) = (4_000_000_000, 1_700_000_000);
        assert_eq!(left_of(1, &[(ahead, 7), (now, 7)]), [7]);
        assert_eq!(left_of(2, &[(ahead, 7), (ahead + 1, 7), (now, 7), (now + 1, 7), (now + 2, 9)]), [7, 9]);
    }

    #[test]
    fn pruning_deletes_only_this_nodes_oldest_and_unfinished_files() {
        let directory = tempfile::tempdir().unwrap();
        let plan = BackupPlan { every: Duration::from_secs(1), dir: directory.path().into(), keep: 2 };
        let taken: Vec<_> = (1..=4).map(|n| own().name(&header(1_700_000_000_000 + n * 1_000, n))).collect();
        let others = [
            "holdfast-00ff-22-20231114T221320123Z-42.hfbackup",
            "holdfast-00fe-2-20231114T221320123Z-42.hfbackup",
            "holdfast-00ff-2-20231114T221320123Z-42.hfbackup.old",
            "holdfast-00ff-2-before-42.hfbackup",
            "by-hand",
            "by-hand.7.part",
        ];
        let unfinished = format!("{}.7.part", taken[3]);
        for name in taken.iter().map(String::as_str).chain(others).chain([&*unfinished]) {
            fs::write(directory.path().join(name), "").unwrap();
        }
        own().remove_unfinished(&plan);
        own().prune(&plan, &directory.path().join(&taken[3])).unwrap();
        let mut left: Vec<_> = fs::read_dir(directory.path())
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        left.sort_unstable();
        let mut expected: Vec<_> = taken[2..].iter().map(String::as_str).chain(others).collect();
        expected.sort_unstable();
        assert_eq!(left, expected);
    }
}
