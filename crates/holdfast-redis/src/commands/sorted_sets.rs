//! Sorted sets.

use std::ops::Bound::{Excluded, Included};
use std::ops::{Bound, Range, RangeBounds};

use bytes::Bytes;
use holdfast_core::keys::{Blob, Change, ELEMENTS_MAX, Found, Score, SortedSet, Value};
use triomphe::Arc;

use super::context::{CommandContext, CommandResult, bulk, index_range, integer, is};
use crate::protocol::errors::{self, fixed};
use crate::protocol::numbers::parse_double;
use crate::protocol::reply::Reply;

fn sorted_set(found: Found) -> Result<Arc<SortedSet>, Reply> {
    match found {
        Found::Absent | Found::Locked => Ok(Arc::default()),
        Found::Value(Value::SortedSet(set)) => Ok(set),
        Found::Value(_) => Err(errors::WRONG_TYPE),
    }
}

fn read_sorted_set(call: &mut CommandContext<'_>) -> Result<Arc<SortedSet>, Reply> {
    sorted_set(call.draft.get(&call.key()?))
}

#[derive(Default)]
struct AddOptions {
    if_absent: bool,
    if_present: bool,
    if_greater: bool,
    if_less: bool,
    counts_changes: bool,
    increments: bool,
}

impl AddOptions {
    /// Reads the options, and returns the scores and members after them.
    fn parse<'a>(&mut self, mut arguments: &'a [Bytes]) -> Result<Vec<(f64, &'a Bytes)>, Reply> {
        while let Some((option, rest)) = arguments.split_first() {
            *match &option.to_ascii_lowercase()[..] {
                b"nx" => &mut self.if_absent,
                b"xx" => &mut self.if_present,
                b"gt" => &mut self.if_greater,
                b"lt" => &mut self.if_less,
                b"ch" => &mut self.counts_changes,
                b"incr" => &mut self.increments,
                _ => break,
            } = true;
            arguments = rest;
        }
        let (pairs @ [_, ..], []) = arguments.as_chunks::<2>() else { return Err(errors::SYNTAX) };
        if self.if_absent && self.if_present {
            return Err(fixed("ERR XX and NX options at the same time are not compatible"));
        }
        if u8::from(self.if_absent) + u8::from(self.if_greater) + u8::from(self.if_less) > 1 {
            return Err(fixed("ERR GT, LT, and/or NX options at the same time are not compatible"));
        }
        if self.increments && pairs.len() > 1 {
            return Err(fixed("ERR INCR option supports a single increment-element pair"));
        }
        let scored = pairs.iter().map(|[score, member]| Some((parse_double(score)?, member)));
        scored.collect::<Option<_>>().ok_or(fixed("ERR value is not a valid float"))
    }

    /// The new score of a member; none if the options leave it alone.
    fn new_score(&self, former: Option<Score>, given: f64) -> Result<Option<Score>, Reply> {
        if (self.if_absent && former.is_some()) || (self.if_present && former.is_none()) {
            return Ok(None);
        }
        let base = former.filter(|_| self.increments).map_or(0.0, Score::get);
        let score = Score::new(base + given).ok_or(fixed("ERR resulting score is not a number (NaN)"))?;
        let is_refused = |former| (self.if_greater && score <= former) || (self.if_less && score >= former);
        Ok((!former.is_some_and(is_refused)).then_some(score))
    }
}

pub(crate) fn zadd(call: &mut CommandContext<'_>) -> CommandResult {
    add(call, AddOptions::default())
}

pub(crate) fn zincrby(call: &mut CommandContext<'_>) -> CommandResult {
    add(call, AddOptions { increments: true, ..AddOptions::default() })
}

