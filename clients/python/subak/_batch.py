"""Calls to /v1/limit that share a request."""

import asyncio
import json
from typing import NamedTuple

from . import _wire
from ._http import AsyncConnection, Request
from ._node import Node
from ._pool import Pool

_MAX_CALLS = 256  # the most that a node accepts


class _Pending(NamedTuple):
    body: bytes
    reply: asyncio.Future[_wire.Reply | None]


class Batch:
    """Each call ends when its own answer arrives. After a failure, only the others are sent again."""

    def __init__(self) -> None:
        self.task: asyncio.Task[None] | None = None  # sends the batch
        self._calls: dict[int, _Pending] = {}  # those without an answer, by their index in the latest request
        self._answered: list[tuple[_Pending, _wire.Reply]] = []
        self._bytes = 0
        self._open = True
        self._failure: str | None = None

    def takes(self, body: bytes) -> bool:
        return self._open and len(self._calls) < _MAX_CALLS and self._bytes + len(body) <= _wire.MAX_BODY_BYTES

    async def call(self, body: bytes) -> _wire.Reply | None:
        """Adds a call, and waits for its reply. None means that it must be sent alone."""
        pending = _Pending(body, asyncio.get_running_loop().create_future())
        self._calls[len(self._calls)] = pending
        self._bytes += len(body) + len(b"\n")
        try:
            return await pending.reply
        except asyncio.CancelledError:
            if self.task and not self._remaining():
                self._open = False
                self.task.cancel()  # closes the connection, so that a late node refunds the calls
            raise

    async def send(self, node: Node, pool: Pool[AsyncConnection]) -> None:
        """Raises one of FAILURES if the node fails. If the node takes no batches, the calls remain."""
        calls = self._remaining()
        body = b"\n".join(call.body for call in calls)
        self._calls = dict(enumerate(calls))
        self._open = False
        self._failure = None
        if len(calls) == 1:
            reply = _wire.parse(*await node.apost(Request("/v1/limit", body, wait=0), pool))
            self._answered.append((self._calls.pop(0), reply))
        elif calls and node.takes_batches():
            await node.apost(Request("/v1/batch", body, wait=0, reader=self), pool)

    def read_line(self, line: bytes) -> None:
        try:
            for part in json.loads(line):
                status, answer = part["status"], part["body"]
                if status >= 500:
                    self._failure = f"{status} {answer['error']}"
                else:
                    self._answered.append((self._calls.pop(part["index"]), (status, answer)))
        except (ValueError, LookupError, TypeError) as error:
            raise OSError(f"the response is malformed ({error!r})") from error
        # The last answers wait until the connection is released, because their callers may then stop the event loop.
        if self._calls:
            self._deliver()

    def check_complete(self) -> None:
        if self._calls:
            raise OSError(self._failure or "the response lacks an answer")

    def end(self, error: Exception | None = None) -> None:
        """Ends all calls. Those without an answer raise the error, or are to be sent alone."""
        self._open = False
        self._deliver()
        for call in self._remaining():
            if error:
                call.reply.set_exception(error)
            else:
                call.reply.set_result(None)

    def _remaining(self) -> list[_Pending]:
        return [call for call in self._calls.values() if not call.reply.done()]

    def _deliver(self) -> None:
        for call, reply in self._answered:
            if not call.reply.cancelled():
                call.reply.set_result(reply)
        self._answered.clear()
