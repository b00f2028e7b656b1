"""The real clients: Python's in this process, those of other languages behind a driver."""

from .drivers import DRIVEN
from .python import PYTHON

REAL = PYTHON + DRIVEN
