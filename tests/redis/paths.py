"""The paths of the tests, and of the files that tests/redis/install creates."""

from pathlib import Path

HERE = Path(__file__).parent
INSTALLED = Path("/opt/holdfast-redis-clients")
DEBIAN = INSTALLED / "debian"
