"""The commands of docs/operate/sites.md move real nodes to the standby site and back."""

import json
import re
import shutil

from cluster import ROOT, eventually
from control_plane import PATIENCE_S
from kubelet import KubeletTest

MAIN = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
STANDBY = ["10.1.0.4", "10.1.0.5", "10.1.0.6"]


class Sites(KubeletTest):
    def at(self, machine, script):
        """Runs a script on a simulated machine, which is a directory and a set of loopback ports."""
        script = f"export HOLDFAST_ENDPOINTS=http://{machine}:7101 HOLDFAST_TIMEOUT=60s HOLDFAST_LOG_LEVEL=error\n{script}"
        script = re.sub(r"(10\.[\d.]+):(\d+)", lambda it: self.address(it[1], int(it[2])), script)
        return ["sh", "-ec", script.replace("/var/lib/holdfast", machine)]

    def start(self, machine, node_id, command):
        command = re.sub(r"listen [\d.]+", f"listen {machine}", re.sub(r"--node-id \d+", f"--node-id {node_id}", command))
        self.nodes[machine] = self.spawn(*self.at(machine, f"exec {command}"))

    def ask(self, machine, command):
        return json.loads(self.run_here(*self.at(machine, f"holdfast {command} --json")))

    def wait_until_ready(self, machine):
        probe = self.at(machine, f"holdfast healthcheck --url http://{machine}:7101/readyz")
        eventually(f"{machine} is ready", lambda: self.try_here(*probe).returncode == 0)

    def wipe(self, site):
        for machine in site:
            self.nodes[machine].kill()
            self.nodes[machine].wait(PATIENCE_S)
            shutil.rmtree(self.directory / machine)

    def test_a_hold_at_the_standby_site_outlasts_the_way_back(self):
        learner, recover, join, remove = re.findall(r"(?s)```sh\s+(.*?)```", (ROOT / "docs/operate/sites.md").read_text())
        alone = join.split("\\")[0]
        members = ",".join(f"{node_id}={machine}:7201" for node_id, machine in enumerate(MAIN, 1))
        for node_id, machine in enumerate(MAIN, 1):
            self.start(machine, node_id, f"{alone} --initial-cluster {members}")
        standby = STANDBY[0]
        self.start(standby, 4, learner)
        self.wait_until_ready(standby)

        self.wipe(MAIN)
        self.nodes[standby].terminate()
        self.nodes[standby].wait(PATIENCE_S)
        self.run_here(*self.at(standby, recover))
        self.start(standby, 4, alone)
        self.wait_until_ready(standby)
        hold = self.ask(standby, "acquire db --ttl 1h")

        for node_id, machine in enumerate(STANDBY[1:] + MAIN, 5):
            self.start(machine, node_id, join)
            self.ask(standby, f"cluster add {node_id}")
        self.run_here(*self.at(standby, remove))
        self.wipe(STANDBY)
        self.start(standby, 10, learner)
        self.wait_until_ready(standby)
        self.assertEqual(self.ask(MAIN[0], f"renew db --token {hold['token']}")["fence"], hold["fence"])
        votes = {member["id"]: member["voter"] for member in self.ask(MAIN[0], "cluster status")["members"]}
        self.assertEqual(votes, {7: True, 8: True, 9: True, 10: False})
