#!/usr/bin/env python3
"""Simulates misbehaving clients and peers that stay idle, abort requests or send garbage.

Used by the scenarios of scripts/chaos. Prints `ready` once all of it is there, and goes on until it is ended.

usage: tests/chaos/shims/bad_clients.py [--from ADDRESS] HOST CLIENT_PORT PEER_PORT WHAT...

WHAT is any of:
  idle:N       N connections to the client port that say nothing; opened again when the node ends them
  full:N       the same with most of a request's head, which takes memory
  aborting:N   N attempts at a lock, one after the other, that are reset before the response
  garbage      the client port gets random bytes, halves of requests, heads that come byte by byte, greetings of TLS, and
               heads that are too large; the peer port random bytes, halves of greetings, and lengths that are too large
  silent:N     N connections to each port, the peer's with the beginning of a greeting, that say no more
"""

import argparse
import asyncio
import json
import os
import random
import resource
import socket
import struct

# The first bytes of a peer connection. See docs/internals/peer-protocol.md.
PEER_MAGIC = b"HFPEER\r\n"
AT_ONCE = 200


def tls_hello():
    hello = b"\x03\x03" + os.urandom(32) + b"\x00" + b"\x00\x02\x13\x01" + b"\x01\x00"
    shake = b"\x01" + struct.pack(">I", len(hello))[1:] + hello
    return b"\x16\x03\x01" + struct.pack(">H", len(shake)) + shake


def client_garbage():
    """Returns a random invalid payload, and whether to trickle more bytes after it."""
    return random.choice([
        (os.urandom(random.randint(1, 4096)), False),
        (b"POST /v1/locks/a/acquire HTTP/1.1\r\nhost: a\r\ncontent-le", False),
        (b"POST /v1/locks/a/acquire HTTP/1.1\r\nhost: a\r\ncontent-length: 4000\r\n\r\n{\"ttl", False),
        (b"GET /v1/locks/a HTTP/1.1\r\nhost: a\r\nx-slow: ", True),
        (tls_hello(), False),
        (b"GET / HTTP/1.1\r\nhost: a\r\n" + b"x-large: " + b"a" * 600_000 + b"\r\n\r\n", False),
        (b"\r\n" * 500, False),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + os.urandom(200), False),
    ])


def peer_garbage():
    return random.choice([
        (os.urandom(random.randint(1, 4096)), False),
        (PEER_MAGIC, True),
        (PEER_MAGIC + b"\xff" * 64, False),
        (PEER_MAGIC + struct.pack("<HI", 1, 0xFFFFFFFF), False),
        (PEER_MAGIC + os.urandom(20), True),
        (tls_hello(), False),
        (b"GET /readyz HTTP/1.1\r\nhost: a\r\n\r\n", False),
    ])


class BadClients:
    def __init__(self, options):
        self.host, self.source = options.host, options.source
        self.client, self.peer = options.client_port, options.peer_port
        self.permits = asyncio.Semaphore(AT_ONCE)

    async def open(self, port):
        local = (self.source, 0) if self.source else None
        async with self.permits:
            return await asyncio.open_connection(self.host, port, local_addr=local)

    async def stay(self, port, first, is_there):
        """Opens a connection and sends `first`. Reconnects whenever the connection closes."""
        while True:
            try:
                reader, writer = await self.open(port)
                writer.write(first)
                is_there()
                await reader.read()
                writer.close()
            except OSError:
                pass
            await asyncio.sleep(random.uniform(0.5, 1.5))

    async def abort(self, number):
        body = json.dumps({"ttl_ms": 1000, "wait_ms": 20000, "owner": "aborting"}).encode()
        head = f"POST /v1/locks/aborted-{number % 5}/acquire HTTP/1.1\r\nhost: a\r\n"
        head += f"content-type: application/json\r\ncontent-length: {len(body)}\r\n\r\n"
        request = head.encode() + body
        try:
            _, writer = await self.open(self.client)
            writer.write(request[:random.choice([len(request), len(request), len(request) // 2])])
            await asyncio.sleep(random.uniform(0, 0.3))
            # Close with a TCP reset instead of a normal shutdown.
            linger = struct.pack("ii", 1, 0)
            writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
            writer.transport.abort()
        except OSError:
            pass

    async def aborting(self, count, is_done):
        await asyncio.gather(*(self.abort(number) for number in range(count)))
        is_done()

    async def babble(self, port, make):
        while True:
            first, is_slow = make()
            try:
                reader, writer = await self.open(port)
                writer.write(first)
                for _ in range(30 if is_slow else 0):
                    writer.write(b"a")
                    await asyncio.sleep(0.5)
                if random.random() < 0.5:
                    await asyncio.wait_for(reader.read(), 3)
                writer.close()
            except OSError:
                pass
            await asyncio.sleep(random.uniform(0, 0.2))

    async def run(self, plan):
        missing, all_there = 0, asyncio.Event()

        def one_is_there():
            nonlocal missing
            missing -= 1
            if missing == 0:
                all_there.set()

        def once():
            told = False

            def tell():
                nonlocal told
                if not told:
                    told = True
                    one_is_there()
            return tell

        jobs = []
        for what in plan:
            name, _, count = what.partition(":")
            count = int(count or 0)
            if name == "idle":
                jobs += [self.stay(self.client, b"", once()) for _ in range(count)]
                missing += count
            elif name == "full":
                first = b"GET /livez HTTP/1.1\r\nhost: a\r\nx-large: " + b"a" * 60_000
                jobs += [self.stay(self.client, first, once()) for _ in range(count)]
                missing += count
            elif name == "silent":
                jobs += [self.stay(self.client, b"", once()) for _ in range(count)]
                jobs += [self.stay(self.peer, PEER_MAGIC, once()) for _ in range(count)]
                missing += 2 * count
            elif name == "aborting":
                jobs.append(self.aborting(count, one_is_there))
                missing += 1
            elif name == "garbage":
                jobs += [self.babble(self.client, client_garbage) for _ in range(20)]
                jobs += [self.babble(self.peer, peer_garbage) for _ in range(20)]
        tasks = [asyncio.ensure_future(job) for job in jobs]
        if missing:
            await all_there.wait()
        print("ready", flush=True)
        await asyncio.gather(*tasks)
        await asyncio.Event().wait()


def main():
    parser = argparse.ArgumentParser(description="clients and peers that are none")
    parser.add_argument("--from", dest="source", help="the address that they come from")
    parser.add_argument("host")
    parser.add_argument("client_port", type=int)
    parser.add_argument("peer_port", type=int)
    parser.add_argument("plan", nargs="+", metavar="WHAT")
    options = parser.parse_args()
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))

    async def run():
        await BadClients(options).run(options.plan)

    asyncio.run(run())


if __name__ == "__main__":
    main()
