"""FastAPI and Starlette under uvicorn."""

import http.client
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest

from support import PATIENCE, ending, eventually


@pytest.fixture
def get(start):
    @contextmanager
    def get(path):
        with closing(http.client.HTTPConnection(*listener.getsockname(), timeout=PATIENCE)) as connection:
            connection.request("GET", path)
            with connection.getresponse() as response:
                yield response

    with socket.create_server(("127.0.0.1", 0)) as listener:
        # Disable automatic garbage collection, which an idle process would not trigger either.
        uvicorn = [sys.executable, "-c", "import gc, uvicorn; gc.disable(); uvicorn.main()"]
        start(*uvicorn, "fastapi_app:app", f"--fd={listener.fileno()}", "--no-access-log", pass_fds=[listener.fileno()])
        yield get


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
