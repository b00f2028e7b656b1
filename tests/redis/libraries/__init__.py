"""The real clients: Python's in this process, those of other languages behind a driver."""

from locks import selected

from .drivers import DRIVEN
from .python import PYTHON

REAL = selected(PYTHON + DRIVEN)
