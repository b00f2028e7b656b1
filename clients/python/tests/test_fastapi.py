"""FastAPI and Starlette under uvicorn."""

import http.client
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

import fenced_write
from support import PATIENCE, ending, eventually, example_with


@pytest.fixture
def serve(start):
    """Starts an app, and returns a function that sends it a request."""

    def serve(app, **options):
        @contextmanager
        def send(path, method="GET"):
            with closing(http.client.HTTPConnection(*listener.getsockname(), timeout=PATIENCE)) as connection:
                connection.request(method, path)
                with connection.getresponse() as response:
                    yield response

        # Disable automatic garbage collection, which an idle process would not trigger either.
        uvicorn = [sys.executable, "-c", "import gc, uvicorn; gc.disable(); uvicorn.main()"]
        start(*uvicorn, app, f"--fd={listener.fileno()}", "--no-access-log", pass_fds=[listener.fileno()], **options)
        return send

    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield serve


@pytest.fixture
def get(serve):
    return serve("fastapi_app:app")


@pytest.fixture
def postgres():
    """A connection to a private server with the fence guard, and the environment for other clients."""
    psycopg = pytest.importorskip("psycopg", exc_type=ImportError)
    if not (initdb := max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)):
        pytest.skip("PostgreSQL is not installed")
    with (
        fenced_write.server(initdb.parent) as env,
        psycopg.connect(host=env["PGHOST"], user=env["PGUSER"], dbname=env["PGDATABASE"], autocommit=True) as db,
    ):
        db.execute(fenced_write.GUARD.read_text())
        yield db, {name: value for name, value in env.items() if name.startswith("PG")}


BANK = """
import holdfast, psycopg
from fastapi import BackgroundTasks

locks, commit = holdfast.Client(timeout=60), psycopg.Connection.commit

def commit_under_the_lock(db):
    assert locks.list_locks("accounts/").locks
    commit(db)

def send_mail(tasks: BackgroundTasks):
    tasks.add_task(lambda: 1 / 0)

psycopg.Connection.commit = commit_under_the_lock
"""


def test_the_manuals_deposit_reports_success_exactly_if_it_is_committed(serve, postgres, tmp_path):
    def deposit():
        with send("/accounts/1/deposit", "POST") as response:
            return response.status, db.execute("SELECT balance FROM accounts WHERE id = 1").fetchone()[0]

    db, env = postgres
    db.execute("CREATE TABLE accounts (id int, balance int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
    db.execute("INSERT INTO accounts VALUES (1, 0), (2, 2)")
    db.execute(fenced_write.RECORD_TIMEOUT)
    app = example_with("FastAPI()").replace("FastAPI()", "FastAPI(dependencies=[Depends(send_mail)])")
    (tmp_path / "bank.py").write_text(BANK + app)
    send = serve("bank:api", env=env)
    assert deposit() == (200, 1), "a background task that fails must not roll the deposit back"
    assert db.execute("SELECT timeout FROM holdfast_fences").fetchall() == [("1min",)]
    assert deposit() == (500, 1), "a commit that violates the constraint must fail the request"
    db.execute("DELETE FROM accounts WHERE id = 2")
    assert deposit() == (200, 2)
    db.execute("UPDATE holdfast_fences SET fence = fence * 2")
    assert deposit() == (500, 2), "a stale fence must fail the request"


REPOSITORY = """
import asyncio, holdfast, psycopg
from fastapi import BackgroundTasks

locks = holdfast.Client(timeout=60)

def send_mail(tasks: BackgroundTasks):
    tasks.add_task(asyncio.Event().wait)
"""


def test_the_manuals_deposit_commits_under_the_lock_through_a_repository(serve, postgres, tmp_path):
    db, env = postgres
    db.execute("CREATE TABLE accounts AS SELECT 1 AS id, 0 AS balance")
    app = example_with("FastAPI()")
    for old, new in [
        ("FastAPI()", "FastAPI(dependencies=[Depends(send_mail)])"),
        ("@api.post", "def repository(db=Depends(database)):\n    return db\n\n@api.post"),
        ("    db=Depends(database,", "    db=Depends(repository),\n    unused=Depends(database,"),
    ]:
        assert old in app
        app = app.replace(old, new)
    (tmp_path / "bank.py").write_text(REPOSITORY + app)
    send = serve("bank:api", env=env)
    for deposits in (1, 2):
        # The lock is released before the response, but the repository's connection outlives the background task.
        with send("/accounts/1/deposit", "POST") as response:
            assert (response.status, *db.execute("SELECT balance FROM accounts").fetchone()) == (200, deposits)


@pytest.mark.parametrize("paths", [["/train"] * 48, [f"/accounts/{number % 4}" for number in range(120)]])
def test_dependencies_hold_their_locks_in_every_request_and_leave_none(get, locks, name, paths):
    def body(path):
        with get(path) as response:
            return response.read()

    with ThreadPoolExecutor(16) as users:
        assert set(users.map(body, paths)) == {b"true"}
    eventually(lambda: not locks.list_locks(name).locks)


@pytest.mark.parametrize("holder", ["generator", "dependency"])
def test_a_streaming_response_releases_when_its_reader_has_gone(get, locks, name, holder):
    with get(f"/stream/{holder}/1") as response:
        assert [response.readline() for _ in range(3)] == [b"row\n"] * 3
        assert locks.get(f"{name}/accounts/1").holders
    assert ending(locks, f"{name}/accounts/1") == "released"
