"""The client that `settings.HOLDFAST` describes."""

# Django is optional, and ships no types.
# mypy: disable-error-code="import-untyped,import-not-found", allow-subclassing-any

import functools
from collections.abc import Mapping

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed

from .. import Client
from .._io.runtime import Runtime, Source

_KEYS = ("ENDPOINTS", "CERTS", "API_KEY", "API_KEY_FILE", "OWNER", "TIMEOUT", "LONG_POLL")


def get_client() -> Client:
    """Returns `locks`, or raises `ImproperlyConfigured` now if the settings are unusable."""
    locks._source()
    return locks


@functools.cache
def _runtime() -> Runtime:
    configured = getattr(settings, "HOLDFAST", {})
    if not isinstance(configured, Mapping):
        raise ImproperlyConfigured("HOLDFAST must be a dict, such as {'ENDPOINTS': 'http://127.0.0.1:7101'}")
    if unknown := [key for key in configured if key not in _KEYS]:
        raise ImproperlyConfigured(f"HOLDFAST has the unknown key {unknown[0]!r}; it takes {', '.join(_KEYS)}")
    try:
        return Client(**{key.lower(): value for key, value in configured.items()})._source.own()
    except (TypeError, ValueError) as error:
        raise ImproperlyConfigured(f"HOLDFAST: {error}") from None


locks = Client._of(Source(_runtime))
"""The project's client. It reads the settings at each use, so it and its decorated jobs follow `override_settings`.

What the settings leave out comes from the environment.
"""


def _follow_override_settings(setting: str, **_: object) -> None:
    if setting == "HOLDFAST":
        _runtime.cache_clear()


setting_changed.connect(_follow_override_settings)
