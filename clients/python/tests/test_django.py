"""Settings, management commands and system checks in Django."""

import socket

import django
import pytest
from django.conf import settings
from django.core.management import BaseCommand, CommandError, call_command
from django.test import override_settings

import holdfast
from holdfast.django import LockedCommandMixin, locks
from support import PATIENCE

settings.configure(INSTALLED_APPS=["holdfast.django"], LOGGING_CONFIG=None)
django.setup()


@pytest.fixture(autouse=True)
def _configured(endpoints):
    with override_settings(HOLDFAST={"ENDPOINTS": endpoints.split(","), "OWNER": "site", "TIMEOUT": PATIENCE}):
        yield


class Command(LockedCommandMixin, BaseCommand):
    def add_arguments(self, parser):
        parser.add_argument("--lose", action="store_true")

    def handle(self, *args, lose, **options):
        assert holdfast.current() is self.held
        if lose:
            locks.force_release(self.held.name, self.held.fence, reason="test")
        return f"{self.held.owner} has {self.held.name}"


def test_a_command_runs_under_a_lock_of_its_name():
    assert call_command(Command()) == "site has manage/test_django"


def test_a_busy_command_names_the_holder_and_exits_with_75(capsys):
    with locks.lock("manage/test_django", owner="bob"), pytest.raises(SystemExit, match="75"):
        Command().run_from_argv(["manage.py", "test_django"])
    assert "held by 'bob'" in capsys.readouterr().err


def test_a_scheduled_command_is_repeated_after_a_loss_and_skipped_after_a_success(name, capsys):
    command = Command()
    command.lock_name, command.lock_every = name, "24h"
    with pytest.raises(CommandError) as lost:
        call_command(command, "--lose")
    assert lost.value.returncode == 76
    assert call_command(command)
    assert call_command(command) is None
    assert "already done by 'site'" in capsys.readouterr().out


@pytest.mark.parametrize("configured", ["http://127.0.0.1", {"ENDPOINT": ""}, {"ENDPOINTS": 7}, {"CERTS": "missing"}])
def test_the_check_finds_bad_settings(configured):
    with override_settings(HOLDFAST=configured), pytest.raises(CommandError, match=r"holdfast\.E001"):
        call_command("check")


def test_only_the_deployment_check_asks_the_cluster():
    call_command("check", "--deploy", "--tag=holdfast")
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with override_settings(HOLDFAST={"ENDPOINTS": f"127.0.0.1:{closed.getsockname()[1]}", "TIMEOUT": 0.1}):
            call_command("check")
            with pytest.raises(CommandError, match=r"holdfast\.E002"):
                call_command("check", "--deploy", "--tag=holdfast")
