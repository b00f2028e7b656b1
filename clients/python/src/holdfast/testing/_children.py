"""Gives a fake to the `multiprocessing` children that start while one is installed, as `fork` does by itself."""

import multiprocessing

from .._io.runtime import Runtime, Source


class _InstalledFake:
    """Is pickled when a child starts, and installs a copy of that moment's fake when the child unpickles it."""

    def __reduce__(self) -> tuple[object, ...]:
        return (_install, (Source.stand_in,)) if Source.stand_in else (object, ())


def _install(runtime: Runtime) -> _InstalledFake:
    Source.stand_in = runtime
    return _InstalledFake()


def pass_fake_to_children() -> None:
    """`multiprocessing` has no public hook for this, but it sends `_config` to each child.

    An environment variable would be unsafe, because it could give fake locks to a process that is not part of the test.
    """
    vars(multiprocessing.current_process())["_config"]["holdfast"] = _InstalledFake()


# A `Process` copies `_config` when it is created, which can be before the test that starts it.
pass_fake_to_children()
