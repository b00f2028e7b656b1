"""Runs what `docker compose config` prints, with a sandboxed process in place of each container."""

import os
import shlex
import signal
import subprocess
from graphlib import TopologicalSorter
from pathlib import Path

from commands import run
from compose_config import read_config
from image import Image
from network import Network
from waiting import PATIENCE_S, eventually


class Project:
    def __init__(self, checkout, variables, program, directory, cleanup):
        self.config = read_config(checkout, variables)
        services = self.config["services"]
        self.directory = directory
        self.cleanup = cleanup
        self.image = Image(the_dockerfile(services), program, directory / "image")
        self.network = Network(directory / "network", cleanup)
        dependencies = {name: settings.get("depends_on", {}) for name, settings in services.items()}
        order = TopologicalSorter(dependencies).static_order()
        self.services = {name: Service(self, name, services[name]) for name in order}
        self.nodes = [service for service in self.services.values() if "healthcheck" in service.settings]

    def up(self):
        for service in self.services.values():
            service.wait_for_dependencies()
            service.start()
        eventually("all nodes are healthy", lambda: not self.unhealthy_nodes())

    def reconfigure(self, checkout: Path, variables: dict[str, str]) -> None:
        """Reads the settings for the next start of each service. Networks and published ports stay as they are."""
        self.config = read_config(checkout, variables)
        for name, service in self.services.items():
            service.settings = self.config["services"][name]

    def unhealthy_nodes(self):
        return [node for node in self.nodes if not node.is_healthy()]

    def down(self):
        for service in self.services.values():
            if "restart" in service.settings:
                service.stop()

    def docker_function(self) -> str:
        """Defines `docker` for a shell script that runs `certs`, or works on the nodes' volumes while the project is down."""
        certs = self.services["certs"]
        nodes = "".join(
            f'{node.name}() {{ {node.volume_script()} {shell_line(node.sandboxed(self.image.entrypoint))} "$@"; }}\n'
            for node in self.nodes
        )
        return f"""{nodes}docker() {{
          case $* in
            'compose rm -sf') ;;
            'compose run --rm -T --no-deps '*) "${{@:6}}" ;;
            'compose run --rm -T '*) "${{@:5}}" ;;
            'compose run --rm certs'*) {shell_line(certs.sandboxed(certs.command()))} "${{@:5}}" ;;
            'compose run --rm --entrypoint '*' certs '*) {shell_line(certs.sandboxed([]))} "$5" "${{@:7}}" ;;
            # Like Docker, `rm` fails for a missing volume unless it has -f, and still removes the others.
            'volume rm '*) (cd {shlex.quote(str(self.directory))} && rm -r "${{@:3}}") ;;
            *) echo "the tests do not know: docker $*" >&2 && return 1 ;;
          esac
        }}
        """

    def source_of(self, volume):
        if volume["type"] == "bind":
            source = Path(volume["source"])
            assert source.is_relative_to(self.directory), f"{source} is outside the checkout"
            if not source.exists():
                source.mkdir(parents=True)
            return source
        return self.directory / self.config["volumes"][volume["source"]]["name"]


def shell_line(command):
    return shlex.join(map(str, command))


def the_dockerfile(services):
    images = {settings["image"] for settings in services.values()}
    builds = [settings["build"] for settings in services.values() if "build" in settings]
    assert len(images) == len(builds) == 1, (
        f"one service must build the image of all, but there are {images} and {builds}"
    )
    (build,) = builds
    return Path(build["context"], build["dockerfile"])


