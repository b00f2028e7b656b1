"""Redisson's locks. A lock is a hash from holder to count, and a take returns nothing, or how long to wait."""

import time
import uuid

from .strings import Replay

# A release stores its result under a key of its own, so that a repeat gets the same one.
RELEASE_START = """
local lock, channel, latch = KEYS[1], KEYS[2], KEYS[3]
local me, ttl, publish = ARGV[1], ARGV[2], ARGV[3]
local earlier = redis.call('get', latch)
if earlier then return tonumber(earlier) end
local function finish(result)
  redis.call('set', latch, result, 'px', 13500)
  return result
end
"""
COUNT_DOWN = """
if redis.call('hexists', lock, me) == 0 then return nil end
if redis.call('hincrby', lock, me, -1) > 0 then
  redis.call('pexpire', lock, ttl)
  return finish(0)
end
"""


class RedissonReplay(Replay):
    @property
    def channel(self):
        return f"redisson_lock__channel:{{{self.key}}}"

    def run(self, script, keys, *arguments):
        return self.redis.eval_by_hash(script, keys, *arguments, load=True)

    def wait(self):
        """Tries again only after a message, so a lost one fails the test."""
        with self.connect(self.address) as subscriber:
            assert subscriber.call("SUBSCRIBE", self.channel) == ["subscribe", self.channel, 1]
            while not self.attempt():
                assert subscriber.read()[:2] == ["message", self.channel]
        return True

    def attempt(self):
        return self.take()


class RLock(RedissonReplay):
    TAKE = """
    if redis.call('exists', KEYS[1]) == 1 and redis.call('hexists', KEYS[1], ARGV[1]) == 0 then
      return redis.call('pttl', KEYS[1])
    end
    redis.call('hincrby', KEYS[1], ARGV[1], 1)
    redis.call('pexpire', KEYS[1], ARGV[2])"""
    RENEW = """
    local renewed = {}
    for n, lock in ipairs(KEYS) do
      table.insert(renewed, redis.call('hexists', lock, ARGV[n + 1]))
      if renewed[n] == 1 then redis.call('pexpire', lock, ARGV[1]) end
    end
    return renewed"""
    RELEASE = f"""{RELEASE_START}{COUNT_DOWN}
    redis.call('del', lock)
    redis.call(publish, channel, 0)
    return finish(1)"""

    def take(self):
        left_ms = self.run(self.TAKE, [self.key], self.token, self.ttl_ms)
        # Redisson waits for as many replicas as the server says it has.
        replicas = int(self.redis.call("INFO", "replication").split("connected_slaves:")[1].split()[0])
        assert self.redis.call("WAIT", replicas, 10_000) == replicas
        assert left_ms is None or left_ms > 0
        return left_ms is None

    def extend(self):
        return self.run(self.RENEW, [self.key], self.ttl_ms, self.token) == [1]

    def release(self):
        latch = f"redisson_unlock_latch:{{{self.key}}}:{uuid.uuid4()}"
        call = self.RELEASE, [self.key, self.channel, latch], self.token, self.ttl_ms, "PUBLISH"
        result = self.run(*call)
        assert self.run(*call) == result, "a repeated release has another result"
        assert self.redis.call("DEL", latch) == (result is not None)


class FencedLock(RLock):
    TAKE = """
    if redis.call('exists', KEYS[1]) == 1 and redis.call('hexists', KEYS[1], ARGV[1]) == 0 then
      return {redis.call('pttl', KEYS[1]), -1}
    end
    local fence = redis.call('incr', KEYS[2])
    redis.call('hincrby', KEYS[1], ARGV[1], 1)
    redis.call('pexpire', KEYS[1], ARGV[2])
    return {-1, fence}"""

    def take(self):
        keys = [self.key, f"redisson_lock_token:{{{self.key}}}"]
        left_ms, self.fence = self.run(self.TAKE, keys, self.token, self.ttl_ms)
        return left_ms == -1


class WriteLock(RLock):
    """The hash has a field `mode` beside the holders."""

    TAKE = """
    local mode = redis.call('hget', KEYS[1], 'mode')
    if not mode then
      redis.call('hset', KEYS[1], 'mode', 'write')
      redis.call('hset', KEYS[1], ARGV[1], 1)
      redis.call('pexpire', KEYS[1], ARGV[2])
    elseif mode == 'write' and redis.call('hexists', KEYS[1], ARGV[1]) == 1 then
      redis.call('hincrby', KEYS[1], ARGV[1], 1)
      redis.call('pexpire', KEYS[1], redis.call('pttl', KEYS[1]) + ARGV[2])
    else
      return redis.call('pttl', KEYS[1])
    end"""
    RELEASE = f"""{RELEASE_START}
    if redis.call('hget', lock, 'mode') ~= 'write' then return nil end
    {COUNT_DOWN}
    redis.call('hdel', lock, me)
    if redis.call('hlen', lock) == 1 then redis.call('del', lock) end
    redis.call(publish, channel, 1)
    return finish(1)"""


