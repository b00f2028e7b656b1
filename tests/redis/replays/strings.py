"""Replays of locks that are stored in a single string key."""

import uuid

from locks import Lock

DELETE_IF_EQUAL = "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end return redis.call('del', KEYS[1])"
EXTEND_IF_EQUAL = """
if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('pexpire', KEYS[1], ARGV[2])"""


class Replay(Lock):
    def __init__(self, settings, *, connect):
        super().__init__()
        self.redis = self.enter_context(connect(settings.addresses[0]))
        self.key, self.ttl_ms, self.token = settings.name, settings.ttl_s * 1000, str(uuid.uuid4())


class SetAndScripts(Replay):
    """The usual lock: ShedLock's Jedis provider with `safeUpdate`, and DistributedLock's mutex."""

    def take(self):
        return self.redis.call("SET", self.key, self.token, "NX", "PX", self.ttl_ms) == "OK"

    def extend(self):
        return self.redis.eval(EXTEND_IF_EQUAL, [self.key], self.token, self.ttl_ms) == 1

    def release(self):
        assert self.redis.eval(DELETE_IF_EQUAL, [self.key], self.token) in (0, 1)


class StackExchange(Replay):
    """`LockTake`, `LockExtend` and `LockRelease` with a server that announces version 8.4."""

    def take(self):
        return self.redis.call("SET", self.key, self.token, "EX", self.ttl_ms // 1000, "NX") == "OK"

    def extend(self):
        return self.redis.call("SET", self.key, self.token, "PX", self.ttl_ms, "IFEQ", self.token) == "OK"

    def release(self):
        assert self.redis.call("DELEX", self.key, "IFEQ", self.token) in (0, 1)


class StackExchangeWithWatch(StackExchange):
    """The same calls in versions that know no IFEQ."""

    def if_owned(self, *command):
        if self.redis.pipeline(("WATCH", self.key), ("GET", self.key)) != ["OK", self.token]:
            assert self.redis.call("UNWATCH") == "OK"
            return False
        return self.redis.pipeline(("MULTI",), command, ("EXEC",)) == ["OK", "QUEUED", [1]]

    def extend(self):
        return self.if_owned("EXPIRE", self.key, self.ttl_ms // 1000)

    def release(self):
        self.if_owned("DEL", self.key)
