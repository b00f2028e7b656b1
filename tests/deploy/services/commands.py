"""Runs commands whose failure fails the test."""

import os
import subprocess

from waiting import PATIENCE_S


def run(*command, variables=None, cwd=None):
    """Returns the output. The caller's own settings for Holdfast and Compose do not reach the command."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("HOLDFAST_", "COMPOSE_"))}
    environment = inherited | (variables or {})
    done = subprocess.run(command, env=environment, cwd=cwd, capture_output=True, text=True, timeout=PATIENCE_S)
    assert done.returncode == 0, (
        f"{' '.join(map(str, command))} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
    )
    return done.stdout
