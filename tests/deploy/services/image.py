"""The Dockerfile's final image as a directory. This machine's /usr stands in for the base image."""

import json
import re
import shlex
import signal
from pathlib import Path

from commands import run

SYSTEM_DIRECTORIES = ["/usr", "/bin", "/sbin", "/lib", "/lib64"]


def final_instructions(dockerfile):
    """The instructions of the last stage, after those of the stages that it is built on."""
    text = re.sub(r"(?m)^\s*#.*\n", "", dockerfile.read_text()).replace("\\\n", " ")
    stages = {}
    instructions = []
    for keyword, argument in re.findall(r"(?m)^\s*(\w+)\s+(.*)", text):
        if keyword.upper() == "FROM":
            words = argument.split()
            instructions = list(stages.get(words[0], []))
            stages[words[-1]] = instructions
        else:
            instructions.append((keyword.upper(), argument))
    return instructions


class Image:
    def __init__(self, dockerfile, program, root):
        self.root = root
        self.environment = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
        self.user = "0:0"
        self.entrypoint = []
        self.command = []
        self.stop_signal = signal.SIGTERM
        self.program_mount = []
        root.mkdir()
        for keyword, argument in final_instructions(dockerfile):
            self.apply(keyword, argument, program)

    def apply(self, keyword, argument, program):
        match keyword:
            case "RUN":
                run("bwrap", *self.mounts(self.root), "/bin/sh", "-c", argument)
            case "COPY" if argument.startswith("--from=builder /holdfast "):
                self.program_mount = ["--ro-bind", program, argument.split()[-1]]
            case "COPY" if argument.startswith("--from=builder /etc/"):
                _, source, target = argument.split()
                run("install", "-D", "--mode=644", source, f"{self.root}{target}")
            case "COPY" if argument.endswith(" /usr/share/doc/holdfast/"):
                pass  # No service reads them, and tests/deploy/dockerfile looks for them.
            case "ENV":
                self.environment.update(pair.split("=", 1) for pair in shlex.split(argument))
            case "USER":
                self.user = argument
            case "ENTRYPOINT":
                self.entrypoint = json.loads(argument)
            case "CMD":
                self.command = json.loads(argument)
            case "STOPSIGNAL":
                self.stop_signal = signal.Signals[argument]
            case "EXPOSE" | "VOLUME" | "LABEL":
                pass
            case _:
                raise AssertionError(f"the test does not know `{keyword} {argument}`. Add it to {__file__}")

    def mounts(self, root):
        """The options of bwrap for a file system whose own files are in `root`."""
        options = ["--bind", root, "/", "--dev", "/dev", "--proc", "/proc"]
        for directory in SYSTEM_DIRECTORIES:
            options += ["--ro-bind-try", directory, directory]
        options += ["--tmpfs", "/usr/local", "--dir", "/usr/local/bin"]
        return options + self.program_mount

    def command_to_create_volume(self, directory, mount_point):
        """As in Docker, a new volume gets the owner and the files that the image has at its mount point."""
        original = self.root / Path(mount_point).relative_to("/")
        return ["cp", "--archive", original, directory] if original.exists() else ["mkdir", directory]
