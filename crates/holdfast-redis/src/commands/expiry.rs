//! TTLs. Each one reaches the log as a span, which counts from the commit.

use bytes::Bytes;
use holdfast_core::keys::{Change, Expiry, Found, TimeLeft};

use super::context::{Answer, Clock, CommandContext, flag, integer, is};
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
            amount => Ok(expiry_after(self.span_ms(call, amount)?)),
        }
    }

    /// The time from now, which is negative for the past. Only an absolute time in a script reads cluster time.
    fn span_ms(self, call: &mut CommandContext<'_>, amount: i64) -> Result<i64, Reply> {
        let wall_clock_ms = call.environment.wall_clock_ms;
        let ms = match self {
            Self::Seconds | Self::UnixSeconds => {
                amount.checked_mul(1_000).ok_or_else(|| invalid_time(call))?
            }
            Self::Milliseconds | Self::UnixMilliseconds => amount,
        };
        match (self, call.clock) {
            (Self::Seconds | Self::Milliseconds, _) => {
                ms.checked_add(wall_clock_ms).map(|_| ms).ok_or_else(|| invalid_time(call))
            }
            (_, Clock::Wall) => Ok(ms.saturating_sub(wall_clock_ms)),
            (_, Clock::Cluster) => Ok(ms.saturating_sub_unsigned(call.draft.now_unix_ms())),
        }
    }
}

fn expiry_after(span_ms: i64) -> Option<Expiry> {
    (span_ms > 0).then(|| Expiry::AfterMs(span_ms.unsigned_abs()))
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

    fn allow(&self, left: TimeLeft, span_ms: i64) -> bool {
        let TimeLeft::Ms(left_ms) = left else { return !self.with_ttl && !self.later };
        let order = i128::from(span_ms).cmp(&left_ms.into());
        !self.without_ttl && (!self.later || order.is_gt()) && (!self.sooner || order.is_lt())
    }
}

pub(crate) fn expire(call: &mut CommandContext<'_>) -> Answer {
    expire_in(call, Unit::Seconds)
}

pub(crate) fn pexpire(call: &mut CommandContext<'_>) -> Answer {
    expire_in(call, Unit::Milliseconds)
}

pub(crate) fn expireat(call: &mut CommandContext<'_>) -> Answer {
    expire_in(call, Unit::UnixSeconds)
}

pub(crate) fn pexpireat(call: &mut CommandContext<'_>) -> Answer {
    expire_in(call, Unit::UnixMilliseconds)
}

fn expire_in(call: &mut CommandContext<'_>, unit: Unit) -> Answer {
    let (key, conditions) = (call.key()?, Conditions::parse(&call.parts[3..])?);
    let span_ms = unit.span_ms(call, integer(&call.parts[2])?)?;
    // Reading the time left costs a round to the leader, which a plain renewal does not need.
    let is_allowed = matches!(call.draft.peek(&key), Found::Value(_))
        && (conditions == Conditions::default() || conditions.allow(call.draft.time_left(&key), span_ms));
    if is_allowed {
        call.write(&key, expiry_after(span_ms).map_or(Change::Delete, Change::Expire))?;
    }
    Ok(flag(is_allowed))
}

pub(crate) fn persist(call: &mut CommandContext<'_>) -> Answer {
    let key = call.key()?;
    let has_ttl =
        matches!(call.draft.peek(&key), Found::Value(_)) && call.draft.time_left(&key) != TimeLeft::Forever;
    if has_ttl {
        call.write(&key, Change::Expire(Expiry::Never))?;
    }
    Ok(flag(has_ttl))
}

pub(crate) fn ttl(call: &mut CommandContext<'_>) -> Answer {
    time_left(call, |ms| ms.saturating_add(500) / 1_000)
}

pub(crate) fn pttl(call: &mut CommandContext<'_>) -> Answer {
    time_left(call, |ms| ms)
}

fn time_left(call: &mut CommandContext<'_>, from_ms: fn(u64) -> u64) -> Answer {
    Ok(Reply::Integer(match call.draft.time_left(&call.key()?) {
        TimeLeft::Absent => -2,
        TimeLeft::Forever => -1,
        TimeLeft::Ms(ms) => i64::try_from(from_ms(ms)).unwrap_or(i64::MAX),
    }))
}
