#!/usr/bin/env python3
"""Tests the fenced write on a client's page of the manual against a private PostgreSQL server.

usage: fenced_write.py COMMAND [ARGUMENT...]

The command connects as the PG* variables say, acquires the lock `invoices`, and inserts one row into the table of that
name. It must set a timeout for idle transactions before it calls the guard. It runs twice. The second time, the
database has seen a higher fence, so the command must fail and write nothing.

Exits with 77 if PostgreSQL is not installed, unless CI is "true". POSTGRES_BIN is the directory with its programs.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

GUARD = Path(__file__).resolve().parents[2] / "guards/postgresql.sql"
# Makes the guard record the timeout that is in force when it first sees a lock.
RECORD_TIMEOUT = (
    "ALTER TABLE holdfast_fences ADD timeout text DEFAULT current_setting('idle_in_transaction_session_timeout')"
)


def main(command: list[str]) -> int:
    installed = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    programs = Path(os.environ.get("POSTGRES_BIN") or (installed[-1].parent if installed else "/usr/bin"))
    if not (programs / "initdb").exists():
        print("PostgreSQL's server is not installed", file=sys.stderr)
        return 1 if os.environ.get("CI") == "true" else 77
    with server(programs) as env:

        def sql(text: str) -> str:
            psql = [str(programs / "psql"), "--no-psqlrc", "--quiet", "-At", "--set=ON_ERROR_STOP=1"]
            return subprocess.check_output(psql, input=text, env=env, text=True).strip()

        sql(GUARD.read_text())
        sql(RECORD_TIMEOUT)
        sql("CREATE TABLE invoices (number int); SELECT holdfast_protect('invoices', 'invoices')")
        subprocess.run(command, env=env, check=True)
        assert sql("SELECT count(*) FROM invoices") == "1", "the holder's write was not committed"
        assert sql("SELECT timeout FROM holdfast_fences") != "0", "a frozen holder would block its successor"

        sql("UPDATE holdfast_fences SET fence = fence * 2")
        stale = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
        assert stale.returncode != 0 and "stale fence" in stale.stderr, f"the stale write did not fail: {stale}"
        assert sql("SELECT count(*) FROM invoices") == "1", "the stale write was committed"
    return 0


@contextmanager
def server(programs: Path) -> Iterator[dict[str, str]]:
    """Runs a server that listens only on a Unix socket. Yields the environment for its clients."""
    user = "nobody" if os.geteuid() == 0 else None  # PostgreSQL does not run as root.
    with tempfile.TemporaryDirectory(prefix="pg-") as directory:
        env = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
        env |= {"PGDATA": f"{directory}/data", "PGHOST": directory, "PGUSER": "tests", "PGDATABASE": "postgres"}

        def run(program: str, *arguments: str) -> None:
            command = [str(programs / program), *arguments]
            subprocess.run(command, env=env, cwd=directory, user=user, stdout=subprocess.DEVNULL, check=True)

        if user:
            shutil.chown(directory, user)
        run("initdb", "--no-sync", "--auth=trust", "--username=tests", "--encoding=UTF8", "--locale=C")
        run("pg_ctl", "start", "--log=log", f"--options=-F -k {directory} -c listen_addresses=")
        try:
            yield env
        finally:
            run("pg_ctl", "stop", "--mode=immediate")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
