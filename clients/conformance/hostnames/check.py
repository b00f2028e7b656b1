#!/usr/bin/env python3
"""Tests how a client resolves host names, with the system's resolver. README.md describes the cases."""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from network import Network
from scenarios import WITH_FALLBACK, WITH_SECOND_LOOKUP, WITHOUT_FALLBACK, Case

UNSHARE = ["unshare", "--map-root-user", "--mount", "--net"]
SKIPPED = 77


def main() -> int:
    """Returns the exit status."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True, metavar="FILE", help="the holdfast binary")
    parser.add_argument("--acquire-fallback", action="store_true", help="acquires use old addresses while DNS is down")
    parser.add_argument("--single-lookup", action="store_true", help="the runtime runs one lookup per name at a time")
    parser.add_argument("--only", default="", metavar="TEXT", help="run only the cases whose name contains TEXT")
    parser.add_argument("--jobs", type=int, default=4, help="number of cases to run in parallel (default: %(default)s)")
    parser.add_argument("--inside", nargs=2, help=argparse.SUPPRESS)
    parser.add_argument("driver", nargs="+", help="the driver's command line, after --")
    args = parser.parse_args()
    cases = {it.__name__: it for it in (WITH_FALLBACK if args.acquire_fallback else WITHOUT_FALLBACK)}
    if not args.single_lookup:
        cases |= {it.__name__: it for it in WITH_SECOND_LOOKUP}
    if args.inside:
        name, outer_namespace = args.inside
        if mount_namespace() == outer_namespace:
            parser.error("a case must have its own mount namespace")
        play(cases[name], args.binary, args.driver)
        return 0

    if not (chosen := [name for name in cases if args.only in name]):
        parser.error(f"no case has {args.only!r} in its name")
    if args.jobs < 1:
        parser.error("--jobs must be at least 1")
    if not all(map(shutil.which, ("unshare", "mount", "ip"))) or subprocess.run([*UNSHARE, "true"]).returncode:
        print("These tests need Linux with user namespaces, and the commands unshare, mount and ip.")
        return 1 if os.environ.get("CI") else SKIPPED

    def run(name: str) -> subprocess.CompletedProcess[str]:
        command = [*UNSHARE, sys.executable, "-B", __file__, "--inside", name, mount_namespace(), *sys.argv[1:]]
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    failed = 0
    with ThreadPoolExecutor(args.jobs) as pool:
        for name, result in zip(chosen, pool.map(run, chosen), strict=True):
            print(f"FAIL {name}\n{result.stdout}" if result.returncode else f"ok   {name}", flush=True)
            failed += result.returncode != 0
    print(f"{len(chosen) - failed} passed, {failed} failed")
    return 1 if failed else 0


def mount_namespace() -> str:
    return str(Path("/proc/self/ns/mnt").readlink())


def play(case: Case, binary: str, driver: list[str]) -> None:
    with TemporaryDirectory() as directory, ExitStack() as cleanup:
        case(Network(binary, driver, Path(directory), cleanup))


if __name__ == "__main__":
    sys.exit(main())
