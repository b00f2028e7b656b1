//! The commands of the Redis port. A command is included only if a lock or a client's handshake needs it.

use bytes::Bytes;

use crate::commands::context::{CommandContext, CommandResult};
use crate::commands::{expiry, hashes, keys, lists, server, sets, sorted_sets, strings};
use crate::environment::Environment;
use crate::protocol::errors;
use crate::protocol::numbers::parse_integer;
use crate::protocol::reply::Reply;

/// A row of the table.
#[derive(Debug)]
pub struct Command {
    /// In lower case.
    pub name: &'static str,
    /// Who runs it.
    pub kind: Kind,
    /// The number of parts, including the name. A negative value is a minimum, as in Redis.
    arity: i8,
    keys: Keys,
    only_ends_or_extends: bool,
    pub(crate) handler: Handler,
}

/// Who runs a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// [`crate::execute`] runs it, and it has no effect.
    Read,
    /// [`crate::execute`] runs it, and it may have effects.
    Write,
    /// The script engine runs it: see [`crate::Eval`].
    Script,
    /// The connection runs it. A script cannot.
    Connection,
}

/// Which arguments are keys.
#[derive(Clone, Copy, Debug)]
enum Keys {
    None,
    First,
    All,
    EverySecond,
    AllButLast,
    /// The second argument says how many follow it.
    Counted,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Handler {
    OnDraft(OnDraft),
    Stateless(Stateless),
    /// This crate does not run it.
    Caller,
}

type OnDraft = fn(&mut CommandContext<'_>) -> CommandResult;
type Stateless = fn(&[Bytes], &mut Environment) -> CommandResult;

/// The most frequent commands come first.
static COMMANDS: &[Command] = &[
    write("set", -3, Keys::First, strings::set),
    script("evalsha"),
    script("eval"),
    read("get", 2, Keys::First, strings::get),
    end_or_extend("del", -2, Keys::All, keys::del),
    end_or_extend("delex", -2, Keys::First, strings::delex),
    end_or_extend("unlink", -2, Keys::All, keys::del),
    read("exists", -2, Keys::All, keys::exists),
    read("type", 2, Keys::First, keys::type_of),
    read("scan", -2, Keys::None, keys::scan),
    read("keys", 2, Keys::None, keys::keys),
    read("dbsize", 1, Keys::None, keys::dbsize),
    write("rename", 3, Keys::All, keys::rename),
    read("holdfast.fence", 2, Keys::First, keys::fence),
    // TTLs.
    end_or_extend("pexpire", -3, Keys::First, expiry::pexpire),
    end_or_extend("expire", -3, Keys::First, expiry::expire),
    end_or_extend("pexpireat", -3, Keys::First, expiry::pexpireat),
    end_or_extend("expireat", -3, Keys::First, expiry::expireat),
    end_or_extend("persist", 2, Keys::First, expiry::persist),
    read("pttl", 2, Keys::First, expiry::pttl),
    read("ttl", 2, Keys::First, expiry::ttl),
    read("pexpiretime", 2, Keys::First, expiry::pexpiretime),
    read("expiretime", 2, Keys::First, expiry::expiretime),
    // Strings and counters.
    write("setnx", 3, Keys::First, strings::setnx),
    write("setex", 4, Keys::First, strings::setex),
    write("psetex", 4, Keys::First, strings::psetex),
    write("getset", 3, Keys::First, strings::getset),
    end_or_extend("getdel", 2, Keys::First, strings::getdel),
    read("strlen", 2, Keys::First, strings::strlen),
    read("getrange", 4, Keys::First, strings::getrange),
    read("mget", -2, Keys::All, strings::mget),
    write("mset", -3, Keys::EverySecond, strings::mset),
    write("msetnx", -3, Keys::EverySecond, strings::msetnx),
    write("incr", 2, Keys::First, strings::incr),
    write("incrby", 3, Keys::First, strings::incrby),
    write("decr", 2, Keys::First, strings::decr),
    write("decrby", 3, Keys::First, strings::decrby),
    // Hashes.
    write("hset", -4, Keys::First, hashes::hset),
    write("hsetnx", 4, Keys::First, hashes::hsetnx),
    write("hincrby", 4, Keys::First, hashes::hincrby),
    end_or_extend("hdel", -3, Keys::First, hashes::hdel),
    read("hget", 3, Keys::First, hashes::hget),
    read("hexists", 3, Keys::First, hashes::hexists),
    read("hlen", 2, Keys::First, hashes::hlen),
    read("hkeys", 2, Keys::First, hashes::hkeys),
    read("hgetall", 2, Keys::First, hashes::hgetall),
    // Sorted sets.
    write("zadd", -4, Keys::First, sorted_sets::zadd),
    write("zincrby", 4, Keys::First, sorted_sets::zincrby),
    end_or_extend("zrem", -3, Keys::First, sorted_sets::zrem),
    end_or_extend("zremrangebyscore", 4, Keys::First, sorted_sets::zremrangebyscore),
    read("zscore", 3, Keys::First, sorted_sets::zscore),
    read("zrank", -3, Keys::First, sorted_sets::zrank),
    read("zcard", 2, Keys::First, sorted_sets::zcard),
    read("zcount", 4, Keys::First, sorted_sets::zcount),
    read("zrange", -4, Keys::First, sorted_sets::zrange),
    read("zrevrange", -4, Keys::First, sorted_sets::zrevrange),
    read("zrangebyscore", -4, Keys::First, sorted_sets::zrangebyscore),
    // Lists.
    write("lpush", -3, Keys::First, lists::lpush),
    write("rpush", -3, Keys::First, lists::rpush),
    write("lpop", -2, Keys::First, lists::lpop),
    write("blpop", -3, Keys::AllButLast, lists::blpop),
    write("rpop", -2, Keys::First, lists::rpop),
    write("brpop", -3, Keys::AllButLast, lists::brpop),
    write("rpoplpush", 3, Keys::All, lists::rpoplpush),
    write("brpoplpush", 4, Keys::AllButLast, lists::brpoplpush),
    write("lrem", 4, Keys::First, lists::lrem),
    write("ltrim", 4, Keys::First, lists::ltrim),
    read("lindex", 3, Keys::First, lists::lindex),
    read("llen", 2, Keys::First, lists::llen),
    read("lrange", 4, Keys::First, lists::lrange),
    // Sets.
    write("sadd", -3, Keys::First, sets::sadd),
    end_or_extend("srem", -3, Keys::First, sets::srem),
    read("sismember", 3, Keys::First, sets::sismember),
    read("scard", 2, Keys::First, sets::scard),
    read("smembers", 2, Keys::First, sets::smembers),
    // Commands without a key.
    write("publish", 3, Keys::None, server::publish),
    write("flushdb", -1, Keys::None, server::flushdb),
    write("flushall", -1, Keys::None, server::flushall),
    read("time", 1, Keys::None, server::time),
    stateless("ping", -1, server::ping),
    stateless("echo", 2, server::echo),
    stateless("select", 2, server::select),
    // Scripts and transactions.
    script("evalsha_ro"),
    script("eval_ro"),
    connection("script", -2),
    connection("function", -2),
    connection("multi", 1),
    connection("exec", 1),
    connection("discard", 1),
    Command { keys: Keys::All, ..connection("watch", -2) },
    connection("unwatch", 1),
    // Subscriptions.
    connection("subscribe", -2),
    connection("unsubscribe", -1),
    connection("psubscribe", -2),
    connection("punsubscribe", -1),
    connection("pubsub", -2),
    // Handshakes.
    connection("hello", -1),
    connection("auth", -2),
    connection("quit", -1),
    connection("reset", 1),
    connection("client", -2),
    connection("info", -1),
    connection("role", 1),
    connection("config", -2),
    connection("command", -1),
    connection("cluster", -2),
    connection("sentinel", -2),
    connection("wait", 3),
    connection("waitaof", 4),
];

/// A placeholder for an unsupported command that is forwarded to the upstream Redis.
pub static UNKNOWN_COMMAND: Command = Command { kind: Kind::Write, ..connection("unknown", -1) };

/// Finds a command by its name, ignoring case, and checks the number of its parts.
pub fn lookup(parts: &[Bytes]) -> Result<&'static Command, Reply> {
    let Some((name, arguments)) = parts.split_first() else { return Err(errors::unknown_command(b"", &[])) };
    let command = find(name).ok_or_else(|| errors::unknown_command(name, arguments))?;
    if command.takes(parts.len()) { Ok(command) } else { Err(errors::wrong_arity(command.name)) }
}

/// Finds a command by its name, ignoring case.
pub fn find(name: &[u8]) -> Option<&'static Command> {
    COMMANDS.iter().find(|command| name.eq_ignore_ascii_case(command.name.as_bytes()))
}

