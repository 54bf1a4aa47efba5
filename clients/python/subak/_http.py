"""Pooled HTTP connections to one node, for threads and for asyncio.

There are no locks, because a fork could copy one that another thread holds. Each use of a pool is
one atomic operation on a deque or a dict.
"""

import asyncio
import os
import re
import socket
import ssl
import time
from collections import deque
from contextlib import suppress
from typing import Generic, TypeAlias, TypeVar

import h11

Response: TypeAlias = tuple[int, bytes]

FAILURES = (OSError, h11.RemoteProtocolError)
"""The errors after which another node is tried. They include timeouts and TLS errors."""

_CLOSED = (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError, h11.RemoteProtocolError)
_ADDRESS = re.compile(r"(?:(https?)://)?((?:\[([\da-fA-F:.]+)\]|([\w.-]+)):(\d+))/?", re.ASCII)
_MAX_IDLE_SECONDS = 30  # firewalls drop old connections without notice
_MAX_IDLE_CONNECTIONS = 64
_READ_BYTES = 16 << 10


class _Connection:
    """The HTTP state of a connection, without its input and output."""

    def __init__(self) -> None:
        self._http = h11.Connection(h11.CLIENT)
        self._pid = os.getpid()
        self._used = time.monotonic()
        self._status = 0
        self._body = b""

    def usable(self) -> bool:
        # A child process would read responses that are meant for its parent.
        fresh = time.monotonic() - self._used < _MAX_IDLE_SECONDS
        return fresh and self._pid == os.getpid() and self._http.our_state is h11.IDLE

    def close(self) -> None:
        raise NotImplementedError

    def _encode(self, request: h11.Request, body: bytes) -> bytes:
        return b"".join(self._http.send(event) or b"" for event in (request, h11.Data(body), h11.EndOfMessage()))

    def _receive(self, data: bytes) -> Response | None:
        """Returns the response once it is complete."""
        self._http.receive_data(data)
        while (event := self._http.next_event()) is not h11.NEED_DATA:
            match event:
                case h11.Response():
                    self._status, self._body = event.status_code, b""
                case h11.Data():
                    self._body += event.data
                case h11.EndOfMessage():
                    self._used = time.monotonic()
                    if self._http.our_state is self._http.their_state is h11.DONE:
                        self._http.start_next_cycle()
                    return self._status, self._body
        return None


class _SyncConnection(_Connection):
    def __init__(self, sock: socket.socket) -> None:
        super().__init__()
        self._socket = sock

    def exchange(self, request: h11.Request, body: bytes, deadline: float) -> Response:
        self._socket.settimeout(_until(deadline))
        self._socket.sendall(self._encode(request, body))
        while not (response := self._receive(self._socket.recv(_READ_BYTES))):
            self._socket.settimeout(_until(deadline))
        return response

    def close(self) -> None:
        self._socket.close()


class _AsyncConnection(_Connection):
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        super().__init__()
        self._reader, self._writer = reader, writer

    def usable(self) -> bool:
        return super().usable() and not self._writer.is_closing()

    async def exchange(self, request: h11.Request, body: bytes) -> Response:
        self._writer.write(self._encode(request, body))
        while True:
            if response := self._receive(await self._reader.read(_READ_BYTES)):
                return response

    def close(self) -> None:
        self._writer.transport.abort()


_C = TypeVar("_C", bound=_Connection)


class _Pool(Generic[_C]):
    def __init__(self) -> None:
        self._idle: deque[_C] = deque()

    def take(self) -> _C | None:
        with suppress(IndexError):
            while not (connection := self._idle.pop()).usable():
                connection.close()
            return connection
        return None

    def release(self, connection: _C) -> None:
        """Keeps the connection, unless its call was interrupted and a response may still arrive."""
        if connection.usable() and len(self._idle) < _MAX_IDLE_CONNECTIONS:
            self._idle.append(connection)
        else:
            connection.close()

    def close(self) -> None:
        while connection := self.take():
            connection.close()


class Node:
    """One address. If the node has closed a pooled connection, a call is sent again on another."""

    def __init__(self, address: str, token: str | None, tls: ssl.SSLContext | None) -> None:
        self.address = address
        self._path = self._tls = None
        if address.startswith("unix:"):
            self._path, authority = address.removeprefix("unix:"), "localhost"
        elif (parts := _ADDRESS.fullmatch(address)) and int(parts[5]) <= 65535:
            scheme, authority, self._host, self._port = parts[1], parts[2], parts[3] or parts[4], int(parts[5])
            if scheme == "https" or (tls and not scheme):
                self._tls = tls or ssl.create_default_context()
        else:
            raise ValueError(f"{address!r} is not a node's address; write host:port, https://host:port or unix:/path")
        self._headers = [("host", authority), ("content-type", "application/json")]
        if token:
            self._headers.append(("authorization", f"Bearer {token}"))
        self._pool = _Pool[_SyncConnection]()
        self._loop_pools: dict[asyncio.AbstractEventLoop, _Pool[_AsyncConnection]] = {}

    def post(self, path: str, body: bytes, timeout: float) -> Response:
        deadline = time.monotonic() + timeout
        while True:
            pooled = self._pool.take()
            connection = pooled or _SyncConnection(self._connect(deadline))
            try:
                return connection.exchange(self._request(path, body), body, deadline)
            except _CLOSED:
                if not pooled:
                    raise
            finally:
                self._pool.release(connection)

    async def apost(self, path: str, body: bytes) -> Response:
        pool = self._loop_pool()
        while True:
            pooled = pool.take()
            connection = pooled or _AsyncConnection(*await self._aconnect())
            try:
                return await connection.exchange(self._request(path, body), body)
            except _CLOSED:
                if not pooled:
                    raise
            finally:
                pool.release(connection)

    def close(self) -> None:
        self._pool.close()

    async def aclose(self) -> None:
        self._loop_pool().close()

    def _request(self, path: str, body: bytes) -> h11.Request:
        return h11.Request(method="POST", target=path, headers=[*self._headers, ("content-length", str(len(body)))])

    def _connect(self, deadline: float) -> socket.socket:
        if self._path is None:
            sock = socket.create_connection((self._host, self._port), _until(deadline))
        else:
            sock = socket.socket(socket.AF_UNIX)
        try:
            sock.settimeout(_until(deadline))
            if self._path is None:
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            else:
                sock.connect(self._path)
            return self._tls.wrap_socket(sock, server_hostname=self._host) if self._tls else sock
        except BaseException:
            sock.close()
            raise

    async def _aconnect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        if self._path is None:
            return await asyncio.open_connection(self._host, self._port, ssl=self._tls)
        return await asyncio.open_unix_connection(self._path)

    def _loop_pool(self) -> _Pool[_AsyncConnection]:
        """Returns the pool of the running event loop, since a stream works only in the loop that opened it."""
        loop = asyncio.get_running_loop()
        if loop not in self._loop_pools:
            for other in self._loop_pools.copy():
                if other.is_closed():
                    self._loop_pools.pop(other, None)
            self._loop_pools[loop] = _Pool()
        return self._loop_pools[loop]


def _until(deadline: float) -> float:
    if (left := deadline - time.monotonic()) <= 0:
        raise TimeoutError
    return left
