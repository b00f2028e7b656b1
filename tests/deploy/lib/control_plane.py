#!/usr/bin/env python3
"""Runs a real Kubernetes control plane on loopback: etcd, kube-apiserver and, on request, controllers. No pod runs.

usage: control_plane.py DIRECTORY [KUBE_APISERVER_OPTION...]

Prints the API server's URL when it is ready, and stops when standard input closes. The URL is also the issuer of the
service accounts' tokens. DIRECTORY gets `kubeconfig` for an administrator, `ca.crt` for the server's certificate, and logs.
"""

import atexit
import contextlib
import json
import os
import secrets
import socket
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

PATIENCE_S = 300


class ControlPlane:
    """Manages the control plane's processes and files."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory.resolve()
        self.kubeconfig = self.directory / "kubeconfig"
        self.environment = {**os.environ, "KUBECONFIG": str(self.kubeconfig), "KUBECACHEDIR": str(self.directory / "cache")}
        self.processes: list[subprocess.Popen[bytes]] = []
        self.url = ""

    def start(self, options: Sequence[str]) -> None:
        client_port, peer_port, port = free_ports(3)
        etcd, peer = f"http://127.0.0.1:{client_port}", f"http://127.0.0.1:{peer_port}"
        self.url = f"https://127.0.0.1:{port}"
        self.write_credentials()
        self.spawn(
            "etcd", "--data-dir=etcd", f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}",
            f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}",
        )  # fmt: skip
        self.spawn(
            "kube-apiserver", f"--etcd-servers={etcd}", "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
            f"--secure-port={port}", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/16",
            "--tls-cert-file=tls.crt", "--tls-private-key-file=tls.key", "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC", f"--service-account-issuer={self.url}",
            f"--service-account-jwks-uri={self.url}/openid/v1/jwks", "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key", *options,
        )  # fmt: skip
        self.wait_until_ready()

    def start_controllers(self, *names: str) -> None:
        self.spawn(
            "kube-controller-manager", "--kubeconfig=kubeconfig", "--secure-port=0", "--leader-elect=false",
            f"--controllers={','.join(names)}",
        )  # fmt: skip

    def write_credentials(self) -> None:
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        self.openssl("req", "-x509", *key, "-subj", "/CN=test-ca", "-keyout", "ca.key", "-out", "ca.crt")
        self.openssl(
            "req", "-x509", *key, "-subj", "/CN=kube-apiserver", "-keyout", "tls.key", "-out", "tls.crt",
            "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "subjectAltName=IP:127.0.0.1",
            "-addext", "basicConstraints=critical,CA:FALSE",
        )  # fmt: skip
        self.openssl("genrsa", "-out", "accounts.key", "2048")
        token = secrets.token_hex()
        (self.directory / "tokens.csv").write_text(f"{token},admin,admin,system:masters\n")
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": self.url, "certificate-authority": "ca.crt"}}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        }
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(json.dumps(config))

    def openssl(self, *args: str) -> None:
        subprocess.run(["openssl", *args], cwd=self.directory, check=True, capture_output=True)

    def spawn(self, program: str, *args: str) -> None:
        with (self.directory / f"{program}.log").open("wb") as log:
            process = subprocess.Popen([program, *args], cwd=self.directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.processes.append(process)

    def wait_until_ready(self) -> None:
        deadline = time.monotonic() + PATIENCE_S
        for path in ["/readyz", "/api/v1/namespaces/default"]:
            while subprocess.run(["kubectl", "get", "--raw", path], env=self.environment, capture_output=True).returncode:
                if time.monotonic() > deadline or any(process.poll() is not None for process in self.processes):
                    logs = "\n".join(log.read_text()[-2000:] for log in self.directory.glob("*.log"))
                    raise RuntimeError(f"the control plane did not start:\n{logs}")
                time.sleep(0.5)

    def stop(self) -> None:
        for process in reversed(self.processes):
            process.kill()
            process.wait()


@contextlib.contextmanager
def control_plane(directory: Path, options: Sequence[str] = ()) -> Iterator[ControlPlane]:
    plane = ControlPlane(directory)
    try:
        plane.start(options)
        yield plane
    finally:
        plane.stop()


def free_ports(count: int) -> list[int]:
    """The ports stay bound, so that Linux gives them to nobody else. A server with SO_REUSEADDR can still listen there."""
    holders = [socket.socket() for _ in range(count)]
    for holder in holders:
        atexit.register(holder.close)
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
    return [holder.getsockname()[1] for holder in holders]


if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    with control_plane(Path(sys.argv[1]), sys.argv[2:]) as running:
        print(running.url, flush=True)
        sys.stdin.read()
