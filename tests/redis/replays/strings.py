"""The locks that are one string."""

import uuid

from locks import Lock

from . import handshakes

DELETE_IF_EQUAL = "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end return redis.call('del', KEYS[1])"
EXTEND_IF_EQUAL = """
if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('pexpire', KEYS[1], ARGV[2])"""


class Replay(Lock):
    def __init__(self, addresses, name, ttl_s, *, connect):
        super().__init__()
        self.address, self.connect = addresses[0], connect
        self.redis = self.enter_context(connect(self.address))
        self.key, self.ttl_ms, self.token = name, ttl_s * 1000, str(uuid.uuid4())


class SetAndScripts(Replay):
    """The usual lock: Jedis by hand, ShedLock with `safeUpdate`, and DistributedLock's mutex."""

    def take(self):
        return self.redis.call("SET", self.key, self.token, "NX", "PX", self.ttl_ms) == "OK"

    def extend(self):
        return self.redis.eval(EXTEND_IF_EQUAL, [self.key], self.token, self.ttl_ms) == 1

    def release(self):
        assert self.redis.eval(DELETE_IF_EQUAL, [self.key], self.token) in (0, 1)


class ShedLock(SetAndScripts):
    def extend(self):
        return self.redis.call("SET", self.key, self.token, "XX", "PX", self.ttl_ms) == "OK"

    def release(self):
        assert self.redis.call("DEL", self.key) in (0, 1)


class Redsync(Replay):
    RELEASE = """
    local found = redis.call("GET", KEYS[1])
    if found == false then return -1 end
    return found == ARGV[1] and redis.call("DEL", KEYS[1]) or 0"""

    def take(self):
        is_taken = self.redis.call("set", self.key, self.token, "px", self.ttl_ms, "nx") == "OK"
        if not is_taken:
            self.release()
        return is_taken

    def extend(self):
        return self.redis.eval_by_hash(EXTEND_IF_EQUAL, [self.key], self.token, self.ttl_ms) == 1

    def release(self):
        assert self.redis.eval_by_hash(self.RELEASE, [self.key], self.token) in (-1, 0, 1)


class NodeRedlock(Replay):
    """Its scripts take a list of resources: all or none."""

    SET_ALL = """
    for _, resource in ipairs(KEYS) do redis.call("set", resource, ARGV[1], "PX", ARGV[2]) end
    return #KEYS"""
    TAKE = 'for _, resource in ipairs(KEYS) do if redis.call("exists", resource) > 0 then return 0 end end' + SET_ALL
    EXTEND = 'for n = 1, #KEYS do if redis.call("get", KEYS[n]) ~= ARGV[1] then return 0 end end' + SET_ALL
    RELEASE = """
    local released = 0
    for n = 1, #KEYS do
      if redis.call("get", KEYS[n]) == ARGV[1] then released = released + redis.pcall("del", KEYS[n]) end
    end
    return released"""

    def __init__(self, *arguments, connect, others=()):
        super().__init__(*arguments, connect=connect)
        self.keys = [self.key, *others]

    def run(self, script):
        return self.redis.eval_by_hash(script, self.keys, self.token, self.ttl_ms) == len(self.keys)

    def take(self):
        return self.run(self.TAKE)

    def extend(self):
        return self.run(self.EXTEND)

    def release(self):
        self.run(self.RELEASE)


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


class SpringIntegration(StackExchange):
    """`RedisLockRegistry`. It extends and releases with the same commands as StackExchange.Redis."""

    TAKE_OR_KEEP = """
    local holder = redis.call('GET', KEYS[1])
    if not holder then return redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2]).ok == 'OK' end
    return holder == ARGV[1] and redis.call('PEXPIRE', KEYS[1], ARGV[2]) == 1"""

    def take(self):
        reply = self.redis.eval_by_hash(self.TAKE_OR_KEEP, [self.key], self.token, self.ttl_ms)
        assert reply in (1, None)
        return reply == 1


class SpringIntegrationWithMessages(SpringIntegration):
    """`PUB_SUB_LOCK`: a waiter tries again only when a release is published."""

    RELEASE = """
    if redis.call('GET', KEYS[1]) ~= ARGV[1] then return false end
    redis.call('UNLINK', KEYS[1])
    redis.call('PUBLISH', ARGV[2], KEYS[1])
    return true"""

    def wait(self):
        pattern = f"{self.key}-channel:*"
        with handshakes.lettuce(self.address) as subscriber:
            assert subscriber.call("PSUBSCRIBE", pattern) == ["psubscribe", pattern, 1]
            while not self.take():
                assert subscriber.read() == ["pmessage", pattern, f"{self.key}-channel:a", self.key]
        return True

    def release(self):
        assert self.redis.eval_by_hash(self.RELEASE, [self.key], self.token, f"{self.key}-channel:a") in (1, None)
