"""One node: an exchange with it, and what is known about its health."""

import math
import socket
import ssl
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress

from ._http import CLOSED, FAILURES, AsyncConnection, Endpoint, Request, Response, SyncConnection
from ._pool import Pool
from ._resources import is_shortage
from ._timeout import Timeout

_AVOID_SECONDS = 5  # how long a node that has failed is tried only after the others
_PROBE_SECONDS = 60  # how long probing continues after the last call that needed the node
_UNBATCHED_SECONDS = 60  # how long a node that has rejected a batch gets single calls; it may be upgraded meanwhile
_PROBE = Request("/v1/limit", b"{}", wait=0)  # a node rejects this call at once, and counts nothing


class Node:
    """Threads and event loops share a Node without a lock. A race costs at most one needless attempt or probe."""

    def __init__(self, address: str, token: str | None, tls: ssl.SSLContext | None, timeout: float) -> None:
        self.address = address
        self._endpoint = Endpoint(address, token, tls)
        self._timeout = timeout
        self._avoid_until = 0.0  # 0 while the node works
        self._responded_at = -math.inf
        self._silent = False  # the last attempt took the whole timeout, and no other call got a response meanwhile
        self._prober: threading.Thread | None = None
        self._probe_until = 0.0
        self._unbatched_until = 0.0

    def avoided(self) -> bool:
        return self._avoid_until > time.monotonic()

    def takes_batches(self) -> bool:
        return self._unbatched_until <= time.monotonic()

    def post(self, request: Request, pool: Pool[SyncConnection]) -> Response:
        """Returns a response with a status below 500, or raises one of FAILURES."""
        with self._attempt():
            repeat = _Repeat(self._timeout)
            while True:
                timeout, pooled = self._new_timeout(), pool.take(self.address)
                with repeat.if_closed(idle=pooled is not None):
                    connection = pooled or self._endpoint.connect(timeout)
                    try:
                        return self._accept(connection.exchange(request, timeout))
                    finally:
                        pool.release(self.address, connection)

    async def apost(self, request: Request, pool: Pool[AsyncConnection]) -> Response:
        with self._attempt():
            repeat = _Repeat(self._timeout)
            while True:
                timeout, pooled = self._new_timeout(), pool.take(self.address)
                with repeat.if_closed(idle=pooled is not None):
                    connection = pooled or await self._endpoint.aconnect(timeout)
                    try:
                        async with timeout.enforced():
                            return await self._aexchange(connection, request, timeout)
                    finally:
                        pool.release(self.address, connection)

    def skip(self) -> bool:
        """Reports whether calls should skip the node, and if so keeps its probe running."""
        if self._silent and self._probing():
            self._probe_until = time.monotonic() + _PROBE_SECONDS
            return True
        return False

    def probe_if_silent(self) -> None:
        """Makes calls skip a silent node, for as long as one probe after another gets no response.

        A probe is always pending, so calls resume as soon as the node does. It has a thread even in the asyncio client,
        because an event loop may run only during calls.
        """
        if self._silent and not self._probing():
            self._probe_until = time.monotonic() + _PROBE_SECONDS
            self._prober = threading.Thread(target=self._probe, name="subak-probe", daemon=True)
            with suppress(RuntimeError):  # without a thread, calls keep trying the node
                self._prober.start()

    def stop_probing(self) -> None:
        self._probe_until = 0

    def _probing(self) -> bool:
        return self._prober is not None and self._prober.is_alive()  # in a forked child, it is not alive

    def _probe(self) -> None:
        while self._silent and time.monotonic() < self._probe_until and self._prober is threading.current_thread():
            start, timeout = time.monotonic(), self._new_timeout()
            try:
                with closing(self._endpoint.connect(timeout)) as connection:
                    self._accept(connection.exchange(_PROBE, timeout))
            except FAILURES as error:
                self._silent = self._was_silent(error, start)

    def _new_timeout(self) -> Timeout:
        return Timeout(self._timeout, lambda: self._responded_at)

    async def _aexchange(self, connection: AsyncConnection, request: Request, silence: Timeout) -> Response:
        response = await connection.exchange(request, silence.restart, self._note_response)
        if not request.reader:
            return self._accept(response)
        self._note_response()
        if connection.streamed:
            request.reader.check_complete()
        else:  # a proxy that lacks the route, which it may report with a 5xx
            self._unbatched_until = time.monotonic() + _UNBATCHED_SECONDS
        return response

    def _note_response(self) -> None:
        self._responded_at, self._silent = time.monotonic(), False

    def _accept(self, response: Response) -> Response:
        self._note_response()
        status, body = response
        if status >= 500:  # another node may be able to decide
            self._unbatched_until = 0  # a rejected batch may have been part of this outage
            raise OSError(f"{status} {body[:300].decode(errors='replace').strip()}")
        return response

    @contextmanager
    def _attempt(self) -> Iterator[None]:
        start = time.monotonic()
        if self._avoid_until:  # only this call finds out whether the node is back
            self._avoid_until = start + _AVOID_SECONDS
        try:
            yield
        except FAILURES as error:
            if not is_shortage(error):
                self._avoid_until = time.monotonic() + _AVOID_SECONDS
                self._silent = self._was_silent(error, start)
            raise
        self._avoid_until = 0

    def _was_silent(self, error: Exception, start: float) -> bool:
        """A quick failure costs a call nothing, so it is no reason to skip the node."""
        since = time.monotonic() - self._timeout
        return isinstance(error, TimeoutError | socket.gaierror) and max(start, self._responded_at) <= since


class _Repeat:
    """Decides whether a call is sent to the same node again, after the node has closed its connection."""

    def __init__(self, timeout: float) -> None:
        self._late_from = time.monotonic() + timeout

    @contextmanager
    def if_closed(self, *, idle: bool) -> Iterator[None]:
        """Suppresses the error if the connection had been idle, or once if this process may have left it unused."""
        try:
            yield
        except CLOSED:
            if not idle:
                if time.monotonic() < self._late_from:
                    raise
                self._late_from = math.inf
