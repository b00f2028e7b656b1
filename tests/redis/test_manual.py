"""The manual's pages for Redis clients, and redis-cli."""

import os
import re
import shutil
import subprocess
import tempfile
import uuid
from pathlib import Path

import pytest

from locks import Settings
from paths import HERE
from replays import DOTNET_RESP3
from replays.connection import Connection
from replays.strings import StackExchange

PAGES = ("clients/redis.md", "clients/redis-fences.md", "reference/redis.md")
MANUAL = "".join((HERE / "../../docs" / page).read_text() for page in PAGES)


def block(language):
    return MANUAL.split(f"```{language}\n")[1].split("```")[0]


def shell(lines):
    return subprocess.run(["bash", "-ec", lines], stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()


def test_the_first_example_prints_what_the_page_shows(nodes):
    lines = block("console").splitlines()
    commands = "\n".join(line.removeprefix("$ ") for line in lines if line.startswith("$ "))
    for port, node in enumerate(nodes, 17301):
        # --no-raw prints as in a terminal.
        commands = commands.replace(f"-p {port}", f"--no-raw -h {node.host} -p {node.port}")
    assert "1730" not in re.sub(r"-h \S+ -p \d+", "", commands)
    assert shell(commands) == [line for line in lines if not line.startswith("$ ")]


@pytest.mark.holdfast_only
def test_the_script_of_the_invoice_job_draws_a_fence_only_with_the_lock(nodes, keep):
    script = block("csharp").split('"""')[1]
    first, second = (
        keep(StackExchange(Settings([node], "invoice-job", 60), connect=DOTNET_RESP3)) for node in nodes[:2]
    )

    def take(job):
        return job.redis.eval(script, ["invoice-job"], job.token)

    fence = take(first)
    assert take(second) == 0 < fence
    assert first.extend()
    first.release()
    assert take(second) > fence
    assert not first.extend()


def test_the_table_of_the_invoice_job_refuses_an_old_fence(keep):
    # PostgreSQL does not run as root, and its user cannot enter pytest's directories.
    directory, user = keep(tempfile.TemporaryDirectory()), "nobody" if os.geteuid() == 0 else os.geteuid()
    shutil.chown(directory, user)
    programs = max(Path("/usr/lib/postgresql").glob("*/bin/postgres")).parent

    def postgres(program, *arguments, statements=()):
        # With -j, an empty line after a semicolon ends a statement.
        text = "".join(re.sub(r"\n+", "\n", statement).strip().rstrip(";") + ";\n\n" for statement in statements)
        command = [programs / program, *arguments]
        return subprocess.run(command, input=text, cwd=directory, user=user, capture_output=True, text=True, check=True)

    insert = re.search(r'"(INSERT .*)"', block("csharp"))[1]
    writes = [insert.format(customer=customer, fence=fence) for customer, fence in [(1, 7), (1, 8), (2, 8), (3, 7)]]
    guard = (HERE / "../../guards/postgresql.sql").read_text()
    rows = "SELECT string_agg(customer || '@' || fence, ' ' ORDER BY customer) FROM invoices"
    postgres("initdb", "--no-sync", "--locale=C", "--encoding=UTF8", "data")
    statements = [guard, block("sql"), *writes, rows]
    done = postgres("postgres", "--single", "-F", "-j", "-D", "data", "postgres", statements=statements)
    assert re.findall(r"ERROR: +(.*?),", done.stderr) == ["stale fence: 7 is lower than 8"]
    assert '"1@7 2@8"' in done.stdout


def test_the_port_has_the_commands_that_the_page_lists(nodes):
    table = MANUAL.split("| Group | Commands |")[1].split("\n\n")[0]
    commands = re.findall(r"`([A-Z_]+)`", table)
    assert len(commands) > 80
    for command in commands:
        # Inside MULTI, a command is looked up and not run.
        with Connection(nodes[0]) as connection:
            assert "unknown command" not in str(connection.pipeline(("MULTI",), (command,))[1]), command


@pytest.mark.holdfast_only
def test_the_port_lacks_the_commands_that_the_page_names(nodes):
    with Connection(nodes[0]) as connection:
        for reply in connection.pipeline(("MONITOR",), ("XLEN", "stream"), ("FCALL", "f", 0)):
            assert str(reply).startswith("ERR unknown command")


@pytest.mark.parametrize("protocol", ["-2", "-3"])
def test_redis_cli_scans_for_locks(nodes, protocol):
    prefix = uuid.uuid4()
    names = {f"{prefix}:{number}" for number in range(30)}
    assert nodes[0].ask("MSET", *(word for name in names for word in (name, "held")))
    assert set(shell(f"redis-cli {protocol} -u redis://{nodes[1]} --scan --pattern '{prefix}:*'")) == names


def test_redis_cli_finds_the_biggest_keys(own_node):
    for command in ["SET string 12345", "HSET hash a 1", "RPUSH list a", "SADD set a", "ZADD zset 1 a"]:
        own_node.ask(*command.split())
    found = [line for line in shell(f"redis-cli -u redis://{own_node} --bigkeys") if line.startswith("Biggest")]
    assert len(found) == 5
    assert any(line.endswith("has 5 bytes") for line in found)


def test_the_example_of_the_readme_runs(nodes, capsys):
    example = (HERE / "../../README.md").read_text().split("```py\n")[1].split("```")[0]
    exec(example.replace("localhost:17301", f"{nodes[0].host}:{nodes[0].port}"), {})
    assert capsys.readouterr().out == "only one of us runs this\n"
