"""What each client sends before its first lock. Only the replies that it depends on are checked."""

import os

from .connection import Connection


def describe(library):
    return ("CLIENT", "SETINFO", "LIB-NAME", library), ("CLIENT", "SETINFO", "LIB-VER", "1.0.0")


def jedis(address):
    connection = Connection(address)
    assert connection.call("HELLO", 3)["proto"] == 3
    connection.pipeline(*describe("jedis"))
    return connection


def stackexchange(address, protocol):
    connection = Connection(address)
    marker = os.urandom(16).decode("latin-1")
    *_, sentinel, replication, server, cluster, tie_breaker, echo, _ = connection.pipeline(
        ("HELLO", protocol),
        ("CLIENT", "SETNAME", "host(SE.Redis-v3.1)"),
        *describe("SE.Redis"),
        ("CLIENT", "ID"),
        ("CONFIG", "GET", "replica-read-only"),
        ("CONFIG", "GET", "databases"),
        ("SENTINEL", "MASTERS"),
        ("INFO", "replication"),
        ("INFO", "server"),
        ("CLUSTER", "NODES"),
        ("GET", "__Booksleeve_TieBreak"),
        ("ECHO", marker),
        # Only the replay sends this. It cannot reconnect, and an election closes a connection that has not written.
        ("DEL", marker),
    )
    assert isinstance(sentinel, Exception), "the client would take the node for a Sentinel"
    assert isinstance(cluster, Exception), "the client would take the node for a Redis Cluster"
    assert "role:master" in replication
    assert "redis_mode:standalone" in server
    assert (tie_breaker, echo) == (None, marker)
    if protocol == 2:
        subscriber = connection.enter_context(Connection(address))
        channel = "__Booksleeve_MasterChanged"
        replies = subscriber.pipeline(("ECHO", marker), ("SUBSCRIBE", channel), ("PING",))
        assert replies == [marker, ["subscribe", channel, 1], ["pong", ""]]
    return connection
