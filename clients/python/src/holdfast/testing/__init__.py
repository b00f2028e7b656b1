"""Locks in memory, for the tests of code that uses Holdfast.

Example:
    def test_the_report_is_skipped_while_another_machine_runs_it(fake_locks):
        fake_locks.make_busy("nightly-report")
        assert nightly_report() is None
"""

from ._client import FakeClient

__all__ = ["FakeClient"]
