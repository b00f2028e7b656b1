"""Libraries that the tests do not install. Each replay sends its library's commands, with scripts of our own."""

from functools import partial

from locks import Library, selected

from . import distributed_lock, handshakes, strings

DOTNET_RESP2 = partial(handshakes.stackexchange, protocol=2)
DOTNET_RESP3 = partial(handshakes.stackexchange, protocol=3)


def replay(name, lock, connect):
    return Library(f"replay/{name}", partial(lock, connect=connect), routes=("node",))


REPLAYS = [
    replay("shedlock/jedis", strings.SetAndScripts, handshakes.jedis),
    replay("stackexchange", strings.StackExchange, DOTNET_RESP3),
    replay("stackexchange/watch", strings.StackExchangeWithWatch, DOTNET_RESP2),
    replay("distributedlock/mutex", strings.SetAndScripts, DOTNET_RESP2),
    replay("distributedlock/writer", distributed_lock.Writer, DOTNET_RESP2),
    replay("distributedlock/semaphore", distributed_lock.Semaphore, DOTNET_RESP3),
]
REPLAYED = selected(REPLAYS)
