"""Certificates, API keys and permissions, against a secured node."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import holdfast
from support import BINARY, HOUR, PATIENCE, ROOT, eventually, free_address


def command(line):
    return subprocess.check_output([BINARY, *line.split()], stderr=subprocess.STDOUT, text=True)


@pytest.fixture
def node(start, tmp_path, monkeypatch):
    """The node's address. The current directory has the certificates; `trust` has only ca.crt."""
    monkeypatch.chdir(tmp_path)
    address = free_address()
    for what in ("ca", f"node n1 --host {address.partition(':')[0]}", "client billing", "operator olga"):
        command(f"certs {what}")
    (tmp_path / "trust").mkdir()
    shutil.copy("ca.crt", "trust")
    listen = ["--listen", address, "--peer-listen", free_address()]
    start(BINARY, "serve", "--node-id=1", "--data-dir=data", "--certs=n1", "--log-level=error", *listen)
    with holdfast.Client(address, certs="olga", timeout=PATIENCE) as operator:
        operator.get("ready")
    return address


@pytest.fixture
def apply_access(node, tmp_path):
    with holdfast.Client(node, certs="olga") as operator:
        eventually(lambda: operator.cluster()["cluster_version"] >= 2)

    def apply(text):
        (tmp_path / "access.toml").write_text(text)
        command(f"access apply access.toml --certs olga --endpoints https://{node}")

    return apply


@pytest.mark.parametrize("first", ["", "import gevent.monkey; gevent.monkey.patch_all()"], ids=["threads", "gevent"])
def test_tls_carries_locks_events_and_large_responses_across_a_fork(node, python, first):
    code = """
        events = locks.watch()
        held = [locks.lock(str(number), metadata={"text": "x" * 1000}).acquire() for number in range(70)]
        child = os.fork()
        assert len(locks.list_locks().locks) == 70
        if child:
            assert os.waitpid(child, 0)[1] == 0
            assert [next(events).fence for _ in held] == [it.fence for it in held]
    """
    assert python(code, first=first, env={"HOLDFAST_ENDPOINTS": node, "HOLDFAST_CERTS": "billing"}).wait() == 0


def test_a_tls_mistake_is_explained_without_waiting_for_the_timeout(node, endpoints):
    command("certs revoke n1")
    shutil.copy("revoked.crl", "olga")
    for endpoint, certs, message in [
        (f"https://{node}", None, "not trusted"),
        (node, "olga", "revoked"),
        (f"http://{node}", None, "tls_required"),
        (endpoints.replace("http:", "https:"), "billing", "does not use TLS.*http://"),
    ]:
        with pytest.raises(holdfast.HoldfastError, match=message):
            holdfast.Client(endpoint, certs=certs, timeout=HOUR).try_lock("db")


def test_a_refused_certificate_is_explained_and_replaced_without_a_restart(node):
    command("certs ca --ca other")
    command("certs client stranger --ca other")
    shutil.copy("ca.crt", "stranger")
    with holdfast.Client(node, certs="stranger", timeout=PATIENCE) as locks:
        with pytest.raises(holdfast.Unreachable, match="rejected this client's certificate"):
            locks.get("db")
        shutil.copytree("billing", "stranger", dirs_exist_ok=True)
        assert locks.get("db").state == "free"


def test_a_holder_keeps_its_lock_when_its_certificate_is_renewed_and_the_old_one_expires(node, clock):
    command("certs operator brief --valid-for 8s")
    shutil.copytree("brief", "unrenewed")

    def has_expired():
        try:
            holdfast.Client(node, certs="unrenewed").get("db")
        except holdfast.HoldfastError as error:
            return "expired" in str(error)

    def renew():
        clock.jump(20)
        eventually(lambda: held.time_left > 40)

    with holdfast.Client(node, certs="brief", clock=clock) as locks, locks.lock("db", ttl=60) as held:
        renew()
        command("certs operator brief")
        eventually(has_expired)
        renew()