impl Command {
    /// The keys among the parts of this command. Of a script these are the declared ones.
    pub fn keys<'a>(&self, parts: &'a [Bytes]) -> impl Iterator<Item = &'a Bytes> + use<'a> {
        let (first, count, step) = match self.keys {
            Keys::None => (1, 0, 1),
            Keys::First => (1, 1, 1),
            Keys::All => (1, parts.len(), 1),
            Keys::EverySecond => (1, parts.len(), 2),
            Keys::AllButLast => (1, parts.len().saturating_sub(2), 1),
            Keys::Counted => {
                let count = parts.get(2).and_then(|count| usize::try_from(parse_integer(count)?).ok());
                (3, count.unwrap_or(0), 1)
            }
        };
        parts.iter().skip(first).take(count).step_by(step)
    }

    /// Whether it needs a draft. The others go to [`crate::execute_stateless`].
    pub fn needs_state(&self) -> bool {
        !matches!(self.handler, Handler::Stateless(_))
    }

    /// Whether it can only release or renew what exists, and never take anything.
    pub fn only_ends_or_extends(&self) -> bool {
        self.only_ends_or_extends
    }

    pub(crate) fn takes(&self, part_count: usize) -> bool {
        let least = usize::from(self.arity.unsigned_abs());
        part_count == least || (self.arity < 0 && part_count > least)
    }
}

const fn connection(name: &'static str, arity: i8) -> Command {
    let (kind, handler) = (Kind::Connection, Handler::Caller);
    Command { name, kind, arity, keys: Keys::None, only_ends_or_extends: false, handler }
}

const fn script(name: &'static str) -> Command {
    Command { kind: Kind::Script, keys: Keys::Counted, ..connection(name, -3) }
}

const fn stateless(name: &'static str, arity: i8, handler: Stateless) -> Command {
    Command { kind: Kind::Read, handler: Handler::Stateless(handler), ..connection(name, arity) }
}

const fn read(name: &'static str, arity: i8, keys: Keys, handler: OnDraft) -> Command {
    Command { kind: Kind::Read, keys, handler: Handler::OnDraft(handler), ..connection(name, arity) }
}

const fn write(name: &'static str, arity: i8, keys: Keys, handler: OnDraft) -> Command {
    Command { kind: Kind::Write, ..read(name, arity, keys, handler) }
}

const fn end_or_extend(name: &'static str, arity: i8, keys: Keys, handler: OnDraft) -> Command {
    Command { only_ends_or_extends: true, ..write(name, arity, keys, handler) }
}