class Service:
    def __init__(self, project, name, settings):
        self.project = project
        self.image = project.image
        self.name = name
        self.settings = settings
        self.root = project.directory / f"root-{name}"
        self.log = project.directory / f"{name}.log"
        self.join_network()

    def join_network(self):
        network = self.project.network
        network.add_host(self.name)
        if self.settings.get("network_mode") == "none":
            return
        assert self.settings.get("networks") == {"default": None}, f"{self.name} is not in the default network alone"
        network.connect(self.name)
        for port in self.settings.get("ports", []):
            network.publish(self.name, port)

    def wait_for_dependencies(self):
        for name, dependency in self.settings.get("depends_on", {}).items():
            assert dependency["condition"] == "service_completed_successfully", f"the test does not know {dependency}"
            self.project.services[name].wait_for_success()

    def start(self):
        """Starts the service as if in a new container: only the volumes persist."""
        run("rm", "-rf", "--one-file-system", self.root)
        run("cp", "--archive", self.image.root, self.root)
        run("sh", "-ec", self.volume_script())
        with self.log.open("a") as log:
            process = subprocess.Popen(self.sandboxed(self.command()), stdout=log, stderr=log, process_group=0)
        self.process = self.project.cleanup.enter_context(process)
        self.project.cleanup.callback(self.kill)

    def volume_script(self) -> str:
        """Creates the missing volumes of this service. Like Compose 2, it leaves those of other services missing."""
        script = ""
        for volume in self.settings.get("volumes", []):
            source = self.project.source_of(volume)
            create = self.image.command_to_create_volume(source, volume["target"])
            script += f"{shell_line(['test', '-e', source])} || {shell_line(create)};"
        return script

    def stop(self):
        """Signals the command directly, because bwrap does not forward signals."""
        run("pkill", f"--signal={self.image.stop_signal.value}", f"--parent={self.process.pid}")
        self.wait_for_success()

    def kill(self):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)

    def wait_for_success(self):
        status = self.process.wait(PATIENCE_S)
        assert status == 0, f"{self.name} exited with {status}"

    def is_healthy(self):
        assert self.process.poll() is None, f"{self.name} exited with {self.process.returncode}"
        kind, *command = self.settings["healthcheck"]["test"]
        assert kind == "CMD", f"the test does not know a health check with {kind}"
        with self.log.open("a") as log:
            return subprocess.run(self.sandboxed(command), stdout=log, stderr=log, timeout=PATIENCE_S).returncode == 0

    def run(self, *command):
        """Runs another command with the service's settings, and returns its output."""
        return run(*self.sandboxed(command))

    def command(self):
        """As in Docker, a service's own entrypoint also drops the image's command."""
        entrypoint = self.settings.get("entrypoint")
        command = self.settings.get("command")
        if entrypoint is not None:
            return entrypoint + (command or [])
        return self.image.entrypoint + (self.image.command if command is None else command)

    def sandboxed(self, command):
        hostname = self.settings.get("hostname", self.name)
        sandbox = [
            "bwrap",
            "--unshare-uts",
            "--hostname",
            hostname,
            "--chdir",
            "/",
            *self.mounts(),
            *self.environment(),
        ]
        return [*self.project.network.inside(self.name), *sandbox, "/usr/bin/setpriv", *self.privileges(), *command]

    def mounts(self):
        options = self.image.mounts(self.root)
        options += ["--dir", "/etc", "--ro-bind", self.project.network.hosts_file, "/etc/hosts"]
        for volume in self.settings.get("volumes", []):
            bind = "--ro-bind" if volume.get("read_only") else "--bind"
            # Without --dir, bwrap creates the mount point's parents accessible only to root.
            options += ["--dir", Path(volume["target"]).parent, bind, self.project.source_of(volume), volume["target"]]
        if self.settings.get("read_only"):
            options += ["--remount-ro", "/"]
        return options

    def environment(self):
        options = ["--clearenv"]
        for name, value in (self.image.environment | self.settings.get("environment", {})).items():
            if value is not None:
                options += ["--setenv", name, value]
        return options

    def privileges(self):
        assert self.settings.get("cap_drop") == ["ALL"], f"{self.name} does not drop all capabilities"
        user, _, group = self.settings.get("user", self.image.user).partition(":")
        capabilities = ",".join(["-all", *(f"+{name.lower()}" for name in self.settings.get("cap_add", []))])
        return [
            f"--reuid={user}",
            f"--regid={group or 0}",
            "--clear-groups",
            "--inh-caps=-all",
            f"--bounding-set={capabilities}",
        ]
