"""Queues a call, and sends it to the first node that responds."""

import asyncio
import math
import os
import threading
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import Any, TypeAlias, TypeVar
from weakref import WeakValueDictionary

from . import _wire
from ._batch import Batch
from ._call import Failover, Wait
from ._errors import ExhaustedError, UnavailableError
from ._http import FAILURES, Request, Response
from ._node import Node
from ._pool import Pool, Turn
from ._resources import descriptor_limit, reserve_descriptors

_T = TypeVar("_T")
_Turn = TypeVar("_Turn", bound=Turn)
_Send: TypeAlias = Callable[[Node, Pool[Any]], Awaitable[_T]]

_MAX_REQUESTS = 64
_MAX_WAITING_CALLS = 4096  # as many as a node's wait queue holds
_MAX_WAITING_IN_LANE = 256
_MIN_LANES = 8  # that it takes to fill the pool of a process with few descriptors
_MAX_QUEUE_TIMEOUTS = 3  # as long as a busy node may take to respond
# An event loop reads no response while the application computes, so that time counts less in its queue. At 0, a process
# that is never idle would have an unbounded queue.
_LOOP_WORK_WEIGHT = 0.1
# While half of the connections are busy, a batch collects calls for this long. The other half then lasts for the 500 ms
# that calls may wait for tokens from peers, so those keep out no other call.
_COLLECT_SECONDS = 0.016


