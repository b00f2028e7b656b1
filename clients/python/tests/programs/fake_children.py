"""Prints whose locks each child uses, while the cluster's lock LOCK is held. The start method is the argument."""

import multiprocessing
import os
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor

import holdfast
from holdfast.testing import FakeClient

locks = holdfast.Client(timeout=60)


def probe(child: str) -> None:
    try:
        with locks.lock(os.environ["LOCK"]):
            print(child, "fake")
    except holdfast.LockBusy:
        print(child, "cluster")


def in_child(child: str, function: Callable[[str], None] = probe) -> None:
    with ProcessPoolExecutor(1) as pool:
        pool.submit(function, child).result()


if __name__ == "__main__":
    multiprocessing.set_start_method(sys.argv[1])
    in_child("before")
    prepared = multiprocessing.Process(target=probe, args=("prepared",))
    with FakeClient() as fake, fake.installed():
        prepared.start()
        prepared.join()
        in_child("child")
        in_child("grandchild", in_child)
        subprocess.run([sys.executable, "-c", "import fake_children; fake_children.probe('subprocess')"], check=True)
    in_child("after")