def test_a_change_of_the_ca_after_a_revocation_locks_no_client_out(node):
    def node_has_new_certificate():
        with pytest.raises(holdfast.HoldfastError) as error:
            holdfast.Client(node, certs="trust").get("db")
        return error.type is holdfast.AccessDenied

    command("certs client left")
    command("certs revoke left")
    shutil.rmtree("left")
    command("certs ca --ca new")
    shutil.copy("new/ca.crt", "trust")
    both = Path("new/ca.crt").read_text() + Path("ca.crt").read_text()
    for directory in ("new", "n1", "billing"):
        Path(directory, "ca.crt").write_text(both)
    shutil.copy("revoked.crl", "new")
    with holdfast.Client(node, certs="billing") as running:
        running.get("db")
        command("certs renew . --all --ca new")
        eventually(node_has_new_certificate)
        assert running.get("db").state == holdfast.Client(node, certs="billing").get("db").state == "free"


def test_a_refusal_says_that_the_changed_files_are_unusable(node):
    shutil.copytree("billing", "copy")
    command("certs ca --ca other")
    shutil.copy("other/ca.crt", "copy")
    with holdfast.Client(node, certs="copy") as locks:
        with pytest.raises(holdfast.Unreachable, match="not trusted"):
            locks.get("db")
        Path("copy/ca.crt").write_text(Path("ca.crt").read_text(), "utf-16")
        with pytest.raises(holdfast.Unreachable, match=r"earlier files are still in use: .*UTF-16"):
            locks.get("db")


@pytest.mark.parametrize("variable", ["HOLDFAST_API_KEY", "HOLDFAST_API_KEY_FILE"])
def test_a_key_has_the_permissions_of_its_caller(node, apply_access, tmp_path, monkeypatch, variable):
    printed = command("access key reports")
    key, digest = (re.search(rf"{prefix}\w+", printed)[0] for prefix in ("hfk_", "sha256:"))
    apply_access(f'[reports]\nkeys = ["{digest}"]\nhold = ["report"]')
    with pytest.raises(holdfast.AccessDenied, match="unauthenticated"):
        holdfast.Client(node, certs="trust").try_lock("report")
    (tmp_path / "key").write_text(f"{key}\n")
    monkeypatch.setenv(variable, "key" if variable.endswith("FILE") else key)
    with holdfast.Client(node, certs="trust") as locks, locks.watch_lock("report") as events, locks.lock("report"):
        assert next(events).caller == locks.get("report").holders[0].caller == "reports"
        for call in (locks.try_lock, locks.watch):
            with pytest.raises(holdfast.AccessDenied, match="forbidden"):
                call("payroll")


def test_a_holder_keeps_its_lock_when_its_identity_token_rotates(node, apply_access, clock):
    program = [sys.executable, ROOT / "clients/conformance/issuer.py", "first", "second"]
    with subprocess.Popen(program, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as issuer:
        url, first, second = issuer.stdout.readline().split()

        def rotate(subject, token):
            Path("token").write_text(token)
            entry = f'issuer = "{url}", audience = "holdfast", claims.sub = "{subject}"'
            apply_access(f'[pods]\ntokens = [{{ {entry} }}]\nhold = ["*"]')

        rotate("first", first)
        with holdfast.Client(node, certs="trust", api_key_file="token", clock=clock) as locks:
            held = locks.lock("db", ttl=HOUR).acquire()
            rotate("second", second)
            clock.jump(HOUR / 2)
            eventually(lambda: held.time_left > 0.9 * HOUR)
            held.release()
        with pytest.raises(holdfast.AccessDenied, match="first"):
            holdfast.Client(node, certs="trust", api_key=first).get("db")


def test_a_name_of_another_cluster_has_its_own_error(node):
    command(f"prefixes set eu/ --certs olga --endpoints https://{node}")
    with holdfast.Client(node, certs="billing") as locks, pytest.raises(holdfast.WrongCluster, match="us/db"):
        locks.try_lock("us/db")


def test_a_holder_that_loses_its_permission_is_told_why_at_its_deadline(node, apply_access, clock):
    with holdfast.Client(node, certs="billing", clock=clock) as locks:
        held = locks.lock("db", ttl=HOUR).acquire()
        apply_access('[billing]\ncertificates = ["billing"]\nread = ["*"]')
        clock.jump(HOUR / 2)
        eventually(lambda: "forbidden" in str(held._hold.error("deadline")))
        held.check()
        clock.jump(HOUR / 2)
        with pytest.raises(holdfast.LockLost, match="forbidden"):
            held.release()
