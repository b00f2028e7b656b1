"""A client's settings. Arguments override the environment, and an empty variable counts as unset."""

import ipaddress
import os
import re
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from .._core.calls import Config
from .._core.values import Duration, seconds
from ..models import Fenced
from .credentials import checked_key, key_from_file
from .tls import Tls

StrPath = str | os.PathLike[str]

_UNENCODED_CREDENTIALS = (
    "an endpoint with credentials should look like http://user:password@127.0.0.1:7101; "
    "percent-encode spaces and the characters , / ? # in the password"
)


class Endpoint:
    """The base URL of a node, or of a proxy in front of nodes. A user and a password in it are dropped."""

    def __init__(self, text: str, *, has_certs: bool, has_key: bool) -> None:
        text = re.sub(r"^(\w+://)?[^/?#]*@", r"\1", text)
        if "@" in text:
            raise ValueError(_UNENCODED_CREDENTIALS)
        try:
            if re.match(r"(\w+://)?\d+=", text):
                raise ValueError("ID=HOST:PORT is a peer address, and clients need the client port")
            parts = urlsplit(text if "://" in text else f"//{text}")
            scheme = parts.scheme
            if "://" not in text:
                scheme = "https" if has_certs or (has_key and not _is_loopback(parts.hostname)) else "http"
            if scheme not in ("http", "https"):
                raise ValueError("its scheme is not http or https")
            if not parts.hostname or parts.query or parts.fragment or not re.fullmatch("[!-~]+", text):
                raise ValueError("it must have a host, contain only ASCII, and have no query")
            self.is_tls = scheme == "https"
            self.port = parts.port or (443 if self.is_tls else 80)
            self.host = parts.hostname.encode("idna").decode()
        except ValueError as error:
            raise ValueError(
                f"{text!r} is not a valid endpoint: {error}. It should look like http://127.0.0.1:7101"
            ) from None
        self.authority = parts.netloc
        self.base_path = parts.path.rstrip("/")
        self.url = f"{scheme}://{self.authority}{self.base_path}"
        self.for_other_process = self.url if self.is_tls else text
        """The other process may have a key although this one has none, so a default of `http` is not passed on."""


def _is_loopback(host: str | None) -> bool:
    try:
        return host == "localhost" or ipaddress.ip_address(host or "").is_loopback
    except ValueError:
        return False


class Settings:
    """Validated on creation, so that mistakes are reported at startup rather than at the first acquire."""

    def __init__(
        self,
        env: Mapping[str, str],
        endpoints: str | Iterable[str] | None,
        *,
        certs: StrPath | None,
        api_key: str | None,
        api_key_file: StrPath | None,
        owner: str | None,
        timeout: Duration,
        long_poll: Duration,
    ) -> None:
        certs = certs or env.get("HOLDFAST_CERTS")
        if endpoints is None:
            endpoints = env.get("HOLDFAST_ENDPOINTS") or "127.0.0.1:7101"
        texts = (endpoints if isinstance(endpoints, str) else ",".join(endpoints)).replace(",", " ").split()
        if not texts:
            raise ValueError("endpoints must include at least one node, such as http://127.0.0.1:7101")
        if api_key or api_key_file:
            self.api_key = _api_key(api_key_file, api_key, "api_key")
        else:
            self.api_key = _api_key(env.get("HOLDFAST_API_KEY_FILE"), env.get("HOLDFAST_API_KEY"), "HOLDFAST_API_KEY")
        has_key = bool(self.api_key())
        try:
            self.endpoints = [Endpoint(text, has_certs=bool(certs), has_key=has_key) for text in texts]
        except ValueError as error:
            # A comma in a password has split it, and the message would show the first part.
            raise (ValueError(_UNENCODED_CREDENTIALS) if "@" in "".join(texts) else error) from None
        self.certs = Path(certs).expanduser().absolute() if certs else None
        if self.certs:
            Tls(self.certs)
        self.owner = owner
        self.process_label = env.get("HOLDFAST_OWNER")
        self.config = Config(
            endpoints=tuple(endpoint.url for endpoint in self.endpoints),
            timeout=seconds("timeout", timeout, 0.001, 86_400),
            long_poll=seconds("long_poll", long_poll, 1, 570),
            enclosing_holds=enclosing_holds(env),
            unreachable_note=_proxy_note(env, self.endpoints),
        )
        self._arguments = {
            "endpoints": [it.for_other_process for it in self.endpoints],
            "certs": self.certs,
            "api_key": api_key,
            "api_key_file": Path(api_key_file).expanduser().absolute() if api_key_file else None,
            "owner": owner,
            "timeout": timeout,
            "long_poll": long_poll,
        }

    def __reduce__(self) -> tuple[object, ...]:
        """A key from a file or from the environment stays out of the pickle. The other process reads its own."""
        return _unpickle_settings, (self._arguments,)


def _unpickle_settings(arguments: dict[str, Any]) -> Settings:
    return Settings(os.environ, **arguments)


def _api_key(file: StrPath | None, key: str | None, key_source: str) -> Callable[[], str | None]:
    if file:
        return key_from_file(Path(file).expanduser().absolute())
    checked = checked_key(key, key_source) if key else None
    return lambda: checked


def _proxy_note(env: Mapping[str, str], endpoints: list[Endpoint]) -> str:
    """Other HTTP clients on this machine may reach the cluster only through the proxy that this one ignores."""
    names = {"all_proxy", *("https_proxy" if it.is_tls else "http_proxy" for it in endpoints)}
    if variable := next((name for name, value in env.items() if value and name.lower() in names), None):
        return f". {variable} is set, but this client connects directly and uses no proxy"
    return ""


def enclosing_holds(env: Mapping[str, str]) -> tuple[Fenced, ...]:
    """The holds that `holdfast lock` has passed to its command."""
    pairs = (line.partition(" ") for line in env.get("HOLDFAST_HOLDS", "").split("\n"))
    return tuple(Fenced(name=name, fence=int(fence)) for fence, _, name in pairs if fence.isdecimal())
