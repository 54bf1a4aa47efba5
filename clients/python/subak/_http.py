"""HTTP connections to one address, for threads and for asyncio."""

import asyncio
import errno
import ipaddress
import os
import re
import selectors
import socket
import ssl
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from typing import Any, NamedTuple, Protocol, TypeAlias, TypeVar

import h11

from ._resources import close_released, is_shortage, new_socket
from ._timeout import Timeout

Response: TypeAlias = tuple[int, bytes]

FAILURES = (OSError, h11.RemoteProtocolError)
"""The errors of an exchange. They include timeouts and TLS errors."""

CLOSED = (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError, h11.RemoteProtocolError)
"""The errors of a connection that the node has closed."""

_Headers: TypeAlias = Sequence[tuple[str, str]]
_Target: TypeAlias = tuple[socket.AddressFamily, Any]  # a family, and a socket address of that family
_T = TypeVar("_T")

_ADDRESS = re.compile(r"(?:(https?)://)?((?:\[([\da-fA-F:.]+)\]|([\w.-]+)):(\d+))/?", re.ASCII)
_MAX_IDLE_SECONDS = 30  # firewalls drop old connections without notice
_READ_BYTES = 16 << 10
_LINES_TYPE = b"application/x-ndjson"


class LineReader(Protocol):
    """Receives the response to a batch. Its methods raise OSError if the node has failed."""

    def read_line(self, line: bytes) -> None: ...

    def check_complete(self) -> None: ...


class Request(NamedTuple):
    path: str
    body: bytes
    wait: float
    reader: LineReader | None = None  # makes the request a batch


class Connection:
    """The HTTP state of a connection, without its input and output."""

    def __init__(self, headers: _Headers) -> None:
        self._http = h11.Connection(h11.CLIENT)
        self._headers = headers
        self._used = time.monotonic()
        self._status = 0
        self._body = b""
        self.streamed = False  # the latest response consists of lines

    def usable(self) -> bool:
        return time.monotonic() - self._used < _MAX_IDLE_SECONDS and self._http.our_state is h11.IDLE

    def close(self) -> None:
        raise NotImplementedError

    def _encode(self, request: Request) -> bytes:
        self.streamed = False
        media_type = _LINES_TYPE.decode() if request.reader else "application/json"
        headers = [*self._headers, ("content-type", media_type), ("content-length", str(len(request.body)))]
        head = h11.Request(method="POST", target=request.path, headers=headers)
        return b"".join(self._http.send(event) or b"" for event in (head, h11.Data(request.body), h11.EndOfMessage()))

    def _receive(self, data: bytes) -> Response | None:
        """Returns the response once it is complete."""
        self._http.receive_data(data)
        while (event := self._http.next_event()) is not h11.NEED_DATA:
            match event:
                case h11.Response():
                    self._status, self._body = event.status_code, b""
                    media_type = dict(event.headers).get(b"content-type", b"")
                    self.streamed = self._status == 200 and media_type.startswith(_LINES_TYPE)
                case h11.Data():
                    self._body += event.data
                case h11.EndOfMessage():
                    self._used = time.monotonic()
                    if self._http.our_state is self._http.their_state is h11.DONE:
                        self._http.start_next_cycle()
                    return self._status, self._body
        return None


class SyncConnection(Connection):
    def __init__(self, headers: _Headers, sock: socket.socket) -> None:
        super().__init__(headers)
        self._socket = sock

    def exchange(self, request: Request, timeout: Timeout) -> Response:
        sock, unsent = self._socket, self._encode(request)
        while unsent:
            unsent = unsent[_in_steps(sock, timeout, sock.send, unsent) :]
        timeout.restart(request.wait)
        while True:
            if response := self._receive(_in_steps(sock, timeout, sock.recv, _READ_BYTES)):
                return response

    def close(self) -> None:
        self._socket.close()


