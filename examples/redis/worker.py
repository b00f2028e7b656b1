"""An ordinary redis-py program. Its arguments are the addresses of the Sentinels, as HOST:PORT."""

import sys

from redis.exceptions import LockNotOwnedError
from redis.sentinel import Sentinel


def main() -> None:
    addresses = [(host, int(port)) for host, port in (argument.split(":") for argument in sys.argv[1:])]
    client = Sentinel(addresses, socket_timeout=5).master_for("mymaster")
    lock = client.lock("invoice-job", timeout=600)
    if not lock.acquire(blocking=False):
        print("is refused")
        return
    print("holds the lock", flush=True)
    sys.stdin.readline()  # This stands for the work.
    try:
        lock.release()
        print("has released the lock")
    except LockNotOwnedError:
        print("learns only now that it had lost the lock")


if __name__ == "__main__":
    main()
