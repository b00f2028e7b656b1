"""A disposable copy of this machine, with its own address and a shell that stays open between commands."""

import os
import re
import subprocess
from contextlib import ExitStack
from pathlib import Path

from commands import run
from network import Network
from waiting import eventually

# One command may install a package, or wait for a 60-second lease to expire.
COMMAND_PATIENCE_S = 300


class Machine:
    """Writes go to an overlay in memory, so commands can install packages and use the real paths."""

    def __init__(self, name: str, directory: Path, network: Network, cleanup: ExitStack) -> None:
        self.root = mount_overlay(directory / name, cleanup)
        self.home = directory / "homes" / name
        self.home.mkdir(parents=True)
        self.log = directory / f"{name}.log"
        network.add_host(name)
        network.connect(name)
        sandbox = ["bwrap", "--unshare-pid", "--die-with-parent", "--new-session", "--cap-add", "ALL"]
        sandbox += ["--bind", str(self.root), "/", "--dev", "/dev", "--proc", "/proc", "--tmpfs", "/run"]
        sandbox += ["--perms", "1777", "--tmpfs", "/tmp", "--chmod", "1777", "/dev/shm"]
        sandbox += ["--ro-bind", str(network.hosts_file), "/etc/hosts"]
        sandbox += ["--bind", str(self.home.parent), "/home", "--chdir", f"/home/{name}"]
        variables = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": f"/home/{name}", "HOLDFAST_TIMEOUT": "2m"}
        with self.log.open("w") as log:
            command = [*network.inside(name), *sandbox, "bash"]
            self.shell = subprocess.Popen(command, env=variables, stdin=subprocess.PIPE, stdout=log, stderr=log)
        cleanup.enter_context(self.shell)
        cleanup.callback(self.shell.kill)

    def run(self, commands: str) -> str:
        """Returns the output of the commands, all of which must succeed."""
        output = self.try_run(commands)
        assert "[failed]" not in output and output.endswith("[status 0]\n"), self.log.read_text()
        return output.removesuffix("[status 0]\n")

    def try_run(self, commands: str) -> str:
        """Returns the output of the commands, followed by `[status N]` for the last one."""
        start = self.log.stat().st_size
        assert self.shell.stdin
        self.shell.stdin.write(f'trap \'echo "[failed]"\' ERR\n{commands}\necho "[status $?]"\n'.encode())
        self.shell.stdin.flush()

        def finished() -> re.Match[bytes] | None:
            assert self.shell.poll() is None, "the shell has exited"
            return re.match(rb".*\[status \d+\]\n", self.log.read_bytes()[start:], re.DOTALL)

        try:
            output: bytes = eventually(commands, finished, COMMAND_PATIENCE_S)[0]
        except AssertionError as error:
            raise AssertionError(self.log.read_text()) from error
        return output.decode()

    def new_files(self) -> list[str]:
        """Returns the files and directories that this machine has, and the real one does not."""
        upper = self.root.with_name("upper")
        paths = (f"/{path.relative_to(upper)}" for path in upper.rglob("*"))
        return sorted(path for path in paths if not os.path.lexists(path))

    def wait_until(self, condition: str) -> None:
        self.run(f"until {condition}; do sleep 1; done")


def mount_overlay(directory: Path, cleanup: ExitStack) -> Path:
    directory.mkdir()
    run("mount", "-t", "tmpfs", "tmpfs", directory)
    cleanup.callback(run, "umount", "--lazy", directory)
    for name in ("upper", "work", "root"):
        (directory / name).mkdir()
    layers = f"lowerdir=/,upperdir={directory}/upper,workdir={directory}/work"
    run("mount", "-t", "overlay", "-o", layers, "overlay", directory / "root")
    return directory / "root"
