//! Finds the processes that the command has started, whichever group or session they have moved to.
//!
//! `holdfast lock` is a child subreaper, so all descendants of the command stay below it in the process tree. When a
//! parent exits, however, the tree no longer shows where its children came from. Each process therefore gets a [`Role`]
//! when it is first seen. A scan runs just before each signal, so that a daemon can be told from a process that the
//! signal turns into an orphan.
//!
//! The roles are in memory that is shared with the watchdog, so either process can continue a stop that the other one
//! began. The watchdog is a forked child, so only [`Descendants::new`] and [`Descendants::peek`] may allocate,
//! and nothing may take a lock.

use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;

use holdfast_os::Process;

use super::roles::{Role, Roles};
use super::system::{self, Pid};
use crate::output::exit::note;

/// The descendants of this process.
#[derive(Clone)]
pub(crate) struct Descendants {
    supervisor: Process,
    other_children: OtherChildren,
    /// A string that is only in the environment of the command and its descendants.
    marker: Box<[u8]>,
    roles: Roles,
    /// A process with a higher [`Process::start_order`] has started after our latest signal.
    last_signal: &'static AtomicU64,
    /// Not zero if the first signal did not go to every process of the job.
    partial_signal: &'static AtomicU64,
    /// False for a scan that leaves the roles of new processes open.
    assigns_roles: bool,
}

/// The values of `last_signal` before the first signal, and once no process can become a daemon any more.
const NO_SIGNAL: u64 = 0;
const NO_NEW_DAEMONS: u64 = u64::MAX;

/// Which children this process can have that do not descend from the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OtherChildren {
    /// Only the watchdog and host name lookups.
    None,
    /// As PID 1, it adopts the orphans of commands such as `docker exec`, which are outside of its session.
    InOtherSessions,
    /// It has inherited children through `exec`, and adopts their orphans too.
    InAnySession,
}

impl OtherChildren {
    /// Must be called before the first host name lookup, which may start a child.
    pub(crate) fn at_startup() -> Self {
        let own = holdfast_os::own_process().map(|process| (process.pid, process.session));
        match (system::has_children(), own) {
            // All sessions from outside of the PID namespace have the id 0.
            (true, _) | (false, Some((1, 0))) => Self::InAnySession,
            (false, Some((1, _))) => Self::InOtherSessions,
            (false, _) => Self::None,
        }
    }
}

impl Descendants {
    /// Must be called before the watchdog and the command start. Returns `None` without a usable `/proc` or enough memory.
    pub(crate) fn new(marker: String, other_children: OtherChildren) -> Option<Self> {
        let supervisor = holdfast_os::own_process()?;
        let warn = |error: &io::Error| {
            note(&format!(
                "cannot allocate memory to track the job's processes ({error}), so only the command's group can be \
                 stopped. Check `ulimit -v`"
            ));
        };
        let roles = Roles::new().inspect_err(warn).ok()?;
        let words = system::shared_words(2).inspect_err(warn).ok()?;
        let (last_signal, partial_signal) = (&words[0], &words[1]);
        holdfast_os::set_tag(supervisor.pid, tag(&supervisor, Role::Job));
        Some(Self {
            supervisor,
            other_children,
            marker: marker.into_bytes().into(),
            roles,
            last_signal,
            partial_signal,
            assigns_roles: true,
        })
    }

    /// The tag that the command must set before exec. Unless its orphans must be told from others, this is the tag that
    /// this process started with, so that the command's limits are unchanged.
    pub(crate) fn command_tag(&self) -> u64 {
        match self.other_children {
            OtherChildren::None => self.supervisor.tag(),
            OtherChildren::InOtherSessions | OtherChildren::InAnySession => tag(&self.supervisor, Role::Job),
        }
    }

    /// Records that a child of this process is not part of the job.
    pub(crate) fn exclude(&self, pid: Pid) {
        if let Some(process) = holdfast_os::find_process(pid) {
            self.roles.assign(&process, Role::Unrelated, false);
        }
    }

    /// Visits the processes of the job, including zombies. `group` is the command's group, if that still exists.
    pub(crate) fn for_each(&self, group: Option<Pid>, mut visit: impl FnMut(Process)) -> io::Result<()> {
        holdfast_os::for_each_process(|process| {
            if matches!(self.role(&process, group), Some(Role::Job | Role::Cleanup)) {
                visit(process);
            }
        })
    }

    /// Lists the processes that belong to the job at this moment, including zombies. It assigns no roles, so a process
    /// that detaches later still becomes a daemon. Use it only before a stop.
    pub(crate) fn peek(&self, group: Option<Pid>) -> Vec<Process> {
        let mut found = Vec::new();
        // If `/proc` cannot be listed, the group is still awaited.
        let _ = Self { assigns_roles: false, ..self.clone() }.for_each(group, |process| found.push(process));
        found
    }

