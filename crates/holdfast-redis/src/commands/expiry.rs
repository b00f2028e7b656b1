//! TTL commands. The log stores each TTL as a duration, measured from the commit.

use std::cmp::Ordering;

use bytes::Bytes;
use holdfast_core::ClusterVersion;
use holdfast_core::keys::{Change, Draft, Expiry, Found, Key, TimeLeft};

use super::context::{Clock, CommandContext, CommandResult, flag, integer, is};
use crate::protocol::errors::fixed;
use crate::protocol::reply::Reply;

/// How a command gives a time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    Seconds,
    Milliseconds,
    UnixSeconds,
    UnixMilliseconds,
}

impl Unit {
    pub(super) fn of_option(option: &[u8]) -> Option<Self> {
        let units = [
            ("px", Self::Milliseconds),
            ("ex", Self::Seconds),
            ("pxat", Self::UnixMilliseconds),
            ("exat", Self::UnixSeconds),
        ];
        units.into_iter().find(|(name, _)| is(option, name)).map(|(_, unit)| unit)
    }

    /// The expiry that `SET` asks for; none if that time is past.
    pub(super) fn expiry_of_set(
        self,
        call: &mut CommandContext<'_>,
        amount: &[u8],
    ) -> Result<Option<Expiry>, Reply> {
        match integer(amount)? {
            ..=0 => Err(invalid_time(call)),
            amount => Ok(self.deadline(call, amount)?.expiry()),
        }
    }

    fn deadline(self, call: &mut CommandContext<'_>, amount: i64) -> Result<Deadline, Reply> {
        let wall_clock_ms = call.environment.wall_clock_ms;
        let ms = match self {
            Self::Seconds | Self::UnixSeconds => {
                amount.checked_mul(1_000).ok_or_else(|| invalid_time(call))?
            }
            Self::Milliseconds | Self::UnixMilliseconds => amount,
        };
        if matches!(self, Self::Seconds | Self::Milliseconds) {
            ms.checked_add(wall_clock_ms).ok_or_else(|| invalid_time(call))?;
            return Ok(Deadline { span_ms: ms, unix_ms: None });
        }
        let now_ms = match call.clock {
            _ if call.supports(ClusterVersion::ABSOLUTE_EXPIRY) => {
                call.draft.earlier_clock_ms(wall_clock_ms.cast_unsigned()).cast_signed()
            }
            Clock::Wall => wall_clock_ms,
            Clock::Cluster => call.draft.now_unix_ms().cast_signed(),
        };
        let unix_ms = u64::try_from(ms).ok().filter(|_| call.supports(ClusterVersion::ABSOLUTE_EXPIRY));
        Ok(Deadline { span_ms: ms.saturating_sub(now_ms), unix_ms })
    }
}

/// When a client wants a key to expire.
#[derive(Clone, Copy)]
struct Deadline {
    /// The time from now, which is negative for the past.
    span_ms: i64,
    /// The Unix time, if the client has named one.
    unix_ms: Option<u64>,
}

impl Deadline {
    /// None if it has passed.
    fn expiry(self) -> Option<Expiry> {
        let after_ms = u64::try_from(self.span_ms).ok().filter(|ms| *ms > 0)?;
        Some(self.unix_ms.map_or(Expiry::AfterMs(after_ms), |unix_ms| Expiry::At { after_ms, unix_ms }))
    }

    /// Compares it with the deadline of a key. None if the key has none.
    fn compare(self, draft: &mut Draft, key: &Key) -> Option<Ordering> {
        let TimeLeft::Ms(left_ms) = draft.time_left(key) else { return None };
        Some(match self.unix_ms.zip(draft.named_deadline(key)) {
            Some((new, current)) => new.cmp(&current),
            None => i128::from(self.span_ms).cmp(&left_ms.into()),
        })
    }
}

fn invalid_time(call: &CommandContext<'_>) -> Reply {
    Reply::error(format!("ERR invalid expire time in '{}' command", call.name))
}

/// The options of `EXPIRE`.
#[derive(Default, PartialEq, Eq)]
struct Conditions {
    without_ttl: bool,
    with_ttl: bool,
    later: bool,
    sooner: bool,
}

