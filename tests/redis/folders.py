"""Where the tests are, and what tests/redis/install has made."""

from pathlib import Path

HERE = Path(__file__).parent
INSTALLED = Path("/opt/holdfast-redis-clients")
DEBIAN = INSTALLED / "debian"
