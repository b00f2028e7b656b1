//! Finds the processes that the command has started, whichever group or session they have moved to.
//!
//! `holdfast lock` is a child subreaper, so all descendants of the command stay below it in the process tree. When a
//! parent exits, however, the tree no longer shows where its children came from. Each process therefore gets a [`Role`]
//! when it is first seen, and keeps it. The first scan runs just before the first signal, so that a daemon can be told
//! from a process that the signal turns into an orphan.
//!
//! The roles are in memory that is shared with the watchdog, so either process can continue a stop that the other one
//! began. The watchdog is a forked child, so only [`Descendants::new`] may allocate, and nothing may take a lock.

use std::io;

use holdfast_os::Process;

use super::roles::{PID_LIMIT, Role, Roles};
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
}

/// When a scan takes place, which decides the role of a process that has none yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scan {
    /// An orphan in another session is a daemon.
    BeforeFirstSignal,
    /// A new process gets no SIGTERM if it may belong to a `trap` handler.
    AfterFirstSignal,
}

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
        holdfast_os::set_tag(supervisor.pid, tag(&supervisor, Role::Job));
        Some(Self { supervisor, other_children, marker: marker.into_bytes().into(), roles })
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
    pub(crate) fn for_each(
        &self,
        group: Option<Pid>,
        scan: Scan,
        mut visit: impl FnMut(Process),
    ) -> io::Result<()> {
        holdfast_os::for_each_process(|process| {
            if self.role(&process, group, scan) == Some(Role::Job) {
                visit(process);
            }
        })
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

    /// Returns `None` if the origin of the process is unknown. Such a process is not signalled.
    fn role(&self, process: &Process, group: Option<Pid>, scan: Scan) -> Option<Role> {
        if process.started < self.supervisor.started || process.pid == self.supervisor.pid {
            return Some(Role::Unrelated);
        }
        let role = match self.roles.get(process) {
            Some(role) => role,
            None => self.assign_role(process, group, scan)?,
        };
        if process.session != self.supervisor.session {
            self.roles.add_to_session(process.session, role);
        }
        Some(role)
    }

    fn assign_role(&self, process: &Process, group: Option<Pid>, scan: Scan) -> Option<Role> {
        let role = self.classify(process, group, scan)?;
        let is_signalled = handles_sigterm_from_timeout(process)
            || (scan == Scan::AfterFirstSignal && self.may_be_cleanup(process, group));
        let role = self.roles.assign(process, role, is_signalled);
        if role == Role::Daemon {
            // Its next child may start a session and lose its parent between two scans.
            holdfast_os::set_tag(process.pid, tag(&self.supervisor, Role::Daemon));
        }
        Some(role)
    }

    fn classify(&self, process: &Process, group: Option<Pid>, scan: Scan) -> Option<Role> {
        if group.is_some_and(|group| process.group == group || process.pid == group) {
            return Some(Role::Job);
        }
        if process.tag() == tag(&self.supervisor, Role::Daemon) {
            return Some(Role::Daemon);
        }
        if self.is_adopted(process) {
            if self.is_own_lookup(process) {
                return Some(Role::Unrelated);
            }
            return self.is_from_command(process).then(|| self.role_of_orphan(process, scan));
        }
        let parent = holdfast_os::find_process(process.parent);
        let Some(parent) = parent.filter(|parent| parent.started <= process.started) else {
            // Either the parent has just exited and the process has a new one, or the parent is hidden from us.
            let current = holdfast_os::find_process(process.pid)?;
            let is_reparented = current.started == process.started && current.parent != process.parent;
            return if is_reparented { self.classify(&current, group, scan) } else { None };
        };
        // A nested `holdfast lock` adopts orphans too. Its own command never leaves its session.
        let is_nested_orphan = parent.tag() == tag(&parent, Role::Job) && process.session != parent.session;
        match self.role(&parent, group, scan)? {
            Role::Job if is_nested_orphan => Some(self.role_of_orphan(process, scan)),
            role => Some(role),
        }
    }

    /// Whether a `trap` handler may have started a process that is new since the first signal. That is not the case if
    /// its parent is outside the group, and our signal has not reached that branch of the tree yet.
    fn may_be_cleanup(&self, process: &Process, group: Option<Pid>) -> bool {
        let parent_outside_group = |child: &Process| {
            holdfast_os::find_process(child.parent).filter(|parent| {
                !self.is_adopted(child) && parent.started <= child.started && Some(parent.group) != group
            })
        };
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
            || self.roles.of_session(child.session).is_some()
            || holdfast_os::environment_contains(child.pid, &self.marker)
    }

    fn role_of_orphan(&self, orphan: &Process, scan: Scan) -> Role {
        match scan {
            _ if orphan.session == self.supervisor.session => Role::Job,
            Scan::BeforeFirstSignal => Role::Daemon,
            Scan::AfterFirstSignal => self.roles.of_session(orphan.session).unwrap_or(Role::Job),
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
/// a tag that is made from its own id and start time.
fn tag(supervisor: &Process, role: Role) -> u64 {
    let identity = supervisor.started * PID_LIMIT as u64 + u64::from(supervisor.pid.unsigned_abs());
    (identity << 2) | role as u64
}
