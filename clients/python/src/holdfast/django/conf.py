"""The client that `settings.HOLDFAST` describes."""

# Django is optional, and ships no types.
# mypy: disable-error-code="import-untyped,import-not-found", allow-subclassing-any

from __future__ import annotations

import functools
from collections.abc import Mapping
from typing import cast

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed

from .. import Client

_KEYS = ("ENDPOINTS", "CERTS", "API_KEY", "API_KEY_FILE", "OWNER", "TIMEOUT", "LONG_POLL")


@functools.cache
def get_client() -> Client:
    """The project's client. What the settings leave out comes from the environment."""
    configured = getattr(settings, "HOLDFAST", {})
    if not isinstance(configured, Mapping):
        raise ImproperlyConfigured("HOLDFAST must be a dict, such as {'ENDPOINTS': 'http://127.0.0.1:7101'}")
    if unknown := [key for key in configured if key not in _KEYS]:
        raise ImproperlyConfigured(f"HOLDFAST has the unknown key {unknown[0]!r}; it takes {', '.join(_KEYS)}")
    try:
        return Client(**{key.lower(): value for key, value in configured.items()})
    except (TypeError, ValueError) as error:
        raise ImproperlyConfigured(f"HOLDFAST: {error}") from None


class _ClientProxy:
    def __getattr__(self, name: str) -> object:
        return getattr(get_client(), name)


locks = cast(Client, _ClientProxy())
"""Stands for `get_client()`, and can be imported before the settings are loaded."""


def _follow_override_settings(setting: str, **_: object) -> None:
    if setting == "HOLDFAST":
        get_client.cache_clear()


setting_changed.connect(_follow_override_settings)
