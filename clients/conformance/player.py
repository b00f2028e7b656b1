"""Plays the steps of a case. README.md describes the format."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol
from urllib.parse import parse_qsl

Json = dict[str, Any]

STEP_TIMEOUT_S = 20.0
QUIET_S = 0.4
READY: tuple[Json, Json] = ({"path": "/readyz"}, {"status": 200, "json": {"status": "ready"}})


class Failure(Exception):
    """The client did not do what a step expects."""


@dataclass
class Request:
    """A request that a scripted node has received."""

    node: int
    method: str
    target: str
    body: bytes
    open: bool = True
    answer: Json | None = None
    age_ms: float = 0
    headers: dict[str, str] = field(default_factory=dict)

    def fields(self) -> Json:
        """Returns the request as a JSON object, to match patterns against."""
        path, _, query = self.target.partition("?")
        try:
            body = json.loads(self.body or b"null")
        except ValueError:
            body = repr(self.body)
        head = {"node": self.node, "method": self.method, "path": path, "query": dict(parse_qsl(query))}
        elapsed = self.headers.get("holdfast-elapsed-ms")
        elapsed_ms = int(elapsed) if elapsed and elapsed.isdecimal() else elapsed
        return {**head, "body": body, "elapsed_ms": elapsed_ms, "open": self.open, "age_ms": int(self.age_ms)}


@dataclass
class Handshakes:
    """How long the nodes wait before they read from a new connection, and how many they have accepted."""

    delay_ms: float = 0
    count: int = 0


class Subject(Protocol):
    """A client under test, with the nodes that it talks to."""

    requests: list[Request]
    outputs: list[Json]
    handshakes: Handshakes

    def send(self, command: Json) -> None:
        """Gives the driver a command."""

    def poll(self) -> float:
        """Delivers the responses and lets the client run briefly. Returns the seconds that have passed."""


class Player:
    """One run of one case."""

    def __init__(self, subject: Subject, features: Collection[str]) -> None:
        self._subject = subject
        self._features = features
        self._variables: Json = {}
        self._standing_answers = [READY]

    def play(self, case: Json) -> None:
        """Raises `Failure` at the first step that fails."""
        for number, step in enumerate(case["steps"], 1):
            try:
                self._step(step)
            except Failure as failure:
                lines = [f"step {number}: {failure}", json.dumps(step), f"variables: {self._variables}"]
                lines += [f"request: {it.fields()} -> {it.answer}" for it in self._subject.requests]
                lines += [f"unconsumed event: {it}" for it in self._subject.outputs]
                raise Failure("\n    ".join(lines)) from None

    def _step(self, step: Json) -> None:
        match step:
            case {"do": command}:
                self._standing_answers = [READY]
                self._subject.send(command)
            case {"advance_ms": ms}:
                self._step({"do": {"command": "advance", "ms": ms}})
                self._take_output({"event": "advanced"})
            case {"request": pattern}:
                self._await(
                    lambda: len(self._unanswered(pattern)) >= step.get("count", 1),
                    "no matching request arrived",
                    step.get("within_ms", STEP_TIMEOUT_S * 1000) / 1000,
                )
                if "answer" in step:
                    self._answer(pattern, step["answer"])
                    if not step.get("once"):
                        self._standing_answers.append((pattern, step["answer"]))
            case {"handshake_ms": ms}:
                self._subject.handshakes.delay_ms, self._subject.handshakes.count = ms, 0
            case {"connections_max": limit, "quiet_ms": ms}:
                self._await_last_connection(limit, ms / 1000)
            case {"output": pattern}:
                self._take_output(pattern)
            case {"no_request": pattern}:
                if self._happens(lambda: self._unanswered(pattern), QUIET_S):
                    raise Failure("the client sent this request")
            case {"no_output": pattern}:
                if self._happens(lambda: self._outputs(pattern), QUIET_S):
                    raise Failure("the driver wrote this event")
            case {"status": _} | {"await_status": _} if "status" not in self._features:
                pass
            case {"status": pattern}:
                if not self._matches(pattern, status := self._status()):
                    raise Failure(f"the status is {status}")
            case {"await_status": pattern}:
                self._await(lambda: self._matches(pattern, self._status()), "the status never matched")
            case _:
                raise Failure("unknown step")

    def _await_last_connection(self, limit: int, quiet_s: float) -> None:
        while self._subject.handshakes.count <= limit:
            if not self._connects_within(quiet_s):
                return
        raise Failure(f"the client opened {self._subject.handshakes.count} connections")

    def _connects_within(self, seconds: float) -> bool:
        before = self._subject.handshakes.count
        return self._happens(lambda: self._subject.handshakes.count > before, seconds)

    def _status(self) -> Json:
        self._subject.send({"command": "status"})
        return self._take_output({"event": "status"})

    def _take_output(self, pattern: Json) -> Json:
        self._await(lambda: self._outputs(pattern), f"no event {json.dumps(pattern)} arrived")
        output = self._outputs(pattern)[0]
        self._subject.outputs.remove(output)
        return output

    def _await(self, condition: Callable[[], object], otherwise: str, seconds: float = STEP_TIMEOUT_S) -> None:
        if not self._happens(condition, seconds):
            raise Failure(f"{otherwise} within {seconds:g} s")

    def _happens(self, condition: Callable[[], object], within: float) -> bool:
        while within > 0:
            earlier = self._subject.requests.copy()
            passed = self._subject.poll()
            within -= passed
            for request in earlier:
                request.age_ms += passed * 1000
            for pattern, answer in self._standing_answers:
                self._answer(pattern, answer)
            if condition():
                return True
        return False

    def _answer(self, pattern: Json, answer: Json) -> None:
        for request in self._unanswered(pattern):
            request.answer = fill(answer, self._variables)

    def _unanswered(self, pattern: Json) -> list[Request]:
        return [it for it in self._subject.requests if it.answer is None and self._matches(pattern, it.fields())]

    def _outputs(self, pattern: Json) -> list[Json]:
        return [it for it in self._subject.outputs if self._matches(pattern, it)]

    def _matches(self, pattern: Json, value: Json) -> bool:
        variables = dict(self._variables)
        if not matches(pattern, value, variables):
            return False
        self._variables = variables
        return True


def matches(pattern: Any, value: Any, variables: Json) -> bool:
    """Whether the value fits the pattern. Binds new variables."""
    match pattern:
        case {"$between": [low, high]}:
            return isinstance(value, int | float) and bool(low <= value <= high)
        case {"$one_of": choices}:
            return value in choices
        case dict():
            return isinstance(value, dict) and all(
                matches(it, value.get(key), variables) for key, it in pattern.items()
            )
        case list() if isinstance(value, list) and len(value) == len(pattern):
            return all(matches(it, item, variables) for it, item in zip(pattern, value, strict=True))
        case str() if pattern.startswith("$"):
            if value is not None and value not in variables.values():
                variables.setdefault(pattern, value)
            return pattern in variables and bool(variables[pattern] == value)
        case _:
            return bool(pattern == value)


def fill(template: Any, variables: Json) -> Any:
    """Replaces the variables of a response by their values."""
    match template:
        case dict():
            return {key: fill(it, variables) for key, it in template.items()}
        case list():
            return [fill(it, variables) for it in template]
        case str():
            return variables.get(template, template)
        case _:
            return template


def body_of(answer: Json) -> bytes:
    """The body that a node sends for this answer."""
    return (json.dumps(answer["json"]) if "json" in answer else str(answer["text"])).encode()


def load_cases() -> list[Json]:
    """All cases of the kit."""
    files = sorted(Path(__file__).with_name("cases").glob("*.json"))
    return [case for file in files for case in json.loads(file.read_bytes())]
