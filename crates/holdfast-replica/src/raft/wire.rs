//! The wire encoding of Raft messages. It does not use openraft's serialization, so an upgrade cannot change it.

use bytes::Bytes;
use holdfast_core::ClusterTime;
use openraft::EntryPayload;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::network::messages;
use crate::raft::codec::{self, MembershipRecord};
use crate::raft::types::{BatchBytes, Entry, LogId, Types, VoteOf};
use crate::runtime::env::{NodeId, Runtime};

/// An openraft message that is converted to our own record type and encoded with postcard.
pub(crate) trait Wire: Sized {
    type Record: Serialize + DeserializeOwned;

    fn to_record(&self) -> Self::Record;
    fn from_record(record: Self::Record) -> Option<Self>;

    fn encode(&self) -> Bytes {
        messages::encode(&self.to_record())
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Self::from_record(messages::decode(bytes)?)
    }
}

/// Term and index.
type LogIdRecord = Option<(u64, u64)>;

#[derive(Serialize, Deserialize)]
pub(crate) struct VoteRecord {
    term: u64,
    /// Always present.
    node: Option<NodeId>,
    is_committed: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct AppendRecord {
    vote: VoteRecord,
    previous: LogIdRecord,
    entries: Vec<((u64, u64), PayloadRecord)>,
    committed: LogIdRecord,
}

#[derive(Serialize, Deserialize)]
enum PayloadRecord {
    Blank,
    Batch(BatchBytes),
    Membership(MembershipRecord),
}

#[derive(Serialize, Deserialize)]
pub(crate) enum AppendReplyRecord {
    Success,
    PartialSuccess(LogIdRecord),
    Conflict,
    HigherVote(VoteRecord),
}

/// Each variant has the expected value, then the actual one.
#[derive(Serialize, Deserialize)]
pub(crate) enum TransferErrorRecord {
    VoteChanged(VoteRecord, VoteRecord),
    LogNotFlushed(LogIdRecord, LogIdRecord),
}

fn put_vote<R: Runtime>(vote: &VoteOf<R>) -> VoteRecord {
    let leader = vote.leader_id();
    VoteRecord { term: leader.term, node: Some(leader.voted_for), is_committed: vote.is_committed() }
}

fn get_vote<R: Runtime>(vote: VoteRecord) -> Option<VoteOf<R>> {
    let new = if vote.is_committed { VoteOf::<R>::new_committed } else { VoteOf::<R>::new };
    Some(new(vote.term, vote.node?))
}

fn put_id<R: Runtime>(id: Option<LogId<R>>) -> LogIdRecord {
    id.as_ref().map(codec::pair_of::<R>)
}

fn get_id<R: Runtime>(id: LogIdRecord) -> Option<LogId<R>> {
    id.map(|(term, index)| codec::new_log_id::<R>(term, index))
}

impl<R: Runtime> Wire for AppendEntriesRequest<Types<R>> {
    type Record = AppendRecord;

    fn to_record(&self) -> Self::Record {
        let entries = self.entries.iter().map(|entry| {
            let payload = match &entry.payload {
                EntryPayload::Blank => PayloadRecord::Blank,
                EntryPayload::Normal(batch) => PayloadRecord::Batch(batch.clone()),
                EntryPayload::Membership(members) => PayloadRecord::Membership(codec::record_of(members)),
            };
            (codec::pair_of::<R>(&entry.log_id), payload)
        });
        AppendRecord {
            vote: put_vote::<R>(&self.vote),
            previous: put_id::<R>(self.prev_log_id),
            entries: entries.collect(),
            committed: put_id::<R>(self.leader_commit),
        }
    }

