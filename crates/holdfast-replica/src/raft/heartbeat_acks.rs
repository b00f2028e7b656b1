//! Records which heartbeats the followers have acknowledged, including the repeats that openraft does not know of.
//!
//! openraft waits for one heartbeat at a time, so its last acknowledgement can be two round trips old. Between distant
//! sites, that would look like a lost quorum. Reads never use these records.

use std::collections::BTreeMap;
use std::sync::Mutex;

use openraft::Membership;
use openraft::impls::BasicNode;
use openraft_rt::Instant as _;

use crate::raft::leader_faults::LeaderTerm;
use crate::runtime::env::{NodeId, Runtime};

/// The term and the send time of each follower's newest acknowledged heartbeat.
pub(crate) struct HeartbeatAcks<R: Runtime>(Mutex<BTreeMap<NodeId, (u64, R::Instant)>>);

impl<R: Runtime> HeartbeatAcks<R> {
    pub(crate) fn new() -> Self {
        Self(Mutex::default())
    }

    pub(crate) fn note(&self, follower: NodeId, term: u64, sent: R::Instant) {
        let mut acks = self.0.lock().expect("the mutex is not poisoned");
        let newest = acks.entry(follower).or_insert((term, sent));
        *newest = (*newest).max((term, sent));
    }

    /// The latest time at which a quorum is known to have followed `leader`.
    pub(crate) fn last_quorum(
        &self,
        leader: LeaderTerm,
        membership: &Membership<NodeId, BasicNode>,
    ) -> Option<R::Instant> {
        let acks = self.0.lock().expect("the mutex is not poisoned");
        let acknowledged = |voter: &NodeId| match *voter == leader.node {
            true => Some(R::Instant::now()),
            false => acks.get(voter).filter(|(term, _)| *term == leader.term).map(|(_, sent)| *sent),
        };
        let majorities = membership.get_joint_config().iter().map(|voters| {
            let mut times: Vec<_> = voters.iter().map(acknowledged).collect();
            times.sort_unstable();
            times.into_iter().nth_back(voters.len() / 2).flatten()
        });
        majorities.min().flatten()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use openraft_rt::AsyncRuntime;
    use openraft_rt_tokio::TokioRuntime;

    use super::*;

    #[test]
    fn a_quorum_needs_a_majority_of_each_set_of_voters_in_the_leaders_term() {
        let acks = HeartbeatAcks::<TokioRuntime>::new();
        let start = <TokioRuntime as AsyncRuntime>::Instant::now() - Duration::from_secs(1);
        let at = |ms| start + Duration::from_millis(ms);
        let last_quorum = |sets: &[&[NodeId]]| {
            let sets = sets.iter().map(|set| set.iter().copied().collect::<BTreeSet<_>>()).collect();
            acks.last_quorum(LeaderTerm { node: 1, term: 7 }, &Membership::new_with_defaults(sets, 1..=5))
        };
        acks.note(2, 7, at(20));
        acks.note(2, 7, at(5));
        acks.note(3, 7, at(10));
        acks.note(4, 6, at(30));
        assert_eq!(last_quorum(&[&[1, 2, 3]]), Some(at(20)));
        assert_eq!(last_quorum(&[&[1, 2, 3, 4]]), Some(at(10)));
        assert_eq!(last_quorum(&[&[1, 2, 3], &[2, 3, 4]]), Some(at(10)));
        assert_eq!(last_quorum(&[&[1, 2, 3], &[1, 4, 5]]), None);
    }
}