    /// Visits the running processes that have become daemons during the stop.
    pub(crate) fn for_each_late_daemon(&self, group: Option<Pid>, mut visit: impl FnMut(Process)) {
        if self.has_stop_begun() {
            // They are only needed for a message.
            let _ = holdfast_os::for_each_process(|process| {
                if !process.is_zombie && self.role(&process, group) == Some(Role::LateDaemon) {
                    visit(process);
                }
            });
        }
    }

    /// Whether the supervisor is the parent of a process, so that no other process passes signals on to it.
    pub(crate) fn is_adopted(&self, process: &Process) -> bool {
        process.parent == self.supervisor.pid
    }

    /// Whether a process needs no more graceful signals.
    pub(crate) fn is_signalled(&self, process: &Process) -> bool {
        self.roles.is_signalled(process)
    }

    /// Records that a process needs no more graceful signals. Returns true only for the first caller, and never for a
    /// process that a `trap` handler may have started.
    pub(crate) fn mark_signalled(&self, process: &Process) -> bool {
        self.roles.mark_signalled(process)
    }

    /// Records whether the first signal will go to a process. If it will, the process's later children inherit a tag.
    pub(crate) fn prepare_first_signal(&self, process: &Process, is_recipient: bool) {
        if !is_recipient {
            self.partial_signal.store(1, SeqCst);
        } else if process.tag() == self.command_tag() {
            holdfast_os::set_tag(process.pid, tag(&self.supervisor, Role::Cleanup));
        }
    }

    /// Must be called immediately before a signal, for the processes that have started since the last scan.
    pub(crate) fn record_signal(&self) {
        self.last_signal.fetch_max(holdfast_os::newest_start_order(), SeqCst);
    }

    /// Must be called before a signal that may kill a `trap` handler, whose steps would then look like daemons.
    pub(crate) fn forbid_new_daemons(&self) {
        self.last_signal.store(NO_NEW_DAEMONS, SeqCst);
    }

    /// Keeps a process from becoming a daemon, if the next signal may go to it or to one of its ancestors.
    pub(crate) fn keep_in_job(&self, process: &Process, may_get_signal: impl Fn(&Process) -> bool) {
        if self.roles.get(process) == Some(Role::Cleanup)
            && std::iter::successors(Some(*process), |it| self.parent(it)).any(|it| may_get_signal(&it))
        {
            self.roles.replace_cleanup(process, Role::Job);
        }
    }

    /// The parent of a process, unless that is the supervisor, has exited or is hidden from us.
    fn parent(&self, child: &Process) -> Option<Process> {
        holdfast_os::find_process(child.parent)
            .filter(|parent| !self.is_adopted(child) && parent.started <= child.started)
    }

    /// Returns `None` if the origin of the process is unknown. Such a process is not signalled.
    fn role(&self, process: &Process, group: Option<Pid>) -> Option<Role> {
        if process.started < self.supervisor.started || process.pid == self.supervisor.pid {
            return Some(Role::Unrelated);
        }
        let before = self.roles.get(process);
        if !self.assigns_roles {
            return before.or_else(|| self.classify(process, group));
        }
        let role = match before {
            None => self.assign_role(process, group)?,
            Some(Role::Cleanup) => self
                .role_if_detached(process, group)
                .filter(|role| self.roles.replace_cleanup(process, *role))
                .unwrap_or(Role::Cleanup),
            Some(role) => role,
        };
        if role.is_daemon() && before != Some(role) {
            // Its next child may start a session and lose its parent between two scans.
            holdfast_os::set_tag(process.pid, tag(&self.supervisor, role));
        }
        if process.session != self.supervisor.session {
            self.roles.add_to_session(process.session, role);
        }
        Some(role)
    }

    fn assign_role(&self, process: &Process, group: Option<Pid>) -> Option<Role> {
        let role = self.classify(process, group)?;
        let may_be_cleanup = self.has_stop_begun() && self.may_be_cleanup(process, group);
        let is_cleanup = role == Role::Job && may_be_cleanup && self.may_become_daemon(process, group);
        let role = if is_cleanup { Role::Cleanup } else { role };
        Some(self.roles.assign(process, role, may_be_cleanup || handles_sigterm_from_timeout(process)))
    }

    fn role_if_detached(&self, process: &Process, group: Option<Pid>) -> Option<Role> {
        self.classify(process, group)
            .filter(|role| role.is_daemon() && self.last_signal.load(SeqCst) != NO_NEW_DAEMONS)
    }

    fn has_stop_begun(&self) -> bool {
        self.last_signal.load(SeqCst) != NO_SIGNAL
    }

    /// Whether a new process may become a daemon. It may not below an orphan that gets our SIGTERM, because a wrapper such
    /// as `timeout` can pass that signal on at any later time.
    fn may_become_daemon(&self, process: &Process, group: Option<Pid>) -> bool {
        match std::iter::successors(self.parent(process), |it| self.parent(it)).last() {
            Some(root) => {
                self.is_newer_than_signal(process)
                    && (Some(root.group) == group || self.roles.get(&root) == Some(Role::Cleanup))
            }
            None => self.is_from_signalled_process(process),
        }
    }

