"""Prints how long a take-over and a hand-back of many keys pause a client, and what the dry run had estimated."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

from migrations import Migration

KEYS = 10_000
ROUNDS = 3


def longest_command_ms(client, switch):
    done = threading.Event()

    def probe():
        longest_s = 0
        while not done.wait(0.001):
            begun = time.monotonic()
            client.incr("lock:fence")
            longest_s = max(longest_s, time.monotonic() - begun)
        return round(longest_s * 1000)

    with ThreadPoolExecutor() as threads:
        longest_ms = threads.submit(probe)
        try:
            switch()
        finally:
            done.set()
        return longest_ms.result()


def main():
    print("| estimate, ms | take-over, ms | hand-back, ms |")
    for _ in range(ROUNDS):
        with Migration() as migration:
            migration.start()
            takes = migration.client(migration.old.address).pipeline(transaction=False)
            for number in range(KEYS):
                takes.set(f"lock:{number}", f"{number:032}", px=600_000)
            takes.execute()
            client = migration.client(migration.ports[migration.leader_index() - 1])
            estimate_ms = migration.take_over("--dry-run", "--observe=0s")["pause_ms"]
            take_over_ms = longest_command_ms(client, migration.take_over)
            assert client.dbsize() == KEYS + 1
            # A hand-back writes only the keys that have changed.
            renewals = client.pipeline(transaction=False)
            for number in range(KEYS):
                renewals.pexpire(f"lock:{number}", 600_000)
            renewals.execute()
            print(f"| {estimate_ms} | {take_over_ms} | {longest_command_ms(client, migration.hand_back)} |")


if __name__ == "__main__":
    main()
