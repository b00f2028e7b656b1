"""The semaphore and the reader-writer lock of DistributedLock.Redis."""

from .strings import Replay, SetAndScripts

KEEP_AT_LEAST = """
local function keep_at_least(key, ms)
  if redis.call('pttl', key) < tonumber(ms) then redis.call('pexpire', key, ms) end
end
"""


class Semaphore(Replay):
    """A sorted set of holders. Each score is a permit's expiry time on the server's clock."""

    START = f"""{KEEP_AT_LEAST}
    redis.replicate_commands()
    local seconds, micros = unpack(redis.call('time'))
    local now = tonumber(seconds) * 1000.0 + tonumber(micros) / 1000.0
    """
    TAKE = f"""{START}
    redis.call('zremrangebyscore', KEYS[1], '-inf', now)
    if redis.call('zcard', KEYS[1]) >= tonumber(ARGV[3]) then return 0 end
    redis.call('zadd', KEYS[1], now + ARGV[2], ARGV[1])
    keep_at_least(KEYS[1], ARGV[2])
    return 1"""
    EXTEND = f"""{START}
    local changed = redis.call('zadd', KEYS[1], 'XX', 'CH', now + ARGV[2], ARGV[1])
    keep_at_least(KEYS[1], ARGV[2])
    return changed"""
    permits = 1

    def take(self):
        return self.redis.eval(self.TAKE, [self.key], self.token, self.ttl_ms, self.permits) == 1

    def extend(self):
        # An unchanged score counts as a failure, so the new expiry time must differ from the old one.
        self.ttl_ms += 1
        return self.redis.eval(self.EXTEND, [self.key], self.token, self.ttl_ms) == 1

    def release(self):
        assert self.redis.call("ZREM", self.key, self.token) in (0, 1)


class Reader(Replay):
    """Readers are stored in a set, and the writer in a separate string key."""

    TAKE = f"""{KEEP_AT_LEAST}
    if redis.call('exists', KEYS[1]) > 0 then return 0 end
    redis.call('sadd', KEYS[2], ARGV[1])
    keep_at_least(KEYS[2], ARGV[2])
    return 1"""
    EXTEND = f"""{KEEP_AT_LEAST}
    local is_reader = redis.call('sismember', KEYS[2], ARGV[1])
    if is_reader == 1 then keep_at_least(KEYS[2], ARGV[2]) end
    return is_reader"""

    def run(self, script):
        return self.redis.eval(script, [self.key, f"{self.key}.readers"], self.token, self.ttl_ms)

    def take(self):
        return self.run(self.TAKE) == 1

    def extend(self):
        return self.run(self.EXTEND) == 1

    def release(self):
        assert self.run("redis.call('srem', KEYS[2], ARGV[1])") is None


class Writer(SetAndScripts):
    TAKE = """
    if redis.call('get', KEYS[1]) or redis.call('scard', KEYS[2]) > 0 then return 0 end
    redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[2])
    return 1"""

    def take(self):
        return self.redis.eval(self.TAKE, [self.key, f"{self.key}.readers"], self.token, self.ttl_ms) == 1