    /// Whether an orphan whose parent we never saw descends from a process that had already had the first signal.
    fn is_from_signalled_process(&self, orphan: &Process) -> bool {
        self.is_newer_than_signal(orphan)
            && (self.partial_signal.load(SeqCst) == 0 || orphan.tag() == tag(&self.supervisor, Role::Cleanup))
    }

    fn is_newer_than_signal(&self, process: &Process) -> bool {
        process.start_order() > self.last_signal.load(SeqCst)
    }

    fn classify(&self, process: &Process, group: Option<Pid>) -> Option<Role> {
        if group.is_some_and(|group| process.group == group || process.pid == group) {
            return Some(Role::Job);
        }
        if let Some(role) =
            Role::DAEMONS.into_iter().find(|role| process.tag() == tag(&self.supervisor, *role))
        {
            return Some(role);
        }
        if self.is_adopted(process) {
            if self.is_own_lookup(process) {
                return Some(Role::Unrelated);
            }
            return self.is_from_command(process).then(|| self.role_of_orphan(process));
        }
        let Some(parent) = self.parent(process) else {
            // Either the parent has just exited and the process has a new one, or the parent is hidden from us.
            let current = holdfast_os::find_process(process.pid)?;
            let is_reparented = current.started == process.started && current.parent != process.parent;
            return if is_reparented { self.classify(&current, group) } else { None };
        };
        // A nested `holdfast lock` adopts orphans too. Its own command never leaves its session.
        let is_nested_orphan = parent.tag() == tag(&parent, Role::Job) && process.session != parent.session;
        match self.role(&parent, group)? {
            Role::Job | Role::Cleanup if is_nested_orphan => Some(self.role_of_orphan(process)),
            role => Some(role),
        }
    }

    /// Whether a `trap` handler may have started a process that is new since the first signal. That is not the case if
    /// its parent is outside the group, and our signal has not reached that branch of the tree yet.
    fn may_be_cleanup(&self, process: &Process, group: Option<Pid>) -> bool {
        let parent_outside_group =
            |child: &Process| self.parent(child).filter(|parent| Some(parent.group) != group);
        let Some(parent) = parent_outside_group(process) else { return true };
        // A parent with a handler may have had the signal from a wrapper such as `su`.
        parent.handles(libc::SIGTERM)
            || std::iter::successors(Some(parent), parent_outside_group).any(|it| self.is_signalled(&it))
    }

    /// Whether a child of the supervisor is the `getent` with which the static binary looks up a host name.
    fn is_own_lookup(&self, child: &Process) -> bool {
        child.has_name("getent")
            && child.group == child.pid
            && !holdfast_os::environment_contains(child.pid, &self.marker)
    }

    /// Whether a child of the supervisor is known to descend from the command.
    fn is_from_command(&self, child: &Process) -> bool {
        let is_certain = match self.other_children {
            OtherChildren::None => true,
            OtherChildren::InOtherSessions => child.session == self.supervisor.session,
            OtherChildren::InAnySession => false,
        };
        is_certain
            || child.tag() == tag(&self.supervisor, Role::Job)
            || child.tag() == tag(&self.supervisor, Role::Cleanup)
            || self.roles.of_session(child.session).is_some()
            || holdfast_os::environment_contains(child.pid, &self.marker)
    }

    fn role_of_orphan(&self, orphan: &Process) -> Role {
        let is_cleanup =
            self.roles.get(orphan) == Some(Role::Cleanup) || self.is_from_signalled_process(orphan);
        if orphan.session == self.supervisor.session {
            Role::Job
        } else if !self.has_stop_begun() {
            Role::Daemon
        } else if is_cleanup && orphan.session == orphan.pid {
            Role::LateDaemon
        } else {
            self.roles.of_session(orphan.session).unwrap_or(Role::Job)
        }
    }
}

/// Whether a process handles SIGTERM and is in a group that `timeout` leads. `timeout` passes a signal on to that whole
/// group, so a process whose parent dies of it has had the signal too.
fn handles_sigterm_from_timeout(process: &Process) -> bool {
    process.handles(libc::SIGTERM)
        && process.group != process.pid
        && holdfast_os::find_process(process.group)
            .is_some_and(|leader| leader.has_name("timeout") && !leader.is_zombie)
}

/// The [tag](holdfast_os::set_tag) for the processes that have this role under this supervisor. Only a supervisor has
/// a tag that is made from its own id and start time. Two bits are enough, because unrelated processes are never tagged.
fn tag(supervisor: &Process, role: Role) -> u64 {
    (supervisor.start_order() << 2) | (role as u64 & 0b11)
}
