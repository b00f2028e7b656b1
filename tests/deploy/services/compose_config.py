"""Reads the Compose file, and rejects settings that these tests do not emulate."""

import json

from commands import run

APPLIED_SETTINGS = {
    "build", "cap_add", "cap_drop", "command", "depends_on", "entrypoint", "environment", "healthcheck", "hostname",
    "image", "network_mode", "networks", "ports", "read_only", "user", "volumes",
}  # fmt: skip
# These settings need a Docker engine. bwrap always forbids new privileges.
IGNORED_SETTINGS = {"logging", "mem_limit", "restart", "security_opt", "stop_grace_period"}


def read_config(checkout, variables):
    config = json.loads(run("docker", "compose", "config", "--format=json", variables=variables, cwd=checkout))
    for name, resource in [*config["volumes"].items(), *config["networks"].items()]:
        refuse_unknown(name, resource, {"name"})
    for name, service in config["services"].items():
        check_service(name, service)
    return config


def check_service(name, service):
    refuse_unknown(name, service, APPLIED_SETTINGS | IGNORED_SETTINGS)
    refuse_unknown(name, service.get("build", {}), {"args", "context", "dockerfile"})
    refuse_unknown(name, service.get("healthcheck", {}), {"interval", "retries", "start_period", "test", "timeout"})
    for dependency in service.get("depends_on", {}).values():
        refuse_unknown(name, dependency, {"condition", "required"})
    for port in service.get("ports", []):
        refuse_unknown(name, port, {"host_ip", "mode", "protocol", "published", "target"})
    for volume in service.get("volumes", []):
        refuse_unknown(name, volume, {"bind", "read_only", "source", "target", "type"})
        refuse_unknown(name, volume.get("bind", {}), {"create_host_path", "selinux"})


def refuse_unknown(name, settings, known):
    # Compose prints some sections although they are empty.
    unknown = {key: value for key, value in settings.items() if key not in known and value != {}}
    assert not unknown, f"the tests do not know {unknown} of {name}. Apply it in project.py, and list it in {__file__}"
