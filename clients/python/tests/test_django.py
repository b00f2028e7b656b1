"""Settings, management commands and system checks in Django."""

import asyncio
import socket
import warnings

import django
import pytest
from django.conf import settings
from django.core.management import BaseCommand, CommandError, call_command
from django.db import connection, transaction
from django.http import HttpResponse
from django.test import AsyncClient, Client, TestCase, override_settings
from django.urls import path

import holdfast
from holdfast.django import LockedCommandMixin, locks
from support import LEAP_DAY, PATIENCE, eventually

settings.configure(
    INSTALLED_APPS=["holdfast.django"],
    LOGGING_CONFIG=None,
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["testserver"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:", "ATOMIC_REQUESTS": True}},
)
django.setup()


@pytest.fixture(autouse=True)
def _configured(endpoints):
    with override_settings(HOLDFAST={"ENDPOINTS": endpoints.split(","), "OWNER": "site", "TIMEOUT": PATIENCE}):
        yield


@locks.singleton("django/job")
def job():
    return holdfast.current().owner


LOCK = locks.lock("django/lock")


def early_release(request):
    with holdfast.Client(settings.HOLDFAST["ENDPOINTS"]).lock(request.GET["name"]):
        return HttpResponse()


@transaction.non_atomic_requests
def late_release(request):
    with locks.lock(request.GET["name"]), transaction.atomic():
        return HttpResponse()


def locking_middleware(get_response):
    def middleware(request):
        with locks.lock(request.GET["name"]) as request.held:
            return get_response(request)

    return middleware


@transaction.non_atomic_requests
async def reentering_view(request):
    async with locks.aio.lock(request.GET["name"], reentrant=True) as held:
        return HttpResponse(str(held.fence == request.held.fence))


urlpatterns = [path("early", early_release), path("late", late_release), path("reenter", reentering_view)]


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


@pytest.mark.parametrize("every", [LEAP_DAY, "24h"])
def test_a_scheduled_command_is_repeated_after_a_loss_and_skipped_after_a_success(name, capsys, every):
    command = Command()
    command.lock_name, command.lock_every = name, every
    with pytest.raises(CommandError) as lost:
        call_command(command, "--lose")
    assert lost.value.returncode == 76
    assert call_command(command)
    assert call_command(command) is None
    assert "already done by 'site'" in capsys.readouterr().out


def test_a_command_that_waited_for_a_slow_run_is_skipped(name, threads, capsys):
    command = Command()
    command.lock_name, command.lock_every, command.lock_wait = name, "24h", None
    with locks.lock(name):
        running = threads.submit(locks.lock(name, once=0.001, strict=True, wait=None, owner="slow").acquire)
        eventually(lambda: locks.get(name).queue_length == 1)
        standby = threads.submit(call_command, command)
        eventually(lambda: locks.get(name).queue_length == 2)
    with running.result():
        eventually(lambda: locks.get(name).holders[0].held_ms > 1)
    assert standby.result() is None
    assert "already done by 'slow'; the next run is already due" in capsys.readouterr().out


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


def test_jobs_and_lock_objects_follow_override_settings(endpoints):
    assert job() == "site"
    with override_settings(HOLDFAST={"ENDPOINTS": endpoints, "OWNER": "other"}), LOCK as held:
        assert job() == held.owner == "other"
    assert job() == "site"


def test_jobs_and_commands_use_the_fake_whatever_the_settings_say(fake_locks):
    with override_settings(HOLDFAST={"CERTS": "missing"}):
        fake_locks.make_busy("django/job")
        assert job() is None
        assert call_command(Command())


def test_a_release_before_the_commit_of_atomic_requests_warns(name, caplog):
    with pytest.warns(RuntimeWarning, match="before the transaction.*non_atomic_requests") as caught:
        Client().get("/early", {"name": name})
    assert caught[0].filename == __file__
    assert "before the transaction" in caplog.text


def test_a_release_after_the_commit_does_not_warn_even_in_a_test_case(name):
    class Case(TestCase):
        def runTest(self):
            assert connection.in_atomic_block
            self.client.get("/late", {"name": name})

    Case.setUpClass()
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("error", RuntimeWarning)
            Case().debug()
    finally:
        Case.tearDownClass()
        Case.doClassCleanups()


@pytest.mark.parametrize("interface", ["wsgi", "asgi"])
def test_an_async_view_reenters_the_lock_of_a_sync_middleware(name, interface):
    with override_settings(MIDDLEWARE=[f"{__name__}.locking_middleware"]):
        if interface == "wsgi":
            response = Client().get("/reenter", {"name": name})
        else:
            response = asyncio.run(AsyncClient().get("/reenter", {"name": name}))
    assert response.text == "True"


def test_the_check_warns_of_atomic_requests():
    with pytest.raises(CommandError, match=r"holdfast\.W002.*ATOMIC_REQUESTS"):
        call_command("check", "--fail-level=WARNING")