impl Conditions {
    fn parse(options: &[Bytes]) -> Result<Self, Reply> {
        let mut conditions = Self::default();
        for option in options {
            *match &option.to_ascii_lowercase()[..] {
                b"nx" => &mut conditions.without_ttl,
                b"xx" => &mut conditions.with_ttl,
                b"gt" => &mut conditions.later,
                b"lt" => &mut conditions.sooner,
                _ => return Err(Reply::error([b"ERR Unsupported option ", &option[..]].concat())),
            } = true;
        }
        if conditions.without_ttl && (conditions.with_ttl || conditions.later || conditions.sooner) {
            return Err(fixed("ERR NX and XX, GT or LT options at the same time are not compatible"));
        }
        if conditions.later && conditions.sooner {
            return Err(fixed("ERR GT and LT options at the same time are not compatible"));
        }
        Ok(conditions)
    }

    fn allow(&self, order: Option<Ordering>) -> bool {
        let Some(order) = order else { return !self.with_ttl && !self.later };
        !self.without_ttl && (!self.later || order.is_gt()) && (!self.sooner || order.is_lt())
    }
}

pub(crate) fn expire(call: &mut CommandContext<'_>) -> CommandResult {
    expire_in(call, Unit::Seconds)
}

pub(crate) fn pexpire(call: &mut CommandContext<'_>) -> CommandResult {
    expire_in(call, Unit::Milliseconds)
}

pub(crate) fn expireat(call: &mut CommandContext<'_>) -> CommandResult {
    expire_in(call, Unit::UnixSeconds)
}

pub(crate) fn pexpireat(call: &mut CommandContext<'_>) -> CommandResult {
    expire_in(call, Unit::UnixMilliseconds)
}

fn expire_in(call: &mut CommandContext<'_>, unit: Unit) -> CommandResult {
    let (key, conditions) = (call.key()?, Conditions::parse(&call.parts[3..])?);
    let deadline = unit.deadline(call, integer(&call.parts[2])?)?;
    // Reading the time left costs a round to the leader, which a plain renewal does not need.
    let is_allowed = matches!(call.draft.peek(&key), Found::Value(_))
        && (conditions == Conditions::default() || conditions.allow(deadline.compare(call.draft, &key)));
    if is_allowed {
        call.write(&key, deadline.expiry().map_or(Change::Delete, Change::Expire))?;
    }
    Ok(flag(is_allowed))
}

pub(crate) fn persist(call: &mut CommandContext<'_>) -> CommandResult {
    let key = call.key()?;
    let has_ttl =
        matches!(call.draft.peek(&key), Found::Value(_)) && call.draft.time_left(&key) != TimeLeft::Forever;
    if has_ttl {
        call.write(&key, Change::Expire(Expiry::Never))?;
    }
    Ok(flag(has_ttl))
}

pub(crate) fn ttl(call: &mut CommandContext<'_>) -> CommandResult {
    Ok(time_reply(call.draft.time_left(&call.key()?), to_seconds))
}

pub(crate) fn pttl(call: &mut CommandContext<'_>) -> CommandResult {
    Ok(time_reply(call.draft.time_left(&call.key()?), |ms| ms))
}

pub(crate) fn expiretime(call: &mut CommandContext<'_>) -> CommandResult {
    expires_at(call, to_seconds)
}

pub(crate) fn pexpiretime(call: &mut CommandContext<'_>) -> CommandResult {
    expires_at(call, |ms| ms)
}

fn expires_at(call: &mut CommandContext<'_>, in_unit: fn(u64) -> u64) -> CommandResult {
    let key = call.key()?;
    let left = call.draft.time_left(&key);
    let named = call.draft.named_deadline(&key);
    Ok(time_reply(left, |left_ms| {
        in_unit(named.unwrap_or_else(|| call.draft.now_unix_ms().saturating_add(left_ms)))
    }))
}

fn to_seconds(ms: u64) -> u64 {
    ms.saturating_add(500) / 1_000
}

fn time_reply(left: TimeLeft, from_ms: impl FnOnce(u64) -> u64) -> Reply {
    Reply::Integer(match left {
        TimeLeft::Absent => -2,
        TimeLeft::Forever => -1,
        TimeLeft::Ms(ms) => i64::try_from(from_ms(ms)).unwrap_or(i64::MAX),
    })
}
