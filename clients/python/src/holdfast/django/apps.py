"""The system checks."""

# Django is optional, and ships no types.
# mypy: disable-error-code="import-untyped,import-not-found", allow-subclassing-any

from django.apps import AppConfig
from django.conf import settings
from django.core import checks
from django.core.exceptions import ImproperlyConfigured

from .. import HoldfastError
from .._api.transactions import REMEDY
from .conf import get_client


class HoldfastConfig(AppConfig):
    """Registers the checks under the tag `holdfast`."""

    name = "holdfast.django"
    label = "holdfast"

    def ready(self) -> None:
        """Only `check --deploy` asks the cluster, so that an outage does not block every management command."""
        checks.register(check_settings, "holdfast")
        checks.register(check_atomic_requests, "holdfast")
        checks.register(check_cluster, "holdfast", deploy=True)


def check_settings(**_: object) -> list[checks.CheckMessage]:
    """Checks that the settings and the files that they refer to are usable."""
    try:
        get_client()
    except ImproperlyConfigured as error:
        return [checks.Error(str(error), id="holdfast.E001")]
    return []


def check_atomic_requests(**_: object) -> list[checks.CheckMessage]:
    """Checks that views, and therefore their locks, are not wrapped in a transaction."""
    return [
        checks.Warning(
            f"The database {alias!r} has ATOMIC_REQUESTS: a view releases its locks before the commit.",
            hint=f"{REMEDY}. Then add holdfast.W002 to SILENCED_SYSTEM_CHECKS.",
            id="holdfast.W002",
        )
        for alias, database in settings.DATABASES.items()
        if database.get("ATOMIC_REQUESTS")
    ]


def check_cluster(**_: object) -> list[checks.CheckMessage]:
    """Checks that the cluster is reachable, accepts the credentials, and is healthy."""
    try:
        health = get_client().cluster()["health"]
    except ImproperlyConfigured:
        return []  # `check_settings` reports it.
    except HoldfastError as error:
        hint = "Check ENDPOINTS, CERTS and API_KEY in settings.HOLDFAST."
        return [checks.Error(f"Holdfast cannot be used: {error}", hint=hint, id="holdfast.E002")]
    if health["status"] == "ok":
        return []
    message = f"The Holdfast cluster is {health['status']}: {'; '.join(health['reasons'])}"
    level, check = (checks.ERROR, "holdfast.E002") if health["status"] == "down" else (checks.WARNING, "holdfast.W001")
    return [checks.CheckMessage(level, message, hint="Run `holdfast cluster status`.", id=check)]
