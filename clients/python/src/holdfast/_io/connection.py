"""One HTTP/1.1 connection on a non-blocking socket. h11 writes and parses the protocol."""

import os
import socket
import ssl
from selectors import EVENT_READ, EVENT_WRITE

import h11

from .._core.wire import Exchange, Failure
from .resolver import Address
from .settings import Endpoint
from .tls import Tls

# More than a TLS record, so that no decrypted bytes stay behind where the selector does not see them.
_READ_BYTES = 65_536


class Connection:
    """Carries one exchange at a time."""

    def __init__(self, endpoint: Endpoint, address: Address, tls: Tls | None) -> None:
        self.address = address
        self.is_address_confirmed = True
        self.tls = tls
        self.exchange: Exchange | None = None
        self.socket = socket.socket(address[0], socket.SOCK_STREAM)
        self.fd = self.socket.fileno()
        self.is_connected = False
        self._endpoint = endpoint
        self._needs_handshake = tls is not None
        self._http = h11.Connection(h11.CLIENT)
        self._unsent = b""
        self._has_sent = False
        try:
            self.socket.setblocking(False)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.socket.connect(address[1])
        except BlockingIOError:
            pass
        except OSError:
            self.socket.close()
            raise

    def begin(self, exchange: Exchange, api_key: str | None) -> None:
        if self.is_reusable():
            self._http.start_next_cycle()
        self.exchange, self._has_sent = exchange, False
        request = exchange.request
        headers = [("host", self._endpoint.authority), ("user-agent", "holdfast-python")]
        headers += request.headers(exchange.queued).items()
        if api_key:
            headers.append(("authorization", f"Bearer {api_key}"))
        head = h11.Request(method=request.method, target=self._endpoint.base_path + request.path, headers=headers)
        self._unsent = b"".join(self._http.send(it) or b"" for it in (head, h11.Data(request.body), h11.EndOfMessage()))

    def is_reusable(self) -> bool:
        return self._http.our_state is self._http.their_state is h11.DONE and self._http.trailing_data == (b"", False)

    def proceed(self, exchange: Exchange) -> int:
        """Does what the socket allows without blocking. Returns the selector event to wait for."""
        try:
            self._establish()
            if self._unsent:
                self._unsent = self._unsent[self.socket.send(self._unsent) :]
                self._has_sent = True
            else:
                self._receive(exchange)
        except ssl.SSLWantReadError:
            return EVENT_READ
        except ssl.SSLWantWriteError:
            return EVENT_WRITE
        except BlockingIOError:
            pass
        except Failure as failure:
            exchange.fail(failure)
        except (OSError, h11.ProtocolError) as error:
            why = self.tls.explain(self._alert() or error, self._endpoint.host) if self.tls else None
            exchange.fail(_refusal(why) if why else Failure(str(error), may_have_happened=self._has_sent))
        return EVENT_WRITE if self._unsent else EVENT_READ

    def _alert(self) -> ssl.SSLError | None:
        """Reads the pending TLS alert of a node that rejected our certificate and closed before we could send."""
        try:
            if self._unsent and not self._needs_handshake:
                self.socket.recv(1)
        except OSError as error:
            if isinstance(error, ssl.SSLError) and "ALERT" in str(error):
                return error
        return None

    def _establish(self) -> None:
        if not self.is_connected:
            if code := self.socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                raise OSError(code, os.strerror(code))
            self.is_connected = True
            if self.tls:
                self.socket = self.tls.context.wrap_socket(
                    self.socket, server_hostname=self._endpoint.host, do_handshake_on_connect=False
                )
        if self.tls and self._needs_handshake:
            assert isinstance(self.socket, ssl.SSLSocket)
            self.socket.do_handshake()
            if revoked := self.tls.revocation(self.socket):
                raise _refusal(revoked)
            self._needs_handshake = False

    def _receive(self, exchange: Exchange) -> None:
        data = self.socket.recv(_READ_BYTES)
        if not data and not exchange.status:
            raise ConnectionError("the connection was closed without a response")
        self._http.receive_data(data)
        while not exchange.done:
            match self._http.next_event():
                case h11.Response(status_code=status, headers=headers):
                    exchange.receive_head(status, {name.decode(): value.decode("latin-1") for name, value in headers})
                case h11.Data(data=chunk):
                    exchange.receive_data(chunk)
                case h11.EndOfMessage():
                    exchange.fire()
                case h11.InformationalResponse():
                    pass
                case _:
                    return


def _refusal(why: str) -> Failure:
    return Failure(why, may_have_happened=False, permanent=True)
