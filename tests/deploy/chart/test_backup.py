"""The manual's CronJob stores a backup at a real S3 server, SeaweedFS, and a new cluster starts from it."""

import json
import shutil
from subprocess import DEVNULL

from cluster import ROOT, eventually
from control_plane import free_ports
from kubelet import KubeletTest

# Like the dash of Debian 12, whichever shell this machine has.
SH_WITHOUT_PIPEFAIL = """#!/bin/sh
case "$*" in *pipefail*) exit 2 ;; esac
exec /bin/sh "$@"
"""


class Backup(KubeletTest):
    def start_s3(self):
        """Returns rclone's settings for the server."""
        identity = {"name": "test", "credentials": [{"accessKey": "test", "secretKey": "test"}], "actions": ["Admin"]}
        (self.directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
        names = [f"{part}.{port}" for part in ["master", "volume", "filer", "s3"] for port in ["port", "port.grpc"]]
        ports = dict(zip(names, free_ports(len(names)), strict=True))
        self.spawn(
            "weed", "-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
            "-master.peers=none", "-master.volumeSizeLimitMB=8", "-volume.max=50", "-volume.minFreeSpace=1MiB",
            "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
            *(f"-{name}={port}" for name, port in ports.items()), stdout=DEVNULL, stderr=DEVNULL,
        )  # fmt: skip
        return {
            "RCLONE_S3_PROVIDER": "SeaweedFS",
            "RCLONE_S3_ENDPOINT": f"http://127.0.0.1:{ports['s3.port']}",
            "RCLONE_S3_ACCESS_KEY_ID": "test",
            "RCLONE_S3_SECRET_ACCESS_KEY": "test",
        }

    def run_job(self, name):
        self.kubectl("create", "job", name, "--from=cronjob/holdfast-backup")
        return self.run_pod(name)

    def test_a_cluster_is_restored_from_s3(self):
        settings = self.start_s3()
        self.kubectl("create", "secret", "generic", "s3", *(f"--from-literal={key}={it}" for key, it in settings.items()))
        rclone = {**settings, "PATH": self.variables["PATH"], "HOME": self.directory}
        page = (ROOT / "docs/operate/kubernetes.md").read_text()
        (self.directory / "values.yaml").write_text(page.split("## Backups")[1].split("```")[1].removeprefix("yaml"))
        self.make_certs()
        self.helm("replicas=1", "--values", self.directory / "values.yaml")
        self.start_nodes(1)
        fence = self.as_operator("acquire", "db", "--ttl=1h")["fence"]
        eventually("S3 serves", lambda: self.try_here("rclone", "copy", "values.yaml", ":s3:probe", env=rclone).returncode == 0)

        self.output(self.run_job("first"))
        self.nodes["holdfast-0"].kill()
        (name,) = self.run_here("rclone", "lsf", ":s3:backups", env=rclone).split()
        self.assertRegex(name, r"^holdfast-\d{8}T\d{6}Z\.hfbackup$")
        self.run_here("rclone", "copy", f":s3:backups/{name}", ".", env=rclone)
        peer = self.address("restored", 7201)
        node = ["--node-id=1", "--data-dir=restored", f"--initial-cluster=1={peer}"]
        self.run_here("holdfast", "restore", name, *node)
        addresses = [f"--listen={self.address('restored')}", f"--peer-listen={peer}"]
        self.spawn("holdfast", "serve", "--certs=ca/node", "--log-level=error", *node, *addresses)
        self.assertEqual(self.as_operator("get", "db", pod="restored")["holders"][0]["fence"], fence)

    def test_a_job_fails_with_its_command_and_runs_none_without_a_backup(self):
        values = "replicas=1,backup.cronJob.enabled=true,backup.cronJob.command=echo '$$ \"ran\"'\nfalse\ntrue"
        self.make_certs()
        self.helm(values)
        self.start_nodes(1)
        done = self.run_job("failing")
        self.assertEqual((done.returncode, done.stdout), (1, '$$ "ran"\n'))

        self.helm(f"{values},backup.cronJob.certSecret=holdfast-client")
        done = self.run_job("refused")
        self.assertEqual((done.returncode, done.stdout), (77, ""))

    def test_a_failed_pipe_fails_the_job_with_any_shell(self):
        self.make_certs()
        self.helm("backup.cronJob.enabled=true,backup.cronJob.command=(cat; exit $STATUS) | cat")
        self.kubectl("create", "job", "piped", "--from=cronjob/holdfast-backup")
        pod = self.pending_pod("piped")
        command, _ = self.local_process(pod, pod["spec"]["containers"][0])
        (self.mount(pod, {"name": "scratch"}) / "backup").write_text("locks")
        tools = self.directory / "bin"
        for tool in ["cat", "date", "bash"]:
            (tools / tool).symlink_to(shutil.which(tool))
        (tools / "sh").write_text(SH_WITHOUT_PIPEFAIL)
        (tools / "sh").chmod(0o755)

        def assert_ends_like_the_pipes_first_command():
            for status in [0, 3]:
                done = self.try_here(*command, env={"PATH": tools, "STATUS": str(status)})
                self.assertEqual((done.returncode, done.stdout), (status, "locks"), done.stderr)

        assert_ends_like_the_pipes_first_command()

        (tools / "bash").unlink()
        done = self.try_here(*command, env={"PATH": tools, "STATUS": "0"})
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn("an image that has bash", done.stderr)

        (tools / "sh").unlink()
        (tools / "sh").symlink_to(shutil.which("bash"))
        assert_ends_like_the_pipes_first_command()
