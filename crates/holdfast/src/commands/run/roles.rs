//! The role of each process, in memory that the supervisor shares with its watchdog.

use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;

use holdfast_os::Process;

use super::system::{self, Pid};

/// What a process is to the job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The command did not start it.
    Unrelated = 1,
    /// A process in another session whose parent has exited by itself, or a descendant of one.
    Daemon = 2,
    /// It must be gone before the lock is released.
    Job = 3,
    /// A process of the job that a `trap` handler may have started. This is the only role that changes: to a daemon if
    /// the process detaches, and to `Job` before a signal that could make it an orphan.
    Cleanup = 4,
    /// A daemon that has detached during the stop, or a descendant of one. Unlike other daemons, it is reported.
    LateDaemon = 5,
}

impl Role {
    pub(super) const DAEMONS: [Self; 2] = [Self::Daemon, Self::LateDaemon];

    pub(super) fn is_daemon(self) -> bool {
        Self::DAEMONS.contains(&self)
    }
}

/// One shared word for each possible process id. The system only allocates the pages that are used.
///
/// The upper bits are the process's start time, so a later process with the same id does not inherit its role. The
/// session bits describe the session with this id, which can outlast the process that created it.
#[derive(Clone, Copy)]
pub(super) struct Roles(&'static [AtomicU64]);

/// Linux's `PID_MAX_LIMIT`.
const PID_LIMIT: usize = 1 << 22;
const ROLE_BITS: u64 = 0b111;
const SIGNALLED: u64 = 1 << 3;
const SESSION_HAS_DAEMON: u64 = 1 << 4;
const SESSION_HAS_JOB: u64 = 1 << 5;
const SESSION_HAS_LATE_DAEMON: u64 = 1 << 6;
const STARTED_SHIFT: u32 = 7;

impl Roles {
    pub(super) fn new() -> io::Result<Self> {
        system::shared_words(PID_LIMIT).map(Self)
    }

    fn word(self, pid: Pid) -> Option<&'static AtomicU64> {
        self.0.get(usize::try_from(pid).ok()?)
    }

    pub(super) fn get(self, process: &Process) -> Option<Role> {
        role_in(self.word(process.pid)?.load(SeqCst), process)
    }

    /// Returns the role that the process has afterwards, which differs if the other process has assigned one first.
    pub(super) fn assign(self, process: &Process, role: Role, is_signalled: bool) -> Role {
        let signalled = if is_signalled { SIGNALLED } else { 0 };
        let assigned = (process.started << STARTED_SHIFT) | signalled | role as u64;
        let update = |word: u64| match role_in(word, process) {
            Some(_) => None,
            None if word & ROLE_BITS == 0 => Some(word | assigned),
            // The id was reused, so the session with this id has ended too.
            None => Some(assigned),
        };
        let earlier = self.word(process.pid).and_then(|word| word.try_update(SeqCst, SeqCst, update).err());
        earlier.and_then(|word| role_in(word, process)).unwrap_or(role)
    }

    /// Replaces [`Role::Cleanup`], and returns whether the process had it. A session that it leads changes with it.
    pub(super) fn replace_cleanup(self, process: &Process, role: Role) -> bool {
        let cleared = if role.is_daemon() { ROLE_BITS | SESSION_HAS_JOB } else { ROLE_BITS };
        let update = |word: u64| {
            (role_in(word, process) == Some(Role::Cleanup)).then_some((word & !cleared) | role as u64)
        };
        self.word(process.pid).is_some_and(|word| word.try_update(SeqCst, SeqCst, update).is_ok())
    }

    pub(super) fn is_signalled(self, process: &Process) -> bool {
        let word = self.word(process.pid).map_or(0, |word| word.load(SeqCst));
        role_in(word, process).is_some() && word & SIGNALLED != 0
    }

    pub(super) fn mark_signalled(self, process: &Process) -> bool {
        let update =
            |word| (role_in(word, process).is_some() && word & SIGNALLED == 0).then_some(word | SIGNALLED);
        self.word(process.pid).is_some_and(|word| word.try_update(SeqCst, SeqCst, update).is_ok())
    }

    pub(super) fn add_to_session(self, session: Pid, role: Role) {
        let bit = match role {
            Role::Unrelated => return,
            Role::Daemon => SESSION_HAS_DAEMON,
            Role::LateDaemon => SESSION_HAS_LATE_DAEMON,
            Role::Job | Role::Cleanup => SESSION_HAS_JOB,
        };
        if let Some(word) = self.word(session) {
            word.fetch_or(bit, SeqCst);
        }
    }

    /// The role of a new orphan in this session. If both could have started it, the job counts rather than a daemon.
    pub(super) fn of_session(self, session: Pid) -> Option<Role> {
        let word = self.word(session)?.load(SeqCst);
        let roles = [
            (SESSION_HAS_JOB, Role::Job),
            (SESSION_HAS_DAEMON, Role::Daemon),
            (SESSION_HAS_LATE_DAEMON, Role::LateDaemon),
        ];
        roles.into_iter().find_map(|(bit, role)| (word & bit != 0).then_some(role))
    }
}

fn role_in(word: u64, process: &Process) -> Option<Role> {
    let role = [Role::Unrelated, Role::Daemon, Role::Job, Role::Cleanup, Role::LateDaemon]
        .into_iter()
        .find(|role| *role as u64 == word & ROLE_BITS);
    role.filter(|_| word >> STARTED_SHIFT == process.started)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_reused_id_inherits_neither_the_role_nor_the_session_of_the_earlier_process() {
        let (roles, earlier) = (Roles::new().unwrap(), holdfast_os::own_process().unwrap());
        roles.assign(&earlier, Role::Job, false);
        roles.add_to_session(earlier.pid, Role::Job);
        let mut later = earlier;
        later.started += 1;
        assert_eq!((roles.get(&earlier), roles.get(&later)), (Some(Role::Job), None));
        assert!(!roles.mark_signalled(&later));
        roles.assign(&later, Role::Unrelated, true);
        assert_eq!((roles.get(&later), roles.of_session(later.pid)), (Some(Role::Unrelated), None));
    }

    #[test]
    fn a_process_keeps_its_first_role_and_is_signalled_once() {
        let (roles, process) = (Roles::new().unwrap(), holdfast_os::own_process().unwrap());
        roles.assign(&process, Role::Job, false);
        assert_eq!(roles.assign(&process, Role::Daemon, false), Role::Job);
        assert_eq!([(); 2].map(|()| roles.mark_signalled(&process)), [true, false]);
    }
}