    fn from_record(record: Self::Record) -> Option<Self> {
        let entries = record.entries.into_iter().map(|((term, index), payload)| {
            let payload = match payload {
                PayloadRecord::Blank => EntryPayload::Blank,
                PayloadRecord::Batch(batch) => EntryPayload::Normal(batch),
                PayloadRecord::Membership(nodes) => {
                    EntryPayload::Membership(codec::membership_of(nodes).ok()?)
                }
            };
            Some(Entry::<R> { log_id: codec::new_log_id::<R>(term, index), payload })
        });
        Some(Self {
            vote: get_vote::<R>(record.vote)?,
            prev_log_id: get_id::<R>(record.previous),
            entries: entries.collect::<Option<_>>()?,
            leader_commit: get_id::<R>(record.committed),
        })
    }
}

/// A follower's reply to an append. It leaves out the log ids that the leader knows from its request.
#[derive(Debug)]
pub(crate) enum AppendReply<R: Runtime> {
    Success,
    /// Part of the format, but no version sends it.
    PartialSuccess(Option<LogId<R>>),
    Conflict,
    HigherVote(VoteOf<R>),
}

impl<R: Runtime> AppendReply<R> {
    pub(crate) fn of(result: AppendResult<Types<R>>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }

    /// The result of the request with the entries after `previous` up to `last`. `None` if the reply cannot belong to it.
    pub(crate) fn into_result(
        self,
        previous: Option<LogId<R>>,
        last: Option<LogId<R>>,
    ) -> Option<AppendResult<Types<R>>> {
        Some(match self {
            Self::Success => Ok(last),
            Self::PartialSuccess(matching) => Ok(matching),
            Self::Conflict => Err(AppendError::Conflict { log_id: previous?, hint: None }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

impl<R: Runtime> Wire for AppendReply<R> {
    type Record = AppendReplyRecord;

    fn to_record(&self) -> Self::Record {
        match self {
            Self::Success => AppendReplyRecord::Success,
            Self::PartialSuccess(id) => AppendReplyRecord::PartialSuccess(put_id::<R>(*id)),
            Self::Conflict => AppendReplyRecord::Conflict,
            Self::HigherVote(vote) => AppendReplyRecord::HigherVote(put_vote::<R>(vote)),
        }
    }

    fn from_record(record: Self::Record) -> Option<Self> {
        Some(match record {
            AppendReplyRecord::Success => Self::Success,
            AppendReplyRecord::PartialSuccess(id) => Self::PartialSuccess(get_id::<R>(id)),
            AppendReplyRecord::Conflict => Self::Conflict,
            AppendReplyRecord::HigherVote(vote) => Self::HigherVote(get_vote::<R>(vote)?),
        })
    }
}

impl<R: Runtime> Wire for VoteRequest<Types<R>> {
    type Record = (VoteRecord, LogIdRecord, bool);

    fn to_record(&self) -> Self::Record {
        (put_vote::<R>(&self.vote), put_id::<R>(self.last_log_id), self.leadership_transfer_from.is_some())
    }

    fn from_record((vote, last, is_transfer): Self::Record) -> Option<Self> {
        let vote = get_vote::<R>(vote)?;
        // The record does not include the transferring leader. `Consensus::handle_vote` fills it in.
        let leadership_transfer_from = is_transfer.then_some(vote);
        Some(Self { vote, last_log_id: get_id::<R>(last), leadership_transfer_from })
    }
}

impl<R: Runtime> Wire for VoteResponse<Types<R>> {
    type Record = (VoteRecord, bool, LogIdRecord);

    fn to_record(&self) -> Self::Record {
        (put_vote::<R>(&self.vote), self.vote_granted, put_id::<R>(self.last_log_id))
    }

    fn from_record((vote, is_granted, last): Self::Record) -> Option<Self> {
        Some(Self::new(get_vote::<R>(vote)?, get_id::<R>(last), is_granted))
    }
}

impl<R: Runtime> Wire for TransferLeaderRequest<Types<R>> {
    type Record = (VoteRecord, NodeId, LogIdRecord);

    fn to_record(&self) -> Self::Record {
        (put_vote::<R>(self.from_leader()), *self.to_node_id(), put_id::<R>(self.last_log_id().copied()))
    }

    fn from_record((vote, to, last): Self::Record) -> Option<Self> {
        Some(Self::new(get_vote::<R>(vote)?, to, get_id::<R>(last)))
    }
}

impl<R: Runtime> Wire for TransferLeaderResponse<Types<R>> {
    type Record = Result<(), TransferErrorRecord>;

    fn to_record(&self) -> Self::Record {
        self.as_ref().copied().map_err(|error| match error {
            TransferLeaderError::VoteChanged { expected, actual } => {
                TransferErrorRecord::VoteChanged(put_vote::<R>(expected), put_vote::<R>(actual))
            }
            TransferLeaderError::LogNotFlushed { expected, actual } => {
                TransferErrorRecord::LogNotFlushed(put_id::<R>(*expected), put_id::<R>(*actual))
            }
        })
    }

    fn from_record(record: Self::Record) -> Option<Self> {
        let Err(error) = record else { return Some(Ok(())) };
        Some(Err(match error {
            TransferErrorRecord::VoteChanged(expected, actual) => TransferLeaderError::VoteChanged {
                expected: get_vote::<R>(expected)?,
                actual: get_vote::<R>(actual)?,
            },
            TransferErrorRecord::LogNotFlushed(expected, actual) => TransferLeaderError::LogNotFlushed {
                expected: get_id::<R>(expected),
                actual: get_id::<R>(actual),
            },
        }))
    }
}

/// A reply, or why the peer's openraft has stopped.
impl<T: Wire> Wire for Result<T, String> {
    type Record = Result<T::Record, String>;

    fn to_record(&self) -> Self::Record {
        self.as_ref().map(T::to_record).map_err(String::clone)
    }

    fn from_record(record: Self::Record) -> Option<Self> {
        record.map(T::from_record).transpose()
    }
}

/// The body of an append call: the request, and what the leader adds to it.
pub(crate) struct AppendCall<R: Runtime> {
    /// Followers forward nothing to a leader without a quorum.
    pub(crate) has_majority: bool,
    /// The leader's clock, from which a successor continues. Zero if it has not started.
    pub(crate) now: ClusterTime,
    pub(crate) request: AppendEntriesRequest<Types<R>>,
    /// The last committed index on the leader's disk, to detect a rollback. Older versions do not send it.
    pub(crate) stored: Option<u64>,
}

impl<R: Runtime> AppendCall<R> {
    pub(crate) fn encode(&self) -> Bytes {
        let head = (self.has_majority, self.now.0.to_le_bytes(), self.request.to_record());
        match self.stored {
            Some(stored) => messages::encode(&(head, stored.to_le_bytes())),
            None => messages::encode(&head),
        }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let ((has_majority, now, request), rest) = postcard::take_from_bytes(bytes).ok()?;
        let (now, stored) =
            (ClusterTime(u64::from_le_bytes(now)), rest.try_into().ok().map(u64::from_le_bytes));
        Some(Self { has_majority, now, request: AppendEntriesRequest::from_record(request)?, stored })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::TokioRuntime as R;

    /// The other messages are in the fixtures of format 1.
    #[test]
    fn replies_to_a_leader_transfer_keep_their_bytes() {
        let (expected, actual) = (VoteOf::<R>::new_committed(3, 1), VoteOf::<R>::new(4, 2));
        let behind = TransferLeaderError::LogNotFlushed { expected: get_id::<R>(Some((3, 9))), actual: None };
        let replies: [(TransferLeaderResponse<Types<R>>, &[u8]); 3] = [
            (Ok(()), &[0]),
            (Err(TransferLeaderError::VoteChanged { expected, actual }), &[1, 0, 3, 1, 1, 1, 4, 1, 2, 0]),
            (Err(behind), &[1, 1, 1, 3, 9, 0]),
        ];
        for (reply, bytes) in replies {
            assert_eq!(reply.encode(), bytes);
            assert_eq!(Wire::decode(bytes), Some(reply));
        }
    }
}
