"""`scripts/demo redis` and `scripts/demo move`, and which Python the script chooses."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from paths import HERE


@pytest.mark.holdfast_only
def test_the_demo_shows_two_holders_with_redis_and_one_with_holdfast(tmp_path):
    command = [HERE / "../../scripts/demo", "redis", "--binary", os.environ["HOLDFAST_BINARY"]]
    done = subprocess.run(command, env=os.environ | {"TMPDIR": str(tmp_path)}, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    lines = [line.strip() for line in done.stdout.splitlines()]
    assert [line.removeprefix("worker ") for line in lines if line.startswith("worker ")] == [
        "A holds the lock",
        "B holds the lock",
        "A finishes its work, and only then finds that it lost the lock",
        "A holds the lock",
        "B cannot acquire the lock",
        "A has released the lock",
        "B holds the lock",
    ]
    assert lines[-1] == "PASSED: concurrent lock holders: 2 with Redis, 1 with Holdfast"
    assert not list(tmp_path.iterdir())


@pytest.mark.holdfast_only
def test_the_demo_of_the_migration_passes():
    command = [HERE / "../../scripts/demo", "move", "--binary", os.environ["HOLDFAST_BINARY"]]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.splitlines()[-1].startswith("PASSED")


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """A clone whose demo only prints Python's version. Its `python3` claims to be 3.11, and redis-py is missing."""
    files = {
        "bin/python3": f'#!/bin/sh\nPYTHONPATH="{tmp_path}/old" exec "{sys.executable}" "$@"',
        "old/sitecustomize.py": "import sys; sys.version_info = (3, 11, 2, 'final', 0)",
        "modules/redis.py": "raise ImportError",
        "examples/redis/demo.py": "import sys; print(sys.version_info[:2])",
        "tests/redis/requirements.txt": "",
        "scripts/demo": (HERE / "../../scripts/demo").read_text(),
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    for tool in "bash", "dirname", "grep", "realpath":
        (tmp_path / "bin" / tool).symlink_to(str(shutil.which(tool)))
    return tmp_path


def run_demo(project: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    environment = {"PATH": f"{project}/bin", "PYTHONPATH": f"{project}/modules", "PIP_NO_INDEX": "1"}
    return subprocess.run([project / "scripts/demo", *arguments], env=environment, capture_output=True, text=True)


@pytest.mark.parametrize("demo", ["redis", "move", "console"])
def test_an_old_python_is_reported_before_the_build(project: Path, demo: str) -> None:
    done = run_demo(project, demo)
    assert done.returncode == 69
    assert "needs Python 3.15 or newer" in done.stderr


def test_a_newer_python_replaces_an_old_environment_once(project: Path) -> None:
    (project / "bin/python3.15").symlink_to(Path(sys.executable).resolve())
    venv = project / "target/demo-python"
    (venv / "bin").mkdir(parents=True)
    (venv / "bin/python").symlink_to(project / "bin/python3")
    for is_kept in False, True:
        (venv / "marker").touch()
        done = run_demo(project, "redis", "--binary", sys.executable)
        assert done.stdout == f"{sys.version_info[:2]}\n", done.stderr
        assert (venv / "marker").exists() == is_kept


def test_an_environment_whose_creation_was_interrupted_is_replaced(project: Path) -> None:
    python = project / "bin/python3.15"
    python.symlink_to(Path(sys.executable).resolve())
    venv = project / "target/demo-python"
    subprocess.run([python, "-m", "venv", "--without-pip", venv], check=True)
    partial_pip = next(venv.glob("lib/*/site-packages")) / "pip"
    partial_pip.mkdir()
    (partial_pip / "__init__.py").touch()
    done = run_demo(project, "redis", "--binary", sys.executable)
    assert done.stdout == f"{sys.version_info[:2]}\n", done.stderr