fn add(call: &mut CommandContext<'_>, mut options: AddOptions) -> CommandResult {
    let (key, mut count, mut last_score) = (call.key()?, 0, None);
    for (given, member) in options.parse(&call.parts[2..])? {
        let found = if options.if_absent { call.draft.get(&key) } else { call.draft.peek(&key) };
        let former = sorted_set(found)?.score(member);
        last_score = options.new_score(former, given)?;
        if let Some(score) = last_score.filter(|score| Some(*score) != former) {
            call.write(&key, Change::SortedSetAdd(Blob::new(member), score))?;
            count += i64::from(former.is_none() || options.counts_changes);
        }
    }
    Ok(if options.increments { score_or_null(last_score) } else { Reply::Integer(count) })
}

fn score_or_null(score: Option<Score>) -> Reply {
    score.map_or(Reply::Null, |score| Reply::Double(score.get()))
}

pub(crate) fn zrem(call: &mut CommandContext<'_>) -> CommandResult {
    let (key, mut removed) = (call.key()?, 0);
    for member in &call.parts[2..] {
        if sorted_set(call.draft.peek(&key))?.score(member).is_some() {
            call.write(&key, Change::SortedSetRemove(Blob::new(member)))?;
            removed += 1;
        }
    }
    Ok(Reply::Integer(removed))
}

pub(crate) fn zremrangebyscore(call: &mut CommandContext<'_>) -> CommandResult {
    let (key, range) = (call.key()?, ScoreRange::parse(&call.parts[2], &call.parts[3])?);
    let set = sorted_set(call.draft.peek(&key))?;
    let Range { start, end } = range.ranks(&set);
    if start < end {
        call.write(&key, Change::SortedSetRemoveRange { start: start as u32, end: end as u32 })?;
    }
    Ok(Reply::count(end - start))
}

pub(crate) fn zscore(call: &mut CommandContext<'_>) -> CommandResult {
    Ok(score_or_null(read_sorted_set(call)?.score(&call.parts[2])))
}

pub(crate) fn zrank(call: &mut CommandContext<'_>) -> CommandResult {
    let with_score = match &call.parts[3..] {
        [] => false,
        [option] if is(option, "withscore") => true,
        [_] => return Err(errors::SYNTAX),
        _ => return Err(errors::wrong_arity(call.name)),
    };
    let (set, member) = (read_sorted_set(call)?, &call.parts[2][..]);
    let Some(score) = set.score(member) else {
        return Ok(if with_score { Reply::NullArray } else { Reply::Null });
    };
    let rank = Reply::count(set.rank(|other_score, other| (other_score, other) < (score, member)));
    Ok(if with_score { Reply::Array(vec![rank, Reply::Double(score.get())]) } else { rank })
}

pub(crate) fn zcard(call: &mut CommandContext<'_>) -> CommandResult {
    match call.draft.get(&call.key()?) {
        // Report a full set, so that semaphore libraries see no free permits.
        Found::Locked => Ok(Reply::count(ELEMENTS_MAX)),
        found => Ok(Reply::count(sorted_set(found)?.len())),
    }
}

pub(crate) fn zcount(call: &mut CommandContext<'_>) -> CommandResult {
    let range = ScoreRange::parse(&call.parts[2], &call.parts[3])?;
    Ok(Reply::count(range.ranks(&*read_sorted_set(call)?).len()))
}

/// Scores between two bounds, such as `(1` and `+inf`.
#[derive(Clone, Copy)]
struct ScoreRange {
    min: Score,
    excludes_min: bool,
    max: Bound<Score>,
}

impl ScoreRange {
    fn parse(min: &[u8], max: &[u8]) -> Result<Self, Reply> {
        let bound = |text: &[u8]| {
            let number = str::from_utf8(text.strip_prefix(b"(").unwrap_or(text)).ok()?;
            let number = if number.is_empty() { 0.0 } else { number.trim_start().parse().ok()? };
            Some((Score::new(number)?, text.starts_with(b"(")))
        };
        let bounds = bound(min).zip(bound(max)).ok_or(fixed("ERR min or max is not a float"))?;
        let ((min, excludes_min), (max, excludes_max)) = bounds;
        Ok(Self { min, excludes_min, max: if excludes_max { Excluded(max) } else { Included(max) } })
    }

