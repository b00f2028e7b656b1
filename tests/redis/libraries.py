"""The real clients: Python's in this process, those of other languages behind a driver."""

import asyncio
import os
import subprocess
from contextlib import suppress
from functools import partial
from pathlib import Path

import aioredlock
import django.conf
import pottery
import redis
import redis.asyncio
import redis_lock
from celery_once import AlreadyQueued
from celery_once.backends import redis as celery_once_redis
from django_redis.cache import RedisCache
from redis.exceptions import LockNotOwnedError

from locks import Library, Lock
from servers import MASTER, PATIENCE_S, eventually

INSTALLED = Path("/opt/holdfast-redis-clients")
DEBIAN = INSTALLED / "debian"
HERE = Path(__file__).parent

django.conf.settings.configure()


class RedisPy(Lock):
    def __init__(self, addresses, name, ttl_s, *, connect):
        super().__init__()
        self.lock = connect(addresses).lock(name, timeout=ttl_s, thread_local=False)

    def run(self, result):
        return result

    def take(self):
        return self.run(self.lock.acquire(blocking=False))

    def wait(self):
        return self.run(self.lock.acquire(blocking_timeout=PATIENCE_S))

    def extend(self):
        try:
            return self.run(self.lock.reacquire())
        except LockNotOwnedError:
            return False

    def release(self):
        with suppress(LockNotOwnedError):
            self.run(self.lock.release())


class AsyncRedisPy(RedisPy):
    def __init__(self, *arguments, connect):
        super().__init__(*arguments, connect=connect)
        self.run = self.enter_context(asyncio.Runner(loop_factory=asyncio.new_event_loop)).run
        self.callback(lambda: self.run(self.lock.redis.connection_pool.disconnect()))


def direct(module, **options):
    return lambda addresses: module.Redis(host=addresses[0].host, port=addresses[0].port, **options)


def through_sentinel(module, **options):
    return lambda addresses: module.Sentinel(addresses, sentinel_kwargs=options, **options).master_for(MASTER)


def django_cache(addresses):
    return RedisCache(f"redis://{addresses[0]}/0", {})


class PythonRedisLock(Lock):
    def __init__(self, addresses, name, ttl_s):
        super().__init__()
        self.lock = redis_lock.Lock(redis.Redis(*addresses[0]), name, expire=ttl_s)

    def take(self):
        return self.lock.acquire(blocking=False)

    def wait(self):
        return self.lock.acquire()

    def extend(self):
        with suppress(redis_lock.NotAcquired):
            self.lock.extend()
            return True
        return False

    def release(self):
        with suppress(redis_lock.NotAcquired):
            self.lock.release()


class Pottery(Lock):
    def __init__(self, addresses, name, ttl_s):
        super().__init__()
        masters = {redis.Redis(*addresses[0])}
        self.lock = pottery.Redlock(key=name, masters=masters, auto_release_time=ttl_s, raise_on_redis_errors=True)

    def take(self):
        return self.lock.acquire(blocking=False)

    def wait(self):
        return self.lock.acquire(timeout=PATIENCE_S)

    def extend(self):
        with suppress(pottery.ExtendUnlockedLock):
            self.lock.extend()
            return True
        return False

    def release(self):
        with suppress(pottery.ReleaseUnlockedLock):
            self.lock.release()


class Aioredlock(Lock):
    def __init__(self, addresses, name, ttl_s):
        super().__init__()
        self.name, self.ttl_s, self.held = name, ttl_s, None
        self.run = self.enter_context(asyncio.Runner(loop_factory=asyncio.new_event_loop)).run
        self.manager = aioredlock.Aioredlock([tuple(addresses[0])], retry_count=1)
        self.callback(lambda: self.run(self.manager.redis.clear_connections()))

    def take(self):
        with suppress(aioredlock.LockError):
            self.held = self.run(self.manager.lock(self.name, lock_timeout=self.ttl_s))
            return True
        return False

    def extend(self):
        with suppress(aioredlock.LockError):
            self.run(self.manager.extend(self.held))
            return True
        return False

    def release(self):
        with suppress(aioredlock.LockError):
            self.run(self.manager.unlock(self.held))


