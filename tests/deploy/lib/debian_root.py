"""Runs Holdfast and the daemons behind the NSS modules in a Debian root file system."""

import contextlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

NAME_SERVER = "127.0.0.99"
TIMEOUT_S = 60
# The resolver waits for a silent name server for 150 s, which is longer than any timeout of the tests.
RESOLV_CONF = f"nameserver {NAME_SERVER}\noptions timeout:30 attempts:5\n"
FILES = {
    "etc/passwd": "root:x:0:0::/:/bin/sh\nsystemd-resolve:x:101:101::/:/bin/sh\navahi:x:102:102::/:/bin/sh\n",
    "etc/group": "root:x:0:\nsystemd-resolve:x:101:\navahi:x:102:\n",
    "etc/machine-id": "0123456789abcdef0123456789abcdef\n",
    "etc/hosts": "127.0.0.1 localhost\n",
    "etc/resolv.conf": RESOLV_CONF,
    "etc/avahi/avahi-daemon.conf": "[server]\nenable-dbus=no\nallow-interfaces=lo\n",
    "etc/systemd/resolved.conf": "[Resolve]\nFallbackDNS=\nLLMNR=no\nMulticastDNS=no\nDNSStubListener=no\n",
}


class Root:
    """Has the static binary as /holdfast, and the dynamically linked one as /dynamic. Needs a private mount namespace."""

    def __init__(self, path: Path, static: Path, dynamic: Path) -> None:
        self.path = path
        for name, text in FILES.items():
            (path / name).unlink(missing_ok=True)
            (path / name).write_text(text)
        devices = [(name, Path("/", name)) for name in ["dev/null", "dev/random", "dev/urandom"]]
        for name, source in [("holdfast", static), ("dynamic", dynamic), *devices]:
            (path / name).parent.mkdir(exist_ok=True)
            (path / name).touch()
            self._mount(name, "--bind", str(source))
        self._mount("proc", "--types", "proc", "proc")
        self._mount("run", "--types", "tmpfs", "tmpfs")
        self._mount("tmp", "--types", "tmpfs", "tmpfs")
        (path / "run/systemd").mkdir()
        # Only the installation scripts, which have not run, create this link.
        shutil.rmtree(path / "var/run", ignore_errors=True)
        (path / "var/run").unlink(missing_ok=True)
        (path / "var/run").symlink_to("../run")

    def _mount(self, name: str, *arguments: str) -> None:
        if not (self.path / name).exists():
            (self.path / name).mkdir()
        subprocess.run(["mount", *arguments, self.path / name], check=True)

    def set_sources(self, sources: str) -> None:
        """Replaces nsswitch.conf in one step, because a node may be reading it."""
        new = self.path / "etc/nsswitch.new"
        new.write_text(f"passwd: files\ngroup: files\nhosts: {sources}\n")
        new.rename(self.path / "etc/nsswitch.conf")

    @contextlib.contextmanager
    def without_getent(self) -> Iterator[None]:
        getent = self.path / "usr/bin/getent"
        hidden = getent.rename(self.path / "hidden")
        try:
            yield
        finally:
            hidden.rename(getent)

    def command(self, *arguments: str) -> list[str]:
        """Returns a command line that runs in this root, with nothing in its environment."""
        return ["env", "--ignore-environment", shutil.which("chroot") or "chroot", str(self.path), *arguments]

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.command(*arguments), capture_output=True, text=True, timeout=TIMEOUT_S)

    @contextlib.contextmanager
    def start(self, *arguments: str, variables: tuple[str, ...] = ()) -> Iterator[Daemon]:
        """Runs a program until the block ends, and prints its log if the block fails."""
        command = self.command(*arguments)
        command[2:2] = variables
        with tempfile.NamedTemporaryFile() as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
            daemon = Daemon(process, Path(log.name))
            try:
                yield daemon
            except BaseException:
                print(f"\n{' '.join(command)} (status {process.poll()}):\n{daemon.log()}")
                raise
            finally:
                process.kill()


class Daemon:
    """A program that runs in the background."""

    def __init__(self, process: subprocess.Popen[bytes], log: Path) -> None:
        self.process = process
        self._log = log

    def log(self) -> str:
        return self._log.read_text(errors="replace")

    def stop(self) -> int:
        self.process.terminate()
        return self.process.wait(TIMEOUT_S)

    def shared_libraries(self) -> list[str]:
        return [line for line in Path(f"/proc/{self.process.pid}/maps").read_text().splitlines() if ".so" in line]


def running(name: str) -> list[int]:
    """Returns the ids of the processes with this name in the PID namespace, except zombies."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            stat = Path(f"/proc/{pid}/stat").read_text()
            if f"({name}) " in stat and f"({name}) Z" not in stat:
                found.append(int(pid))
    return found
