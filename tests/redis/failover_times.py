"""Prints how long each library takes to get a lock again after a fault, at Holdfast and at Redis, through Sentinels."""

import math
import os
import statistics
import time
from collections import defaultdict
from functools import partial

from clusters import Holdfast, Redis
from contention import Contest, end, stalled
from libraries import REAL
from locks import Settings

ROUNDS = 3
PATIENCE_S = 40
# Measure only the first variant of each library.
FIRST_VARIANTS = {it.name.split("/")[0]: it for it in reversed(REAL) if "sentinels" in it.routes}
LIBRARIES = list(reversed(FIRST_VARIANTS.values()))


def measure(machines, fault):
    """Each library has one client. Its TTL is short, so that a lost release adds little."""
    machines.start()
    sentinels = machines.addresses("sentinels", machines.leader())
    contests = [Contest(library, pause_s=0.2, hold_s=0) for library in LIBRARIES]
    machines.callback(end, contests)
    for contest in contests:
        contest.join(Settings(sentinels, contest.library.name, ttl_s=1, route="sentinels", timeout_s=2))
    clients = [contest.clients[0] for contest in contests]
    if stalls := stalled(clients, since=0):
        raise TimeoutError(f"these libraries got no lock before the fault: {stalls}")
    getattr(machines, fault)(machines.leader())
    begun = time.monotonic()
    stalled(clients, begun, PATIENCE_S)
    return {client.name: (client.first_grant(begun) or math.inf) - begun for client in clients}


def main():
    servers = {"Holdfast": partial(Holdfast, os.environ["HOLDFAST_BINARY"]), "Redis": Redis}
    columns = [(fault, server) for fault in ("kill", "freeze") for server in servers]
    times_s = defaultdict(list)
    for fault, server in columns * ROUNDS:
        with servers[server]() as machines:
            for library, time_s in measure(machines, fault).items():
                times_s[library, fault, server].append(time_s)
    print_row("library", *(f"{fault}: {server}" for fault, server in columns))
    for library in LIBRARIES:
        medians = (statistics.median(times_s[library.name, fault, server]) for fault, server in columns)
        print_row(library.name, *(f"{it:.1f}" if it < PATIENCE_S else f"over {PATIENCE_S}" for it in medians))


def print_row(*cells):
    print("|", " | ".join(cells), "|")


if __name__ == "__main__":
    main()
