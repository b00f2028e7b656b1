"""How many files this process may open."""

import sys

from .._core.limits import DESCRIPTORS_MAX, DESCRIPTORS_MIN

if sys.platform == "win32":

    def descriptor_limit() -> int:
        """`select` takes no more sockets."""
        return 512

else:
    import resource

    def descriptor_limit() -> int:
        """Within the range that the client plans with."""
        soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        return DESCRIPTORS_MAX if soft == resource.RLIM_INFINITY else min(max(soft, DESCRIPTORS_MIN), DESCRIPTORS_MAX)