class AsyncConnection(Connection):
    def __init__(self, headers: _Headers, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        super().__init__(headers)
        self._reader, self._writer = reader, writer

    def usable(self) -> bool:
        return super().usable() and not self._writer.is_closing()

    async def exchange(
        self, request: Request, on_sent: Callable[[float], None], on_line: Callable[[], None]
    ) -> Response:
        self._writer.write(self._encode(request))
        on_sent(request.wait)
        while True:
            try:
                response = self._receive(await self._reader.read(_READ_BYTES))
            except CLOSED as error:
                if self.streamed:  # some calls have their answers, so this request must not be repeated
                    raise OSError(f"the response is incomplete ({error})") from error
                raise
            if request.reader and self.streamed:
                *lines, self._body = self._body.split(b"\n")
                for line in lines:
                    on_line()
                    request.reader.read_line(line)
            if response:
                return response

    def close(self) -> None:
        self._writer.transport.abort()


class Endpoint:
    """Opens connections to one address."""

    def __init__(self, address: str, token: str | None, tls: ssl.SSLContext | None) -> None:
        self._tls = self._host = None
        self._fixed: list[_Target] = []  # empty if the host is a name
        if address.startswith("unix:"):
            self._fixed, authority = [(socket.AF_UNIX, address.removeprefix("unix:"))], "localhost"
        elif (parts := _ADDRESS.fullmatch(address)) and int(parts[5]) <= 65535:
            scheme, authority, self._host, self._port = parts[1], parts[2], parts[3] or parts[4], int(parts[5])
            if scheme == "https" or (tls and not scheme):
                self._tls = tls or ssl.create_default_context()
            with suppress(ValueError):
                family = socket.AF_INET6 if ipaddress.ip_address(self._host).version == 6 else socket.AF_INET
                self._fixed = [(family, (self._host, self._port))]
        else:
            raise ValueError(f"{address!r} is not a node's address; write host:port, https://host:port or unix:/path")
        self._headers = [("host", authority)]
        if token:
            self._headers.append(("authorization", f"Bearer {token}"))

    def connect(self, timeout: Timeout) -> SyncConnection:
        errors: list[tuple[socket.AddressFamily, OSError]] = []
        for family, address in self._fixed or self._resolve():
            timeout.reset()  # each address gets its own time
            try:
                with ExitStack() as on_error:
                    sock = on_error.enter_context(_nonblocking_socket(family))
                    _connect(sock, address, timeout)
                    if self._tls:
                        sock = self._tls.wrap_socket(sock, server_hostname=self._host, do_handshake_on_connect=False)
                        _in_steps(on_error.enter_context(sock), timeout, sock.do_handshake)
                    on_error.pop_all()
                    return SyncConnection(self._headers, sock)
            except OSError as error:
                errors.append((family, error))
        raise _decisive(errors)

    async def aconnect(self, silence: Timeout) -> AsyncConnection:
        errors: list[tuple[socket.AddressFamily, OSError]] = []
        for family, address in self._fixed or await self._aresolve(silence):
            silence.reset()  # each address gets its own time
            try:
                async with silence.enforced():
                    return await self._aconnect_to(family, address)
            except OSError as error:
                errors.append((family, error))
        raise _decisive(errors)

    async def _aconnect_to(self, family: socket.AddressFamily, address: Any) -> AsyncConnection:
        with ExitStack() as on_error:
            sock = on_error.enter_context(_nonblocking_socket(family))
            await asyncio.get_running_loop().sock_connect(sock, address)
            on_error.pop_all()  # the stream owns the socket
        open_streams = asyncio.open_connection if self._host else asyncio.open_unix_connection
        streams = await open_streams(sock=sock, ssl=self._tls, server_hostname=self._tls and self._host)
        return AsyncConnection(self._headers, *streams)

    def _resolve(self) -> list[_Target]:
        close_released()
        return [(found[0], found[4]) for found in socket.getaddrinfo(self._host, self._port, type=socket.SOCK_STREAM)]

    async def _aresolve(self, silence: Timeout) -> list[_Target]:
        """Uses a thread of its own, because the application may have filled the loop's executor."""
        executor = ThreadPoolExecutor(1)
        try:
            async with silence.enforced():
                return await asyncio.get_running_loop().run_in_executor(executor, self._resolve)
        finally:
            executor.shutdown(wait=False)


def _nonblocking_socket(family: socket.AddressFamily) -> socket.socket:
    sock = new_socket(family)
    sock.setblocking(False)
    if family in (socket.AF_INET, socket.AF_INET6):
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return sock


def _connect(sock: socket.socket, address: Any, timeout: Timeout) -> None:
    code = sock.connect_ex(address)
    if code == errno.EINPROGRESS or code == getattr(errno, "WSAEWOULDBLOCK", None):
        # The default selector would need a descriptor of its own.
        with getattr(selectors, "PollSelector", selectors.SelectSelector)() as selector:
            selector.register(sock, selectors.EVENT_WRITE)
            while not selector.select(timeout.advance()):
                pass
        code = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
    if code:
        raise OSError(code, os.strerror(code))


def _in_steps(sock: socket.socket, timeout: Timeout, operation: Callable[..., _T], *args: object) -> _T:
    while True:
        sock.settimeout(timeout.advance())
        with suppress(TimeoutError):
            return operation(*args)


def _decisive(errors: Sequence[tuple[socket.AddressFamily, OSError]]) -> OSError:
    """Selects among the errors of a host's addresses. After a shortage, the node may well be available."""
    # With IPv4, EADDRNOTAVAIL means that no port is free. With IPv6, it usually means that IPv6 is disabled.
    usable = [e for family, e in errors if (family, e.errno) != (socket.AF_INET6, errno.EADDRNOTAVAIL)]
    default = OSError("this host has no IPv6 address")
    return max(usable, key=lambda e: (is_shortage(e), isinstance(e, TimeoutError | ssl.SSLError)), default=default)
