"""The examples of the manual."""

import sys

from support import examples


def test_the_examples_run_as_they_are_written(start):
    code = [it for it in examples() if "import psycopg" not in it]  # See test_frameworks.py.
    code.append("""
from holdfast.testing import FakeClient
with FakeClient() as fake, fake.installed():
    test_the_report_is_skipped_while_another_machine_runs_it(fake)
assert sync.max_retries is None
assert holdfast.Unreachable in sync.autoretry_for
""")
    program = start(sys.executable, "-c", "\n".join(code))
    assert program.line().startswith("storing 1 with fence")
    assert program.wait() == 0


def test_the_examples_of_the_packages_readme_run_as_they_are_written(start):
    program = start(sys.executable, "-c", "\n".join(examples("clients/python/README.md")))
    assert program.wait() == 0


def test_the_example_of_the_readme_runs_as_it_is_written(start):
    [example] = examples("README.md")
    program = start(sys.executable, "-c", example)
    assert program.line().startswith("working with fence")
    assert program.wait() == 0
