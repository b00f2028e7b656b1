"""API keys and identity tokens, and files that are read again when they change, so that they can rotate."""

import re
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from . import clock

_RETRY_AFTER = 1.0
_KEY_OR_TOKEN = re.compile(r"hfk_[!-~]+|eyJ[\w-]+\.[\w-]+\.[\w-]+", re.ASCII)


class Reloading[T]:
    """A value made from files. While changed files are unusable, the last good value stays, and `problem` says why."""

    def __init__(self, files: Sequence[Path], load: Callable[[], T]) -> None:
        self.problem = ""
        self._files = files
        self._load = load
        self._versions = [_version(file) for file in files]
        self._retry_at = 0.0
        self._value = load()

    def __call__(self) -> T:
        versions = [_version(file) for file in self._files]
        if versions != self._versions or (self.problem and clock.now() >= self._retry_at):
            self._versions, self._retry_at = versions, clock.now() + _RETRY_AFTER
            try:
                self._value, self.problem = self._load(), ""
            except Exception as error:
                self.problem = str(error) or type(error).__name__
        return self._value


def _version(file: Path) -> object:
    try:
        status = file.stat()
    except OSError:
        return None
    return status.st_ino, status.st_mtime_ns, status.st_ctime_ns, status.st_size


def key_from_file(file: Path) -> Reloading[str]:
    return Reloading([file], partial(_read_key, file))


def _read_key(file: Path) -> str:
    try:
        text = file.read_text(encoding="utf-8")
    except OSError as error:
        shown = "the value is a key, not a path" if _KEY_OR_TOKEN.fullmatch(file.name.strip()) else str(error)
        raise ValueError(f"cannot read the API key file: {shown}") from None
    except UnicodeDecodeError:
        raise ValueError(f"the API key file {file} is not UTF-8; save it as UTF-8") from None
    return checked_key(text, str(file))


def checked_key(text: str, source: str) -> str:
    key = text.removeprefix("\ufeff").strip()
    if not _KEY_OR_TOKEN.fullmatch(key):
        raise ValueError(
            f"{source} must be one API key, which begins with hfk_, or one identity token (JWT); "
            "`holdfast access key` creates a key"
        )
    return key
