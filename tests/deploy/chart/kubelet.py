"""Runs the containers of pods as processes, with directories for their volumes and loopback for their addresses."""

import base64
import collections
import json
import os
import re
import subprocess
import tempfile
from pathlib import Path

from cluster import ROOT, NamespaceTest, environment, eventually
from control_plane import PATIENCE_S, free_ports

HOLDFAST = os.environ["HOLDFAST_BINARY"]


class KubeletTest(NamespaceTest):
    def setUp(self):
        super().setUp()
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.ports = collections.defaultdict(lambda: free_ports(1)[0])
        self.nodes = {}
        (self.directory / "bin").mkdir()
        (self.directory / "bin/holdfast").symlink_to(HOLDFAST)
        self.variables = {**environment(), "PATH": f"{self.directory}/bin:{os.environ['PATH']}"}

    def try_here(self, *command, env=None):
        options = {"capture_output": True, "text": True, "timeout": PATIENCE_S}
        return subprocess.run(command, cwd=self.directory, env=env or self.variables, **options)

    def run_here(self, *command, env=None):
        return self.output(self.try_here(*command, env=env))

    def spawn(self, *command, env=None, **options):
        process = self.enterContext(subprocess.Popen(command, cwd=self.directory, env=env or self.variables, **options))
        self.addCleanup(process.kill)
        return process

    def make_certs(self):
        secrets = self.run_here(ROOT / "deploy/kubernetes/make-certs", "--operator", self.namespace, "ca")
        self.kubectl("apply", "--filename=-", stdin=secrets)

    def address(self, pod="holdfast-0", port=7101):
        return f"127.0.0.1:{self.ports[pod, port]}"

    def as_operator(self, *args, pod="holdfast-0"):
        connection = [f"--endpoints=https://{self.address(pod)}", "--certs=ca/operator", "--timeout=60s"]
        return json.loads(self.run_here("holdfast", *args, "--json", *connection))

    def start_node(self, pod):
        command, variables = self.local_process(pod, pod["spec"]["containers"][0])
        self.nodes[pod["metadata"]["name"]] = self.spawn(*command, env={**variables, "HOLDFAST_LOG_LEVEL": "error"})

    def start_nodes(self, count):
        names = [f"holdfast-{ordinal}" for ordinal in range(count)]
        for name in names:
            self.start_node(self.pending_pod(name))
        for name in names:
            probe = ["holdfast", "healthcheck", f"--url=https://{self.address(name)}/readyz"]
            eventually(f"{name} is ready", lambda probe=probe: self.try_here(*probe).returncode == 0)
            self.set_ready(name, True)

    def pending_pod(self, prefix):
        def find():
            return [it for name, it in self.pods().items() if name.startswith(prefix) and it["status"]["phase"] == "Pending"]

        return eventually(f"a pod {prefix} waits for its start", find)[0]

    def run_pod(self, prefix):
        """Runs the containers in turn, and reports the pod's end. Returns the result of the last one that ran."""
        pod = self.pending_pod(prefix)
        for container in pod["spec"].get("initContainers", []) + pod["spec"]["containers"]:
            command, variables = self.local_process(pod, container)
            done = self.try_here(*command, env=variables)
            if done.returncode != 0:
                break
        patch = {"status": {"phase": "Failed" if done.returncode else "Succeeded"}}
        self.kubectl("patch", "pod", pod["metadata"]["name"], "--subresource=status", "--patch", json.dumps(patch))
        return done

    def local_process(self, pod, container):
        name = pod["metadata"]["name"]
        volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
        mounts = {it["mountPath"]: self.mount(pod, volumes[it["name"]]) for it in container["volumeMounts"]}

        def localize(text):
            text = text.replace("$(POD_NAME)", name).replace("[::]", name).replace("$$", "$")
            text = re.sub("|".join(sorted(mounts, key=len, reverse=True)), lambda it: str(mounts[it[0]]), text)
            return self.on_loopback(text)

        variables = {"PATH": os.environ["PATH"]}
        for source in container.get("envFrom", []):
            variables |= self.secret(source["secretRef"]["name"])
        variables |= {it["name"]: localize(it["value"]) for it in container["env"] if "value" in it}
        return [*container.get("command", [HOLDFAST]), *map(localize, container["args"])], variables

    def on_loopback(self, text):
        """Replaces in-cluster addresses with loopback ones. The Service maps to the first pod."""
        return re.sub(r"holdfast(-\d)?[-\w.$()]*:(\d+)", lambda it: self.address(f"holdfast{it[1] or '-0'}", int(it[2])), text)

    def secret(self, name):
        return {key: base64.b64decode(value).decode() for key, value in self.get("secret", name)["data"].items()}

    def mount(self, pod, volume):
        owner, files = pod, {}
        if "secret" in volume:
            files = self.secret(volume["secret"]["secretName"])
        elif "configMap" in volume:
            files = self.get("configmap", volume["configMap"]["name"])["data"]
        elif volume["name"] == "data":
            owner = self.get("pvc", volume["persistentVolumeClaim"]["claimName"])
        directory = self.directory / owner["metadata"]["uid"] / volume["name"]
        directory.mkdir(parents=True, exist_ok=True)
        for name, text in files.items():
            (directory / name).write_text(self.on_loopback(text))
        return directory
