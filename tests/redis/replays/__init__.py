"""Libraries that no registry of ours has. Each replay sends its library's commands, with scripts of our own."""

from functools import partial

from locks import Library

from . import distributed_lock, handshakes, redisson, strings

DOTNET_RESP2 = partial(handshakes.stackexchange, protocol=2)
DOTNET_RESP3 = partial(handshakes.stackexchange, protocol=3)


def replay(name, lock, connect, **traits):
    return Library(f"replay/{name}", partial(lock, connect=connect), **traits)


REPLAYED = [
    replay("redisson/lock", redisson.RLock, handshakes.redisson),
    replay("redisson/fenced", redisson.FencedLock, handshakes.redisson),
    replay("redisson/write", redisson.WriteLock, handshakes.redisson),
    replay("redisson/fair", redisson.FairLock, handshakes.redisson),
    replay("jedis", strings.SetAndScripts, handshakes.jedis),
    replay("shedlock", strings.ShedLock, handshakes.jedis, checks_token=False),
    replay("shedlock/safe-update", strings.SetAndScripts, handshakes.lettuce),
    replay("spring-integration", strings.SpringIntegration, handshakes.lettuce),
    replay("spring-integration/pub-sub", strings.SpringIntegrationWithMessages, handshakes.lettuce),
    replay("redsync", strings.Redsync, handshakes.go_redis),
    replay("node-redlock", strings.NodeRedlock, handshakes.ioredis),
    replay("stackexchange", strings.StackExchange, DOTNET_RESP3),
    replay("stackexchange/watch", strings.StackExchangeWithWatch, DOTNET_RESP2),
    replay("distributedlock/mutex", strings.SetAndScripts, DOTNET_RESP2),
    replay("distributedlock/writer", distributed_lock.Writer, DOTNET_RESP2),
    replay("distributedlock/semaphore", distributed_lock.Semaphore, DOTNET_RESP3),
]
