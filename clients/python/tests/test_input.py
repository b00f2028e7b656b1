"""Arguments, the environment and files, as users write them."""

import inspect
import pickle
import typing
from contextlib import suppress
from datetime import timedelta
from random import Random

import pytest

import holdfast
from holdfast._core.values import seconds
from holdfast._io.credentials import key_from_file


@pytest.mark.parametrize("duration", [5400, 5400.0, "5400", "1h30m", " 1.5 h ", "90min", timedelta(minutes=90)])
def test_a_duration_has_many_spellings(duration):
    assert seconds("ttl", duration) == 5400


def test_random_text_is_a_duration_or_a_value_error():
    random = Random(1)
    for _ in range(5000):
        with suppress(ValueError):
            assert seconds("ttl", "".join(random.choices("019.smhd -e²", k=random.randrange(7)))) >= 0


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"name": ""}, "1 to 512 bytes"),
        ({"name": "é" * 257}, "1 to 512 bytes, not 514"),
        ({"name": "a\n"}, "control characters"),
        ({"name": 7}, "must be a str"),
        ({"ttl": 0}, "ttl must be 0.1 to 86400 seconds"),
        ({"ttl": float("nan")}, "ttl must be"),
        ({"ttl": "soon"}, "ttl must look like"),
        ({"wait": -1}, "wait must be at least 0"),
        ({"wait": True}, "wait must be seconds"),
        ({"permits": (5, 2)}, "permits <= limit"),
        ({"permits": (1, 2), "shared": True}, "not both"),
        ({"metadata": {"a": object()}}, "metadata must be JSON"),
        ({"session": "17"}, "open session"),
        ({"timeout": 5}, "unexpected option 'timeout'; use ttl.*ttl, wait"),
    ],
)
def test_a_bad_option_is_named_before_anything_is_sent(locks, arguments, message):
    for method in (locks.lock, locks.aio.lock, locks.locked):
        with pytest.raises((ValueError, TypeError), match=message):
            method(**{"name": "db", **arguments})


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"endpoints": " ,"}, "at least one"),
        ({"endpoints": "redis://127.0.0.1"}, "scheme"),
        ({"endpoints": "1=127.0.0.1:7201"}, "is a peer address"),
        ({"endpoints": "1=[::1]:7201"}, "is a peer address"),
        ({"endpoints": "http://127.0.0.1:x"}, "is not a valid endpoint"),
        ({"endpoints": "http://me:secret/1@127.0.0.1"}, "percent-encode"),
        ({"endpoints": "http://me:secret,1@127.0.0.1"}, "percent-encode"),
        ({"certs": "missing"}, "missing/ca.crt"),
        ({"api_key": "secret"}, "begins with hfk_"),
        ({"api_key_file": "hfk_secret"}, "not a path"),
        ({"long_poll": 600}, "1 to 570"),
    ],
)
def test_a_bad_setting_is_named_without_its_secret(arguments, message):
    with pytest.raises(ValueError, match=message) as error:
        holdfast.Client(**arguments)
    assert "secret" not in str(error.value)


def test_endpoints_come_from_the_environment(monkeypatch):
    monkeypatch.setenv("HOLDFAST_ENDPOINTS", " HTTP://localhost:1/, [::1]:2,\r\n")
    monkeypatch.setenv("HOLDFAST_CERTS", "")
    assert repr(holdfast.Client()) == "<holdfast.Client of http://localhost:1,http://[::1]:2>"


@pytest.mark.parametrize(
    ("endpoint", "url"),
    [
        ("n1:7101", "https://n1:7101"),
        ("10.0.0.1:7101", "https://10.0.0.1:7101"),
        ("127.0.0.1.example:7101", "https://127.0.0.1.example:7101"),
        ("localhost@n1:7101", "https://n1:7101"),
        ("http://n1:7101", "http://n1:7101"),
        ("LocalHost:7101", "http://LocalHost:7101"),
        ("127.8.0.1:7101", "http://127.8.0.1:7101"),
        ("[::1]:7101", "http://[::1]:7101"),
    ],
)
def test_a_key_leaves_the_machine_unencrypted_only_on_request(endpoint, url, tmp_path, monkeypatch):
    (tmp_path / "key").write_text("hfk_1")
    clients = [holdfast.Client(endpoint, api_key="hfk_1"), holdfast.Client(endpoint, api_key_file=tmp_path / "key")]
    pickled_without_key = pickle.dumps(holdfast.Client(endpoint))
    monkeypatch.setenv("HOLDFAST_API_KEY", "hfk_1")
    clients += [holdfast.Client(endpoint), pickle.loads(pickled_without_key)]
    assert set(map(repr, clients)) == {f"<holdfast.Client of {url}>"}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_a_key_file_is_read_as_editors_save_it_and_again_when_it_changes(tmp_path, encoding):
    file = tmp_path / "key"
    file.write_text("hfk_1\r\n\r\n", encoding)
    key = key_from_file(file)
    file.write_text("")
    assert key() == "hfk_1"
    file.write_text("hfk_22", encoding)
    assert key() == "hfk_22"


def test_a_key_file_in_utf_16_is_rejected_with_its_remedy(tmp_path):
    (tmp_path / "key").write_text("hfk_secret", "utf-16")
    with pytest.raises(ValueError, match="key is not UTF-8; save it as UTF-8"):
        holdfast.Client(api_key_file=tmp_path / "key")


@pytest.mark.parametrize("kind", [holdfast.Client, holdfast.AsyncClient, holdfast.Session, holdfast.AsyncSession])
def test_signatures_show_the_real_parameters(kind):
    for name, method in inspect.getmembers(kind, inspect.isfunction):
        parameters = inspect.signature(method).parameters
        if not name.startswith("_"):
            assert next(iter(parameters)) == "self"
            assert all(it.kind not in (it.VAR_KEYWORD, it.VAR_POSITIONAL) for it in parameters.values()), name
            assert "Operation" not in str(inspect.signature(method))
            assert typing.get_type_hints(method).keys() == parameters.keys() - {"self"} | {"return"}
        if name in ("lock", "try_lock", "locked", "singleton"):
            assert parameters.keys() == {"self", "name", *holdfast.LockOptions.__optional_keys__}


def test_errors_survive_pickling():
    holder = {"owner": "bob", "fence": 7, "expires_in_ms": 1}
    for error in (
        holdfast.LockBusy("busy", {"holder": holder}),
        holdfast.LockLost("lost", "forced"),
        holdfast.Unreachable("gone", may_have_happened=False),
    ):
        copy = pickle.loads(pickle.dumps(error))
        assert (repr(copy), vars(copy)) == (repr(error), vars(error))
