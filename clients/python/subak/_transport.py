"""Queues a call, and sends it to the first node that responds."""

import asyncio
import os
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

from . import _wire
from ._errors import ExhaustedError, UnavailableError
from ._http import FAILURES, Request, Response
from ._node import Node
from ._pool import Pool, Turn
from ._resources import is_shortage, reserve_descriptors

_MAX_CALLS = 64
_MAX_WAITING_CALLS = 256
_MAX_QUEUE_TIMEOUTS = 3  # as long as a busy node may take to respond
_WAIT_STEP_SECONDS = 0.1  # a call's wait is shortened in these steps, so that most calls are encoded once


class _Pools:
    """Calls with a wait have their own pool, or they would keep out the calls that free their slots."""

    def __init__(self, timeout: float) -> None:
        self.plain = Pool[Any](_MAX_CALLS, timeout)
        self.waiting = Pool[Any](_MAX_WAITING_CALLS, timeout)


class Transport:
    def __init__(self, nodes: Sequence[Node], timeout: float) -> None:
        self.nodes = nodes
        self.timeout = timeout
        self._pools: dict[tuple[int, asyncio.AbstractEventLoop | None], _Pools] = {}
        reserve_descriptors()

    def post(self, route: str, calls: _wire.Calls) -> Response:
        """Returns the first response with a status below 500, or raises UnavailableError."""
        turn = threading.Event()
        call = _Call(self, self._pools_of(None), turn, route, calls)
        try:
            call.enter()
            if not turn.wait(min(call.wait, threading.TIMEOUT_MAX) or None):
                call.enter_without_wait()
                turn.wait()
            for node in call.nodes():
                try:
                    return call.succeed(node.post(call.request(), call.pool))
                except FAILURES as error:
                    if delay := call.fail(node, error):
                        time.sleep(delay)
                turn.wait()
            raise call.outage()
        finally:
            call.pool.leave(turn)

    async def apost(self, route: str, calls: _wire.Calls) -> Response:
        turn = asyncio.Event()
        call = _Call(self, self._pools_of(asyncio.get_running_loop()), turn, route, calls)
        try:
            call.enter()
            if call.wait and not turn.is_set():
                with suppress(TimeoutError):
                    async with asyncio.timeout(call.wait):
                        await turn.wait()
                if not turn.is_set():
                    call.enter_without_wait()
            await turn.wait()
            for node in call.nodes():
                try:
                    return call.succeed(await node.apost(call.request(), call.pool))
                except FAILURES as error:
                    if delay := call.fail(node, error):
                        await asyncio.sleep(delay)
                await turn.wait()
            raise call.outage()
        finally:
            call.pool.leave(turn)

    def close(self, loop: asyncio.AbstractEventLoop | None) -> None:
        pools = self._pools_of(loop)
        pools.plain.close_idle()
        pools.waiting.close_idle()
        for node in self.nodes:
            node.stop_probing()

    def _pools_of(self, loop: asyncio.AbstractEventLoop | None) -> _Pools:
        """Returns the pools of this process and event loop.

        A stream works only in the loop that opened it. A forked child would read responses that are meant for its
        parent, and could inherit a lock that another thread holds.
        """
        pid = os.getpid()
        if pools := self._pools.get((pid, loop)):
            return pools
        for other_pid, other_loop in self._pools.copy():
            if other_loop and other_loop.is_closed():
                self._pools.pop((other_pid, other_loop), None)
        return self._pools.setdefault((pid, loop), _Pools(self.timeout))


class _Call:
    """The progress of one call through the queue and the nodes, without its input and output."""

    def __init__(self, transport: Transport, pools: _Pools, turn: Turn, route: str, calls: _wire.Calls) -> None:
        self._transport, self._pools, self._turn, self._route, self._calls = transport, pools, turn, route, calls
        self._start = time.monotonic()
        self._body = _wire.encode(calls)
        self._failures: dict[Node, str] = {}
        self.wait = _wire.wait(calls)
        self.pool = pools.waiting if self.wait else pools.plain

    def enter(self) -> None:
        reserve_descriptors()
        urgent = self._route in ("renew", "settle")  # a hold expires meanwhile
        if urgent or self.pool is self._pools.waiting:
            self.pool.enter(self._turn, urgent=urgent)
        else:
            self.pool.enter(self._turn, timeouts=_MAX_QUEUE_TIMEOUTS)

    def enter_without_wait(self) -> None:
        """Moves a call whose wait has passed in the queue to the pool of the other calls."""
        self.pool.leave(self._turn)
        self.pool = self._pools.plain
        self.enter()

    def nodes(self) -> Iterator[Node]:
        """Yields the node of each attempt. The call must have waited for its turn."""
        if not self.pool.started(self._turn):
            if outage := self.pool.outage:
                raise UnavailableError(outage)
            raise ExhaustedError(
                f"this client gets more calls than its {_MAX_CALLS} connections complete, and the call has waited "
                f"for {_MAX_QUEUE_TIMEOUTS} times the timeout; create more clients, or raise the timeout"
            )
        for node in sorted(self._transport.nodes, key=Node.avoided):
            while node not in self._failures and not node.skip():
                yield node
            self._failures.setdefault(node, "timed out, and has not responded since")

    def request(self) -> Request:
        spent = (time.monotonic() - self._start) // _WAIT_STEP_SECONDS * _WAIT_STEP_SECONDS
        left = max(0, self.wait - spent) if self.pool is self._pools.waiting else 0
        return Request(f"/v1/{self._route}", _wire.encode(self._calls, left) if left < self.wait else self._body, left)

    def succeed(self, response: Response) -> Response:
        self.pool.end_shortage()
        self.pool.note_outcome(None)
        return response

    def fail(self, node: Node, error: Exception) -> float:
        """Returns how long to sleep. The call must then wait for its turn, which it may have given to another."""
        if not is_shortage(error):
            self.pool.end_shortage()
            self._failures[node] = "timed out" if isinstance(error, TimeoutError) else str(error)
            return 0
        if (delay := self.pool.postpone(self._turn, self._transport.timeout)) is None:
            raise ExhaustedError(f"this process cannot open a connection ({error}); raise its limits (ulimit -n)")
        return delay

    def outage(self) -> UnavailableError:
        for node in self._transport.nodes:
            node.probe_if_silent()
        failures = "; ".join(f"{node.address}: {cause}" for node, cause in self._failures.items())
        outage = f"no Subak node is available: {failures}"
        self.pool.note_outcome(outage)
        return UnavailableError(outage)
