"""Follows the nightly job tutorial as an ordinary user. Only the installation of tools and the build are left out."""

import json
import re
import shutil

from tutorial import HOLDFAST, REPOSITORY, Tutorial


class NightlyJob(Tutorial):
    page = "nightly-job.md"

    def test_the_job_runs_once_and_a_paused_worker_cannot_overwrite_its_result(self) -> None:
        self.start_servers()
        self.send_requests()
        self.shell.run(self.block("cat > worker"))
        self.assert_shown(self.shell.try_run(self.block("by hand")), self.block("unguarded write"))
        self.assert_shown(self.shell.run(self.block("WORK_SECONDS=25")), self.block("already done"))
        self.pause_the_holder()
        self.assertIn("release: ok", self.shell.run("WORK_SECONDS=0 ./worker 'reports/first half' worker-a"))
        self.fail_a_job_and_retry_with_an_unreachable_node()
        self.shell.run(self.block("exit"))
        self.shell.wait_until("! pgrep -x 'holdfast|postgres'")
        self.assertEqual(self.blocks, [])

    def start_servers(self) -> None:
        self.shell = self.machine("laptop")
        self.block("cargo build")
        (self.shell.home / "target/debug").mkdir(parents=True)
        shutil.copy(HOLDFAST, self.shell.home / "target/debug/holdfast")
        shutil.copytree(REPOSITORY / "guards", self.shell.home / "guards")
        self.shell.run("chown -R nobody .; exec setpriv --reuid nobody --regid nogroup --clear-groups bash")
        self.shell.run(self.block("pg_virtualenv"))
        self.shell.run("set -m")  # Enables job control, as in a terminal.
        self.shell.run(self.block("holdfast dev"))

    def send_requests(self) -> None:
        acquired, renewed, released = map(json.loads, self.shell.run(self.block("api acquire")).splitlines())
        self.assertEqual(acquired.keys(), json.loads(self.block("fence")).keys(), acquired)
        self.assertEqual(renewed.get("fence"), acquired["fence"], renewed)
        self.assertTrue(released.get("released"), released)

    def pause_the_holder(self) -> None:
        self.assertIn("worker-a: acquired", self.shell.try_run(self.block("kill -STOP")))
        self.assertIn("worker-a", self.shell.run("jobs -s"))
        self.assert_shown(self.shell.run(self.block("worker-b")), self.block("waiting"))
        resumed = self.shell.try_run(self.block("fg"))
        self.assertIn("stale fence", resumed)
        self.assertIn("[status 1]", resumed)
        self.assertEqual(self.shell.run(self.block("SELECT")), self.block("worker-b"))

    def fail_a_job_and_retry_with_an_unreachable_node(self) -> None:
        failed = self.shell.try_run("PGDATABASE=missing ./worker retried worker-a")
        self.assertIn("release: ok", failed)
        self.assertNotIn("[status 0]", failed)
        self.assertIn("acquired", self.shell.run("sed -i s/:7101/:7100/ worker; ./worker retried worker-b"))

    def assert_shown(self, output: str, shown: str) -> None:
        """The page's lines must appear in order. Fences and the number of waits and renewals may differ."""
        lines = [re.sub(r"\d+", r"\\d+", re.escape(line)) for line in shown.splitlines()]
        self.assertRegex(output, "(?s)" + ".*".join(lines))
