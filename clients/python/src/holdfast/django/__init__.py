"""Holdfast in Django: a client from `settings.HOLDFAST`, a mixin for management commands, and system checks.

Add `holdfast.django` to `INSTALLED_APPS` for the checks.
"""

from .commands import LockedCommandMixin
from .conf import get_client, locks

__all__ = ["LockedCommandMixin", "get_client", "locks"]
