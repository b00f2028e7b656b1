#!/usr/bin/env python3
"""The conformance driver of lock.sh. Run it with `--features ''`."""

import json
import os
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

# The job prints its fence, and runs until its input ends.
JOB = ["sh", "-c", 'echo "$HOLDFAST_FENCE"; cat; echo finished']


def emit(event: str, **fields: object) -> None:
    """Writes one event."""
    os.write(1, json.dumps({"event": event, **fields}).encode() + b"\n")


def report(script: subprocess.Popen[bytes]) -> None:
    """Translates what the script does into events. Its output ends only when the job has ended too."""
    assert script.stdout and script.stderr
    if fence := script.stdout.readline():
        emit("acquired", fence=int(fence))
    finished = script.stdout.read()
    problem = next((json.loads(line) for line in script.stderr if line.startswith(b"{")), None)
    match script.wait():
        case 0:
            emit("released")
        case 75 if problem:
            emit("failed", error="busy", holder=problem["holder"]["owner"])
        case 76 if fence and not finished:
            emit("lost")
        case 76:
            emit("failed", error="lost")
        case 69 if problem:
            emit("failed", error="refused", code=problem["code"])
        case 69:
            emit("failed", error="unreachable")


def main(offset_fd: int) -> None:
    """Runs lock.sh, patched to add the offsets in the file `offset_fd` to its clock."""
    source = Path(__file__).with_name("lock.sh").read_text()
    source = source.replace("* 10))", f"* 10 $(</proc/{os.getpid()}/fd/{offset_fd})))")
    for line in sys.stdin:
        match json.loads(line):
            case {"command": "acquire", "name": name, "ttl_ms": ttl_ms}:
                command = ["bash", "-c", source, "lock.sh", name, str(ttl_ms // 1000), *JOB]
                script = subprocess.Popen(
                    command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE
                )
                threading.Thread(target=report, args=[script], daemon=True).start()
            case {"command": "release"}:
                assert script.stdin
                script.stdin.close()
            case {"command": "advance", "ms": ms}:
                os.write(offset_fd, f"+{ms}".encode())
                emit("advanced")


if __name__ == "__main__":
    with tempfile.TemporaryFile() as offset:
        main(offset.fileno())
