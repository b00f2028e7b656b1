"""Containers run scripts from the clone, so its files must be the same on every operating system."""

import tempfile
import unittest
from pathlib import Path

from commands import run

REPOSITORY = Path(__file__).resolve().parents[3]


class Clone(unittest.TestCase):
    def test_the_settings_of_git_for_windows_change_no_file(self) -> None:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, autocrlf, symlinks in [("linux", "false", "true"), ("windows", "true", "false")]:
            git = ["git", "-c", f"core.autocrlf={autocrlf}", "-c", f"core.symlinks={symlinks}"]
            run(*git, "checkout-index", "--all", f"--prefix={directory}/{name}/", cwd=REPOSITORY)
        run("diff", "--recursive", "--brief", "linux", "windows", cwd=directory)

    def test_git_would_normalize_the_line_endings_of_no_fixture(self) -> None:
        files = [line.split() for line in run("git", "ls-files", "--eol", cwd=REPOSITORY).splitlines()]
        changed = [path for _, endings, attribute, *_, path in files if endings in ("w/crlf", "w/mixed") and attribute != "attr/-text"]
        self.assertEqual(changed, [], "to keep their carriage returns, mark these files as -text in .gitattributes")