    /// Whether the range begins above `score`.
    fn is_above(self, score: Score) -> bool {
        score < self.min || (self.excludes_min && score == self.min)
    }

    fn ranks(self, set: &SortedSet) -> Range<usize> {
        let start = set.rank(|score, _| self.is_above(score));
        let end = set.rank(|score, _| (Bound::Unbounded, self.max).contains(&score));
        start..end.max(start)
    }
}

#[derive(Default)]
struct RangeOptions {
    by_score: bool,
    is_reversed: bool,
    with_scores: bool,
    /// An offset, and a count that is negative for all.
    limit: Option<(i64, i64)>,
}

pub(crate) fn zrange(call: &mut CommandContext<'_>) -> CommandResult {
    range(call, RangeOptions::default())
}

pub(crate) fn zrevrange(call: &mut CommandContext<'_>) -> CommandResult {
    range(call, RangeOptions { is_reversed: true, ..RangeOptions::default() })
}

pub(crate) fn zrangebyscore(call: &mut CommandContext<'_>) -> CommandResult {
    range(call, RangeOptions { by_score: true, ..RangeOptions::default() })
}

impl RangeOptions {
    fn parse(mut self, mut arguments: &[Bytes]) -> Result<Self, Reply> {
        // Only `ZRANGE` leaves the kind of range to its options.
        let is_open = !self.by_score && !self.is_reversed;
        while let [option, rest @ ..] = arguments {
            arguments = rest;
            match rest {
                _ if is(option, "withscores") => self.with_scores = true,
                _ if is(option, "rev") && is_open && !self.is_reversed => self.is_reversed = true,
                _ if is(option, "byscore") && is_open && !self.by_score => self.by_score = true,
                [offset, count, rest @ ..] if is(option, "limit") => {
                    self.limit = Some((integer(offset)?, integer(count)?));
                    arguments = rest;
                }
                _ => return Err(errors::SYNTAX),
            }
        }
        if !self.by_score && self.limit.is_some_and(|(_, count)| count != -1) {
            return Err(fixed(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            ));
        }
        Ok(self)
    }

    /// Answers with `count` of the members at these ranks, after the first `skip` in its direction.
    fn reply(
        &self,
        call: &mut CommandContext<'_>,
        set: &SortedSet,
        ranks: Range<usize>,
        skip: usize,
        count: usize,
    ) -> CommandResult {
        let skip = skip.min(ranks.len());
        let count = count.min(ranks.len() - skip);
        call.spend_on_elements(count)?;
        let members: Vec<_> = if self.is_reversed {
            set.range(ranks.end - skip - count..ranks.end - skip).rev().collect()
        } else {
            set.range(ranks.start + skip..ranks.start + skip + count).collect()
        };
        if !self.with_scores {
            return Ok(Reply::Array(members.into_iter().map(|(_, name)| bulk(name)).collect()));
        }
        Ok(Reply::Pairs(
            members.into_iter().map(|(score, name)| (bulk(name), Reply::Double(score.get()))).collect(),
        ))
    }
}

fn range(call: &mut CommandContext<'_>, options: RangeOptions) -> CommandResult {
    let from = &call.parts[2];
    let to = &call.parts[3];
    let options = options.parse(&call.parts[4..])?;
    if !options.by_score {
        let first = integer(from)?;
        let last = integer(to)?;
        let set = read_sorted_set(call)?;
        let indexes = index_range(first, last, set.len());
        return options.reply(call, &set, 0..set.len(), indexes.start, indexes.len());
    }
    let range = if options.is_reversed { ScoreRange::parse(to, from) } else { ScoreRange::parse(from, to) }?;
    // A negative offset skips all members, and a negative count takes all.
    let all_if_negative = |number: i64| usize::try_from(number).unwrap_or(ELEMENTS_MAX);
    let (offset, count) = options.limit.unwrap_or((0, -1));
    let set = read_sorted_set(call)?;
    options.reply(call, &set, range.ranks(&set), all_if_negative(offset), all_if_negative(count))
}
