"""Validates responses against /openapi.json in states that schemathesis rarely reaches with random names and tokens.

tests/deploy/openapi starts the node.
"""

import json
import os
import socket
from typing import Any

import jsonschema_rs
import pytest
import requests

URL = os.environ["NODE_URL"]
TOKEN = "a-token-for-these-tests"
DAY_MS = 86_400_000


def tighten(schema: dict[str, Any]) -> dict[str, Any]:
    """Turns integer formats, which validators ignore, into limits."""
    for name, bits in [("int32", 31), ("int64", 63)]:
        if schema.get("format") == name:
            schema.setdefault("maximum", 2**bits - 1)
    return schema


DOCUMENT = requests.get(f"{URL}/openapi.json", timeout=30).json(object_hook=tighten)


def validate(schema: dict[str, Any], value: Any) -> None:
    jsonschema_rs.validate({**schema, "components": DOCUMENT["components"]}, value)


def call(path: str, name: str = "", body: dict[str, Any] | None = None, status: int = 200, **query: str) -> Any:
    """Sends a request, which is a POST if it has a body, and returns the validated response."""
    method = "get" if body is None else "post"
    response = requests.request(method, URL + path.format(name=name, id=name), json=body, params=query, timeout=30)
    assert response.status_code == status, response.text
    content = DOCUMENT["paths"][path][method]["responses"][str(status)]["content"]
    validate(content[response.headers["content-type"]]["schema"], response.json())
    return response.json()


def check_views(name: str) -> None:
    for path, item in DOCUMENT["paths"].items():
        if "{name}" in path and "get" in item:
            call(path, name)
    for path in ["/v1/locks", "/v1/overview", "/v1/activity", "/v1/sessions", "/v1/runs", "/v1/redis/overview"]:
        call(path)
    for holder in call("/v1/locks/{name}", name)["holders"]:
        call("/v1/holds", owner=holder["owner"])


@pytest.mark.parametrize(
    "options",
    [
        {"mode": "shared"},
        {"metadata": {"nested": [None, 1.5]}},
        {"limit": 1_000_000, "permits": 3},
        {"min_hold_ms": DAY_MS, "max_hold_ms": 366 * DAY_MS},
        {"once": {"period_ms": 366 * DAY_MS}},
        {"schedule": "0 0 29 2 * Europe/Berlin"},
    ],
)
def test_holds_with_options_match_the_schema(options: dict[str, Any]) -> None:
    name = "-".join(options)
    token = call("/v1/locks/{name}/acquire", name, {"ttl_ms": DAY_MS, **options})["token"]
    call("/v1/locks/{name}/acquire", name, {"owner": "rival", "wait_ms": 1}, status=409)
    call("/v1/locks/{name}/renew", name, {"token": token})
    call("/v1/locks/{name}/attempt", name, {"token": token})
    check_views(name)
    call("/v1/locks/{name}/release", name, {"token": token, "done": True})
    call("/v1/locks/{name}/attempt", name, {"token": token})
    check_views(name)


def test_an_election_in_a_session_and_its_forced_end_match_the_schema() -> None:
    name = "election"
    since = call("/v1/locks")["seq"]
    session = call("/v1/sessions", body={"token": TOKEN, "ttl_ms": DAY_MS})["id"]
    lead = call("/v1/elections/{name}/campaign", name, {"session": session, "session_token": TOKEN, "delay_ms": 300_000})
    call("/v1/sessions/{id}", session)
    for value in [[1], "text", None]:
        call("/v1/elections/{name}/proclaim", name, {"token": lead["token"], "value": value})
        check_views(name)
    call("/v1/locks/{name}/force-release", name, {"fence": lead["fence"], "reason": "a test"})
    assert call("/v1/sessions/{id}/renew", session, {"token": TOKEN})["forced"]
    call("/v1/locks/{name}/acquire", name, {}, status=409)
    check_views(name)

    with requests.get(f"{URL}/v1/events?name={name}&since={since}", stream=True, timeout=30) as stream:
        for event in (json.loads(line[5:]) for line in stream.iter_lines() if line.startswith(b"data:")):
            validate({"$ref": "#/components/schemas/LockEvent"}, event)
            if event.get("reason") == "a test":
                return
    pytest.fail("the stream ended before the event of the forced release")


@pytest.mark.parametrize(
    "command",
    ["SET forever value NX", f"SET distant value NX PX {9 * 10**18}", "RPUSH list value"],
)
def test_redis_keys_match_the_schema(command: str) -> None:
    port = int(os.environ["REDIS_URL"].rpartition(":")[2])
    with socket.create_connection(("127.0.0.1", port), timeout=30) as connection:
        connection.sendall(f"{command}\r\n".encode())
        assert connection.makefile().readline().strip() in ("+OK", ":1")
        name = command.split()[1]
        call("/v1/locks/{name}/acquire", name, {}, status=409)
        check_views(name)


@pytest.mark.parametrize("options", [{"mode": "shared", "limit": 1}, {"permits": 1}])
def test_the_schema_and_the_server_both_reject_contradictory_options(options: dict[str, Any]) -> None:
    body = {"locks": [{"name": "contradictory", **options}]}
    call("/v1/acquire", body=body, status=400)
    with pytest.raises(jsonschema_rs.ValidationError):
        validate({"$ref": "#/components/schemas/AcquireManyRequest"}, body)


def test_the_schema_and_the_server_both_reject_a_schedule_with_an_interval() -> None:
    body = {"schedule": "0 4 * * * Europe/Berlin", "once": {"period_ms": DAY_MS}}
    call("/v1/locks/{name}/acquire", "contradictory", body, status=400)
    with pytest.raises(jsonschema_rs.ValidationError):
        validate({"$ref": "#/components/schemas/AcquireRequest"}, body)
