"""Python's libraries. They run in the process of the tests."""

import asyncio
import uuid
from contextlib import suppress
from functools import partial

import aioredlock
import django.conf
import portalocker
import pottery
import redis
import redis.asyncio
import redis_lock
import tooz.coordination
from celery_once import AlreadyQueued
from celery_once.backends import redis as celery_once_redis
from django_redis.cache import RedisCache
from redis.exceptions import LockNotOwnedError

from locks import WITH_SENTINELS, Library, Lock
from servers import MASTER, PATIENCE_S

django.conf.settings.configure()


def connect(settings, module=redis, **options):
    options["socket_timeout"] = settings.timeout_s
    if settings.route == "sentinels":
        # By default, the client asks a dead Sentinel many times before it asks the next.
        sentinel_options = {**options, "retry": None}
        return module.Sentinel(settings.addresses, sentinel_kwargs=sentinel_options, **options).master_for(MASTER)
    return module.from_url(f"redis://{settings.addresses[0]}", **options)


def django_cache(settings):
    options = {"SOCKET_TIMEOUT": settings.timeout_s}
    return RedisCache(f"redis://{settings.addresses[0]}/0", {"OPTIONS": options})


class RedisPy(Lock):
    def __init__(self, settings, connect=connect, **options):
        super().__init__()
        self.lock = connect(settings, **options).lock(settings.name, timeout=settings.ttl_s, thread_local=False)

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
    def __init__(self, settings, **options):
        super().__init__(settings, module=redis.asyncio, **options)
        self.run = self.enter_context(asyncio.Runner(loop_factory=asyncio.new_event_loop)).run
        self.callback(lambda: self.run(self.lock.redis.connection_pool.disconnect()))


class PythonRedisLock(Lock):
    def __init__(self, settings):
        super().__init__()
        self.lock = redis_lock.Lock(connect(settings), settings.name, expire=settings.ttl_s)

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
    def __init__(self, settings):
        super().__init__()
        masters = {connect(settings)}
        self.lock = pottery.Redlock(
            key=settings.name, masters=masters, auto_release_time=settings.ttl_s, raise_on_redis_errors=True
        )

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
    def __init__(self, settings):
        super().__init__()
        self.name, self.ttl_s, self.held = settings.name, settings.ttl_s, None
        self.run = self.enter_context(asyncio.Runner(loop_factory=asyncio.new_event_loop)).run
        self.manager = aioredlock.Aioredlock([tuple(settings.addresses[0])], retry_count=1)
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
    def __init__(self, settings):
        super().__init__()
        # The library keeps one connection for the whole process.
        celery_once_redis.redis = None
        self.name, self.ttl_s = settings.name, settings.ttl_s
        self.backend = celery_once_redis.Redis({"url": f"redis://{settings.addresses[0]}/0"})

    def take(self):
        with suppress(AlreadyQueued):
            self.backend.raise_or_lock(self.name, self.ttl_s)
            return True
        return False

    def release(self):
        self.backend.clear_lock(self.name)


class Tooz(Lock):
    def __init__(self, settings):
        super().__init__()
        first, *others = settings.addresses
        url = f"redis://{first}?lock_timeout={settings.ttl_s}&socket_timeout={settings.timeout_s}"
        if settings.route == "sentinels":
            url += f"&sentinel={MASTER}" + "".join(f"&sentinel_fallback={other}" for other in others)
        self.coordinator = tooz.coordination.get_coordinator(url, uuid.uuid4().hex.encode())
        self.coordinator.start()
        self.callback(self.coordinator.stop)
        self.lock = self.coordinator.get_lock(settings.name.encode())

    def take(self):
        return self.lock.acquire(blocking=False)

    def wait(self):
        return self.lock.acquire(blocking=PATIENCE_S)

    def extend(self):
        with suppress(tooz.ToozError):
            return self.lock.heartbeat()
        return False

    def release(self):
        self.lock.release()


class Portalocker(Lock):
    """A lock that a client holds by subscribing to a channel."""

    def __init__(self, settings):
        super().__init__()
        client = connect(settings, decode_responses=True)
        self.lock = portalocker.RedisLock(
            settings.name, client, unavailable_timeout=settings.timeout_s, interrupt_on_lost=False
        )
        self.callback(self.release)

    def take(self):
        with suppress(portalocker.AlreadyLocked):
            return bool(self.lock.acquire(timeout=0))
        return False

    def wait(self):
        return bool(self.lock.acquire(timeout=PATIENCE_S))

    def release(self):
        self.lock.release()


PYTHON = [
    Library("redis-py/resp2", partial(RedisPy, protocol=2), routes=WITH_SENTINELS),
    Library("redis-py/resp3", partial(RedisPy, protocol=3, client_name="job"), routes=WITH_SENTINELS),
    Library("redis-py/asyncio/resp2", partial(AsyncRedisPy, protocol=2)),
    Library("redis-py/asyncio/resp3", partial(AsyncRedisPy, protocol=3), routes=WITH_SENTINELS),
    Library("django-redis", partial(RedisPy, connect=django_cache), ":1:{}"),
    Library("python-redis-lock", PythonRedisLock, "lock:{}", WITH_SENTINELS),
    Library("pottery", Pottery, "redlock:{}", WITH_SENTINELS),
    Library("aioredlock", Aioredlock),
    Library("celery-once", CeleryOnce, renewal="none", checks_token=False),
    Library("tooz", Tooz, "_tooz_{}_lock", WITH_SENTINELS),
    Library("portalocker", Portalocker, key=None, renewal="none", has_ttl=False),
]
