"""The pytest plugin. pytest finds it by its entry point."""

from collections.abc import Iterator

import pytest

from . import FakeClient


@pytest.fixture
def fake_locks() -> Iterator[FakeClient]:
    """Holdfast locks in memory. During the test, every client and decorated job of this process uses them."""
    with FakeClient() as fake, fake.installed():
        yield fake