class ReadLock(RLock):
    """Each hold has a key with its own TTL. The scripts make these names themselves."""

    TAKE = """
    local mode = redis.call('hget', KEYS[1], 'mode')
    if mode == 'write' then return redis.call('pttl', KEYS[1]) end
    if not mode then redis.call('hset', KEYS[1], 'mode', 'read') end
    local hold = KEYS[1] .. ':' .. ARGV[1] .. ':rwlock_timeout:' .. redis.call('hincrby', KEYS[1], ARGV[1], 1)
    redis.call('set', hold, 1)
    redis.call('pexpire', hold, ARGV[2])
    redis.call('pexpire', KEYS[1], math.max(redis.call('pttl', KEYS[1]), ARGV[2]))"""
    RELEASE = f"""{RELEASE_START}
    local function hold(reader, n) return lock .. ':' .. reader .. ':rwlock_timeout:' .. n end
    if redis.call('hexists', lock, me) == 0 then return nil end
    local count = redis.call('hincrby', lock, me, -1)
    if count == 0 then redis.call('hdel', lock, me) end
    redis.call('del', hold(me, count + 1))
    local longest = 0
    for _, field in ipairs(redis.call('hkeys', lock)) do
      local holds = redis.call('hget', lock, field)
      if type(tonumber(holds)) == 'number' then
        for n = holds, 1, -1 do longest = math.max(longest, redis.call('pttl', hold(field, n))) end
      end
    end
    if longest > 0 then
      redis.call('pexpire', lock, longest)
      return finish(0)
    end
    redis.call('del', lock)
    redis.call(publish, channel, 0)
    return finish(1)"""


class FairLock(RLock):
    """A list of waiters, and a sorted set with the time at which each loses its place, by the client's clock."""

    QUEUE = """
    local queue, deadlines = 'redisson_lock_queue:{' .. KEYS[1] .. '}', 'redisson_lock_timeout:{' .. KEYS[1] .. '}'
    """
    TAKE = f"""{QUEUE}
    local me, now, patience = ARGV[1], tonumber(ARGV[3]), tonumber(ARGV[4])
    local first
    while true do
      first = redis.call('lindex', queue, 0)
      if not first or tonumber(redis.call('zscore', deadlines, first)) > now then break; end
      redis.call('zrem', deadlines, redis.call('lpop', queue))
    end
    if redis.call('exists', KEYS[1]) == 0 and (not first or first == me) then
      redis.call('lpop', queue)
      redis.call('zrem', deadlines, me)
      for _, waiter in ipairs(redis.call('zrange', deadlines, 0, -1)) do redis.call('zincrby', deadlines, -1, waiter) end
    elseif redis.call('hexists', KEYS[1], me) == 0 then
      if patience > 0 and redis.call('zadd', deadlines, now + patience, me) == 1 then redis.call('rpush', queue, me) end
      return math.max(0, redis.call('pttl', KEYS[1]))
    end
    redis.call('hincrby', KEYS[1], me, 1)
    redis.call('pexpire', KEYS[1], ARGV[2])"""
    RELEASE = f"""{QUEUE}{RELEASE_START}{COUNT_DOWN}
    redis.call('del', lock)
    local first = redis.call('lindex', queue, 0)
    if first then redis.call(publish, 'fair:' .. lock .. ':' .. first, 0) end
    return finish(1)"""
    LEAVE = f"""{QUEUE}
    local waiting = #redis.call('lrange', queue, 0, -1)
    redis.call('zrem', deadlines, ARGV[1])
    return waiting - redis.call('lrem', queue, 0, ARGV[1])"""

    @property
    def channel(self):
        return f"fair:{self.key}:{self.token}"

    def take(self, patience_ms=0):
        now_ms = time.time_ns() // 1_000_000
        return self.run(self.TAKE, [self.key], self.token, self.ttl_ms, now_ms, patience_ms) is None

    def attempt(self):
        return self.take(patience_ms=300_000)

    def leave(self):
        """Returns how many still wait."""
        return self.run(self.LEAVE, [self.key], self.token)


class Semaphore(RedissonReplay):
    """A counter of free permits, without a TTL."""

    CREATE = """
    if redis.call('get', KEYS[1]) then return 0 end
    redis.call('set', KEYS[1], ARGV[1])
    redis.call(ARGV[2], KEYS[2], ARGV[1])
    return 1"""
    TAKE = "return tonumber(redis.call('get', KEYS[1]) or 0) >= 1 and redis.call('decrby', KEYS[1], 1) >= 0"
    RELEASE = "redis.call(ARGV[1], KEYS[2], redis.call('incrby', KEYS[1], 1))"

    def create(self, permits):
        return self.run(self.CREATE, [self.key, self.channel], permits, "PUBLISH") == 1

    def take(self):
        return self.run(self.TAKE, [self.key]) == 1

    def release(self):
        assert self.run(self.RELEASE, [self.key, self.channel], "PUBLISH") is None
