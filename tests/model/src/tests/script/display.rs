//! Prints a failing script.

use std::fmt;

use holdfast_core::Origin;

use super::{
    Action, LOCKS, ManyTarget, PEOPLE, Script, SessionUse, TTLS, Target, VALUES, WAITS, When, owner,
};

impl fmt::Debug for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\n  start at cluster version {}", self.version)?;
        for (number, step) in self.steps.iter().enumerate() {
            write!(f, "\n  step {number}, {}:", step.when)?;
            for action in &step.actions {
                write!(f, " {action};")?;
            }
        }
        write!(f, "\n  snapshot after step {}", self.snapshot_after)
    }
}

impl fmt::Display for When {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::After(ms) => write!(f, "{ms} ms later"),
            Self::Deadline(0) => f.write_str("at the next deadline"),
            Self::Deadline(beside) => write!(f, "{beside:+} ms from the next deadline"),
            Self::Before(ms) => write!(f, "stamped {ms} ms too early"),
        }
    }
}

impl fmt::Display for ManyTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.locks.iter().map(|lock| LOCKS[*lock]).collect();
        write!(f, "{} [{}]", PEOPLE[self.person], names.join(", "))
    }
}

fn all_or(named: bool) -> &'static str {
    if named { "these" } else { "all" }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = |who: &Target| format!("{} {}", PEOPLE[who.person], LOCKS[who.lock]);
        let request =
            |origin: &Origin| format!("node {} start {} call {}", origin.node, origin.boot, origin.call);
        match self {
            Self::Acquire { who, session, with_options, wait, origin, conflict } => {
                let options =
                    with_options.then(|| format!(" on {:?}", who.options(*conflict))).unwrap_or_default();
                let conflicts = [
                    "",
                    ", other owner",
                    ", other TTL",
                    ", other metadata",
                    ", other share",
                    ", other options",
                ];
                let conflict = conflicts[*conflict];
                let (ttl, wait) = (who.ttl(), WAITS[*wait]);
                let session = session.map(|session_use| format!(" in {session_use}")).unwrap_or_default();
                write!(
                    f,
                    "{} acquire ttl {ttl} wait {wait}{session}{options} at {}{conflict}",
                    subject(who),
                    request(origin)
                )
            }
            Self::Renew { who, ttl: None } => write!(f, "{} renew", subject(who)),
            Self::Renew { who, ttl: Some(ttl) } => write!(f, "{} renew ttl {}", subject(who), TTLS[*ttl]),
            Self::Release { who, done: false } => write!(f, "{} release", subject(who)),
            Self::Release { who, done: true } => write!(f, "{} release, done", subject(who)),
            Self::Abandon { who, origin: None } => write!(f, "{} hangs up", subject(who)),
            Self::Abandon { who, origin: Some(origin) } => {
                write!(f, "{} hangs up at {}", subject(who), request(origin))
            }
            Self::Unclaim { lock, back: 0 } => write!(f, "unclaim the grant of {}", LOCKS[*lock]),
            Self::Unclaim { lock, back } => write!(f, "unclaim the {back}-last grant on {}", LOCKS[*lock]),
            Self::NodeHeartbeat { node, boot } => write!(f, "node {node} start {boot} sends a heartbeat"),
            Self::Register { node, storage } => write!(f, "node {node} registers folder {storage}"),
            Self::InitClusterId { cluster } => write!(f, "found cluster {cluster}"),
            Self::SetLimit { lock, limit } => write!(f, "the limit of {} is {limit}", LOCKS[*lock]),
            Self::Proclaim { who, value } => write!(f, "{} proclaim {}", subject(who), VALUES[*value]),
            Self::HandOver { who, to } => write!(f, "{} hand over to {}", subject(who), owner(*to)),
            Self::AcquireMany { targets, wait, origin, conflict } => {
                let conflict = ["", ", other owner", ", other TTL", "", ", other share"][*conflict];
                write!(f, "{targets} acquire wait {} at {}{conflict}", WAITS[*wait], request(origin))
            }
            Self::RenewMany { targets, named, ttl } => {
                write!(f, "{targets} renew {} ttl {:?}", all_or(*named), ttl.map(|ttl| TTLS[ttl]))
            }
            Self::ReleaseMany { targets, named } => write!(f, "{targets} release {}", all_or(*named)),
            Self::OpenSession { person, conflict: false } => write!(f, "{} opens a session", PEOPLE[*person]),
            Self::OpenSession { person, conflict: true } => {
                write!(f, "{} opens a session, other TTL", PEOPLE[*person])
            }
            Self::RenewSession(session_use) => write!(f, "renew {session_use}"),
            Self::EndSession(session_use) => write!(f, "end {session_use}"),
            Self::ForceRelease { lock, back: 0 } => write!(f, "end the hold of {}", LOCKS[*lock]),
            Self::ForceRelease { lock, back } => {
                write!(f, "end the hold of the {back}-last grant on {}", LOCKS[*lock])
            }
            Self::ForceLeave { who, reason } => write!(f, "{} made to leave, reason {reason}", subject(who)),
            Self::ClearRun { lock, back } => {
                write!(f, "clear the run of {}, {back} fences back", LOCKS[*lock])
            }
            Self::SetAccess { replaces, text } => {
                write!(f, "access policy {text} replaces revision {replaces}")
            }
            Self::SetPrefixes { foreign, age, fences_above } => {
                write!(
                    f,
                    "own all but {:?}, {age} revisions behind, above fence {fences_above}",
                    LOCKS.get(*foreign)
                )
            }
            Self::Retry(_) | Self::Transact(_) | Self::Unreserve { .. } | Self::ForceEndSession { .. } => {
                write!(f, "{self:?}")
            }
            Self::Timed(elapsed_ms, action) => write!(f, "{action}, called {elapsed_ms} ms ago"),
            Self::AsCampaign(action) => write!(f, "{action} as a campaign"),
            Self::AsCaller(caller, action) => write!(f, "{action} as {caller:?}"),
            Self::Migrate { choice, import } => {
                write!(f, "make transition {choice} of a move, with {import:?}")
            }
            Self::SetEpoch { unix_ms } => write!(f, "correct the epoch to {unix_ms}"),
            Self::RecordWallClock { unix_ms } => write!(f, "the wall clock shows {unix_ms}"),
            Self::RaiseVersion { to } => write!(f, "raise the cluster to version {to}"),
        }
    }
}

impl fmt::Display for SessionUse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the session of {} with the token of {}", PEOPLE[self.of], PEOPLE[self.by])
    }
}