class _Pools:
    """Calls with a wait have their own pool, or they would keep out the calls that free their slots."""

    def __init__(self, timeout: float, work_weight: float) -> None:
        waiting_calls = min(_MAX_WAITING_CALLS, descriptor_limit() // 2)
        self.plain = Pool[Any](_MAX_REQUESTS, timeout, work_weight)
        self.waiting = Pool[Any](waiting_calls, timeout)
        self.batch: Batch | None = None  # the latest
        self.tasks: set[asyncio.Task[None]] = set()  # an event loop has only weak references to them
        self._timeout = timeout
        self._lane_size = min(_MAX_WAITING_IN_LANE, math.ceil(waiting_calls / _MIN_LANES))
        self._lanes: WeakValueDictionary[str, Pool[Any]] = WeakValueDictionary()

    def lane(self, calls: _wire.Calls) -> Pool[Any]:
        """Returns the queue in front of the waiting pool, which keeps one backlog from taking all connections."""
        return self._lanes.setdefault(_wire.lane(calls), Pool(self._lane_size, self._timeout))


class Transport:
    def __init__(self, nodes: Sequence[Node], timeout: float) -> None:
        self.nodes = nodes
        self.timeout = timeout
        self._pools: dict[tuple[int, asyncio.AbstractEventLoop | None], _Pools] = {}
        reserve_descriptors()

    def post(self, route: str, calls: _wire.Calls) -> _wire.Reply:
        """Returns the first reply with a status below 500, or raises UnavailableError."""
        pools, body = self._pools_of(None), _wire.encode(calls)
        reserve_descriptors()
        if route == "limit" and _wire.wait(calls):
            if response := self._post_waiting(pools.lane(calls), pools.waiting, Wait(calls, body)):
                return _wire.parse(*response)
            body = _wire.encode(calls, wait=0)
        with _plain_place(pools.plain, threading.Event(), route) as turn:
            turn.wait()
            _check_started(pools.plain, turn)
            return _wire.parse(*self._try_nodes(pools.plain, turn, lambda: Request(f"/v1/{route}", body, wait=0)))

    async def apost(self, route: str, calls: _wire.Calls) -> _wire.Reply:
        pools, body = self._pools_of(asyncio.get_running_loop()), _wire.encode(calls)
        reserve_descriptors()
        if route == "limit" and _wire.wait(calls):
            if response := await self._apost_waiting(pools.lane(calls), pools.waiting, Wait(calls, body)):
                return _wire.parse(*response)
            body = _wire.encode(calls, wait=0)
        batches = route == "limit" and min(self.nodes, key=Node.avoided).takes_batches()
        if batches and (reply := await self._batch_for(pools, body).call(body)):
            return reply
        request = Request(f"/v1/{route}", body, wait=0)
        return _wire.parse(*await self._asend_in_turn(pools.plain, route, lambda node, pool: node.apost(request, pool)))

    def close(self, loop: asyncio.AbstractEventLoop | None) -> None:
        pools = self._pools_of(loop)
        pools.plain.close_idle()
        pools.waiting.close_idle()
        for node in self.nodes:
            node.stop_probing()

    def _post_waiting(self, lane: Pool[Any], pool: Pool[Any], wait: Wait) -> Response | None:
        """Returns None if the wait has passed in a queue."""
        with _place(lane, threading.Event()) as lane_turn:
            if not _comes_in_time(lane_turn, wait):
                return None
            with _place(pool, threading.Event()) as turn:
                while _comes_in_time(turn, wait):
                    try:
                        return self._try_nodes(pool, turn, wait.request)
                    except UnavailableError as error:
                        time.sleep(wait.retry_delay(error))
        return None

    async def _apost_waiting(self, lane: Pool[Any], pool: Pool[Any], wait: Wait) -> Response | None:
        with _place(lane, asyncio.Event()) as lane_turn:
            if not await _acomes_in_time(lane_turn, wait):
                return None
            with _place(pool, asyncio.Event()) as turn:
                while await _acomes_in_time(turn, wait):
                    try:
                        return await self._atry_nodes(pool, turn, lambda node, pool: node.apost(wait.request(), pool))
                    except UnavailableError as error:
                        await asyncio.sleep(wait.retry_delay(error))
        return None

    def _batch_for(self, pools: _Pools, body: bytes) -> Batch:
        if pools.batch and pools.batch.takes(body):
            return pools.batch
        batch = pools.batch = Batch()
        batch.task = asyncio.create_task(self._send_batch(pools.plain, batch))
        pools.tasks.add(batch.task)
        batch.task.add_done_callback(pools.tasks.discard)
        batch.task.add_done_callback(lambda _: batch.end())  # even if the task is cancelled before it starts
        return batch

    async def _send_batch(self, pool: Pool[Any], batch: Batch) -> None:
        """The batch takes the calls of this turn of the event loop, and those made while it is queued."""
        try:
            await asyncio.sleep(_COLLECT_SECONDS if pool.half_full() else 0)
            await self._asend_in_turn(pool, "limit", batch.send)
        except Exception as error:
            batch.end(error)

    async def _asend_in_turn(self, pool: Pool[Any], route: str, send: _Send[_T]) -> _T:
        with _plain_place(pool, asyncio.Event(), route) as turn:
            await turn.wait()
            _check_started(pool, turn)
            return await self._atry_nodes(pool, turn, send)

    def _try_nodes(self, pool: Pool[Any], turn: threading.Event, request: Callable[[], Request]) -> Response:
        failover = Failover(self.nodes, self.timeout, pool, turn)
        for node in failover.nodes():
            try:
                return failover.succeed(node.post(request(), pool))
            except FAILURES as error:
                if delay := failover.fail(node, error):
                    time.sleep(delay)
            turn.wait()
        raise failover.outage()

    async def _atry_nodes(self, pool: Pool[Any], turn: asyncio.Event, send: _Send[_T]) -> _T:
        failover = Failover(self.nodes, self.timeout, pool, turn)
        for node in failover.nodes():
            try:
                return failover.succeed(await send(node, pool))
            except FAILURES as error:
                if delay := failover.fail(node, error):
                    await asyncio.sleep(delay)
            await turn.wait()
        raise failover.outage()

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
        return self._pools.setdefault((pid, loop), _Pools(self.timeout, _LOOP_WORK_WEIGHT if loop else 1))


@contextmanager
def _place(pool: Pool[Any], turn: _Turn, *, urgent: bool = False, timeouts: float = math.inf) -> Iterator[_Turn]:
    """Holds a place in a pool or its queue."""
    try:
        pool.enter(turn, urgent=urgent, timeouts=timeouts)
        yield turn
    finally:
        pool.leave(turn)


def _plain_place(pool: Pool[Any], turn: _Turn, route: str) -> AbstractContextManager[_Turn]:
    if route in ("renew", "settle"):  # a hold expires meanwhile
        return _place(pool, turn, urgent=True)
    return _place(pool, turn, timeouts=_MAX_QUEUE_TIMEOUTS)


def _check_started(pool: Pool[Any], turn: Turn) -> None:
    if pool.started(turn):
        return
    if outage := pool.outage:
        raise UnavailableError(outage)
    raise ExhaustedError(
        f"this client gets more calls than its {_MAX_REQUESTS} connections complete, and the call has waited "
        f"for {_MAX_QUEUE_TIMEOUTS} times the timeout; create more clients, or raise the timeout"
    )


def _comes_in_time(turn: threading.Event, wait: Wait) -> bool:
    return turn.wait(min(wait.left(), threading.TIMEOUT_MAX))


async def _acomes_in_time(turn: asyncio.Event, wait: Wait) -> bool:
    with suppress(TimeoutError):
        async with asyncio.timeout(wait.left()):
            await turn.wait()
    return turn.is_set()