class CeleryOnce(Lock):
    def __init__(self, addresses, name, ttl_s):
        super().__init__()
        # The library keeps one connection for the whole process.
        celery_once_redis.redis = None
        self.name, self.ttl_s, self.backend = name, ttl_s, celery_once_redis.Redis({"url": f"redis://{addresses[0]}/0"})

    def take(self):
        with suppress(AlreadyQueued):
            self.backend.raise_or_lock(self.name, self.ttl_s)
            return True
        return False

    def release(self):
        self.backend.clear_lock(self.name)


class Driver(Lock):
    """A program that gets a variant, addresses with commas between them, the lock's name and its TTL in seconds.

    It reads one step a line (`take`, `extend`, `release`, and `wait` if its library can), and answers `true`, `false`,
    or an error.
    """

    def __init__(self, command, addresses, name, ttl_s, *, can_wait=False):
        super().__init__()
        command = [*command, ",".join(map(str, addresses)), name, str(ttl_s)]
        self.can_wait = can_wait
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
        self.enter_context(self.process)
        self.callback(self.process.kill)

    def step(self, step):
        print(step, file=self.process.stdin)
        answer = self.process.stdout.readline().strip()
        assert answer, "the driver has ended"
        if answer not in ("true", "false"):
            raise redis.RedisError(answer)
        return answer == "true"

    def take(self):
        return self.step("take")

    def wait(self):
        return self.step("wait") if self.can_wait else eventually("the lock", self.take)

    def extend(self):
        return self.step("extend")

    def release(self):
        self.step("release")


def php(variant):
    return partial(Driver, [HERE / "in-debian", "php", "locks.php", variant], can_wait=True)


def ruby(variant):
    return partial(Driver, [HERE / "in-debian", "ruby", "redis.rb", variant])


def built(program, variant, **options):
    """tests/redis/check builds these drivers."""
    return partial(Driver, [Path(os.environ["REDIS_DRIVERS"], program), variant], **options)


NODE = ["env", f"NODE_PATH={DEBIAN}/usr/share/nodejs", "node", HERE / "drivers/node-redis.cjs", "-"]

REAL = [
    Library("redis-py/resp2", partial(RedisPy, connect=direct(redis, protocol=2))),
    Library("redis-py/resp3", partial(RedisPy, connect=direct(redis, protocol=3, client_name="job"))),
    Library("redis-py/asyncio/resp2", partial(AsyncRedisPy, connect=direct(redis.asyncio, protocol=2))),
    Library("redis-py/asyncio/resp3", partial(AsyncRedisPy, connect=direct(redis.asyncio, protocol=3))),
    Library("django-redis", partial(RedisPy, connect=django_cache), prefix=":1:"),
    Library("python-redis-lock", PythonRedisLock, prefix="lock:"),
    Library("pottery", Pottery, prefix="redlock:"),
    Library("aioredlock", Aioredlock),
    Library("celery-once", CeleryOnce, can_extend=False, checks_token=False),
    Library("node-redis", partial(Driver, NODE)),
    Library("symfony/phpredis", php("symfony/phpredis")),
    Library("symfony/predis", php("symfony/predis")),
    Library("laravel/phpredis", php("laravel/phpredis"), can_extend=False),
    Library("laravel/predis", php("laravel/predis"), can_extend=False),
    Library("ruby/redis", ruby("redis")),
    Library("ruby/redis-client", ruby("redis-client")),
    Library("redigo", built("redigo", "-")),
    Library("rslock/resp2", built("rslock-driver", "resp2", can_wait=True)),
    Library("rslock/resp3", built("rslock-driver", "resp3", can_wait=True)),
]

# These get the addresses of the Sentinels.
WITH_SENTINEL = [
    Library("redis-py/resp2", partial(RedisPy, connect=through_sentinel(redis, protocol=2))),
    Library("redis-py/resp3", partial(RedisPy, connect=through_sentinel(redis, protocol=3))),
    Library("redis-py/asyncio", partial(AsyncRedisPy, connect=through_sentinel(redis.asyncio))),
    Library("symfony/predis", php("symfony/sentinel")),
    Library("ruby/redis-client", ruby("sentinel")),
]
