#!/usr/bin/env python3
"""Makes drivers compete for locks on a real cluster, and checks that no two report "held" at the same time.

It reads one step a line, and writes `ok` after each, so that its caller can break the nodes in between. Its verdict
goes to standard error. README.md lists the steps.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import secrets
import signal
import sys
from collections.abc import Callable, Coroutine, Sequence
from contextlib import AsyncExitStack
from dataclasses import asdict
from pathlib import Path

from contender import Failure
from roles import Client, Holder, Rival
from verdict import Span, violations
from witness import Witness

STEP_TIMEOUT_S = 60
OPTIONAL_FEATURES = {"burst", "close"}

Step = Coroutine[object, object, None]


def main() -> int:
    """Returns the exit status."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--endpoints", required=True, help="the http:// URLs of all nodes, separated by commas")
    parser.add_argument("--spans", type=Path, metavar="FILE", help="write all spans to FILE as JSON Lines")
    parser.add_argument(
        "--client",
        action="append",
        required=True,
        nargs=3,
        metavar=("NAME", "COMMAND", "WITHOUT"),
        help="a driver's command line, and a comma-separated list of the features that it does not support",
    )
    args = parser.parse_args()
    clients = [Client(name, command, without.replace(",", " ").split()) for name, command, without in args.client]
    if unknown := {feature for it in clients for feature in it.without} - OPTIONAL_FEATURES:
        parser.error(f"only the features burst and close are optional here, not {min(unknown)}")
    nodes = args.endpoints.split(",")

    judge = Judge(clients, nodes)
    findings = []
    try:
        asyncio.run(judge.run())
    except Failure as failure:
        findings.append(str(failure))
    except asyncio.CancelledError:
        findings.append("the judge was stopped")
    findings += violations(judge.spans, judge.witness)
    if args.spans:
        args.spans.write_text("".join(f"{json.dumps(asdict(it))}\n" for it in judge.spans))
    for client in clients:
        print(summary(client, judge.spans), file=sys.stderr)
    for finding in findings:
        print(f"FAIL {finding}", file=sys.stderr)
    return 1 if findings else 0


def summary(client: Client, spans: Sequence[Span]) -> str:
    """Summarizes how many holds were checked for this client."""
    own = [it for it in spans if it.client.endswith(f" of {client.name}")]
    judged = [it for it in own if it.must_last]
    kept = sum(it.lost_at is None for it in judged)
    return f"{client.name}: {len(own)} holds; kept {kept} of {len(judged)} through faults of the nodes or the network"


class Judge:
    """Plays each step with all clients at once."""

    def __init__(self, clients: Sequence[Client], nodes: Sequence[str]) -> None:
        self.spans: list[Span] = []
        self.witness = Witness(nodes)
        self._nodes = nodes
        self._contested = f"judge-{secrets.token_hex(4)}"
        self._rivals = [Rival(client, self.spans, self._contested) for client in clients]
        self._background: list[asyncio.Task[None]] = []
        self._holders: list[Holder] = []
        self._round = 0

    async def run(self) -> None:
        """Raises `Failure` at the first step that cannot be completed. No driver outlives it."""
        loop = asyncio.get_running_loop()
        task = asyncio.current_task()
        assert task
        loop.add_signal_handler(signal.SIGTERM, task.cancel)
        lines = asyncio.StreamReader()
        await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
        async with AsyncExitStack() as cleanup:
            cleanup.push_async_callback(self._stop_holders)
            for rival in self._rivals:
                await rival.driver.start(rival.client.command, self._nodes)
                cleanup.push_async_callback(rival.driver.stop)
            for endless in (self.witness.run(), *(it.run() for it in self._rivals)):
                self._background.append(asyncio.create_task(endless))
                cleanup.callback(self._background[-1].cancel)
            await self._all_rivals_win()
            while (line := await lines.readline()) not in (b"verdict\n", b""):
                await self._step(line.decode().split())
                print("ok", flush=True)

    async def _step(self, words: list[str]) -> None:
        match words:
            case ["hold", ttl, "nodes" | "balancer" | "name" as route, first]:
                at = int(first) - 1
                await self._start_holders(route, [*self._nodes[at:], *self._nodes[:at]])
                await self._all_holders("take its lock", lambda it: it.hold(float(ttl)))
            case ["outlast"]:
                await self._all_holders("renew or report a loss", Holder.outlast)
            case ["forget"]:
                await self._all_holders("finish its burst, and renew or report a loss", Holder.forget)
            case ["freeze"]:
                await self._all_holders("renew or report a loss", Holder.freeze)
            case ["pause"]:
                await self._all_holders("lose its lock to the rival, and answer after the pause", Holder.pause)
            case ["release"]:
                await self._all_holders("pass its lock to the rival", Holder.release)
                await self._all_rivals_win()
            case ["close", ttl]:
                await self._start_holders("nodes", self._nodes)
                await self._all_holders("signal its work, and close after it", lambda it: it.close(float(ttl)))
            case _:
                raise Failure(f"there is no step {' '.join(words)!r}")

    async def _start_holders(self, route: str, nodes: Sequence[str]) -> None:
        """Starts a new holder for each client, and rotates the pairing of holders and rivals."""
        await self._stop_holders()
        self._round += 1
        for number, client in enumerate(it.client for it in self._rivals):
            rival = self._rivals[(number + self._round) % len(self._rivals)]
            holder = Holder(client, self.spans, f"{self._contested}/{client.name}", rival)
            # The bursts of all clients would overload a single node of a small machine.
            await holder.start(route, [nodes[number % len(nodes)]] if route == "balancer" else nodes)
            self._holders.append(holder)

    async def _stop_holders(self) -> None:
        while self._holders:
            await self._holders.pop().stop()

    async def _all_holders(self, what: str, step: Callable[[Holder], Step]) -> None:
        await self._await_all(what, {it.driver.name: step(it) for it in self._holders})

    async def _all_rivals_win(self) -> None:
        await self._await_all("get its turn", {it.driver.name: it.wins(self._contested) for it in self._rivals})

    async def _await_all(self, what: str, steps: dict[str, Step]) -> None:
        pending = {asyncio.create_task(step, name=name) for name, step in steps.items()}
        try:
            while pending:
                # Background tasks only finish if they fail.
                tasks = [*pending, *self._background]
                done, _ = await asyncio.wait(tasks, timeout=STEP_TIMEOUT_S, return_when=asyncio.FIRST_COMPLETED)
                if not done:
                    late = " and ".join(sorted(it.get_name() for it in pending))
                    raise Failure(f"{late} did not {what} within {STEP_TIMEOUT_S} s")
                for task in done:
                    task.result()
                pending -= done
        finally:
            for task in pending:
                task.cancel()


if __name__ == "__main__":
    sys.exit(main())
