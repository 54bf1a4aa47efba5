"""The progress of a request through its wait and the nodes, without its input and output."""

import random
import time
from collections.abc import Iterator, Sequence
from typing import Any, TypeVar

from . import _wire
from ._errors import ExhaustedError, UnavailableError
from ._http import Request
from ._node import Node
from ._pool import Pool, Turn
from ._resources import is_shortage

_T = TypeVar("_T")
_WAIT_STEP_SECONDS = 0.1  # a call's wait is shortened in these steps, so that most calls are encoded once
_MIN_RETRY_SECONDS = 0.1
_MAX_RETRY_SECONDS = 1.0


class Wait:
    """A call with a wait."""

    def __init__(self, calls: _wire.Calls, body: bytes) -> None:
        self._calls = calls
        self._body = body
        self._wait = _wire.wait(calls)
        self._start = time.monotonic()
        self._backoff = _MIN_RETRY_SECONDS

    def left(self) -> float:
        return max(0, self._start + self._wait - time.monotonic())

    def request(self) -> Request:
        spent = (time.monotonic() - self._start) // _WAIT_STEP_SECONDS * _WAIT_STEP_SECONDS
        left = max(0, self._wait - spent)
        return Request("/v1/limit", _wire.encode(self._calls, left) if spent else self._body, left)

    def retry_delay(self, error: UnavailableError) -> float:
        """Raises the error if the wait has ended. Without retries, a restart would make all waiting calls fail open."""
        if isinstance(error, ExhaustedError) or not self.left():
            raise error
        delay = random.uniform(self._backoff / 2, self._backoff)
        self._backoff = min(2 * self._backoff, _MAX_RETRY_SECONDS)
        return min(delay, self.left())


class Failover:
    """One pass over the nodes, by a request that has its turn in a pool."""

    def __init__(self, nodes: Sequence[Node], timeout: float, pool: Pool[Any], turn: Turn) -> None:
        self._nodes = nodes
        self._timeout = timeout
        self._pool = pool
        self._turn = turn
        self._failures: dict[Node, str] = {}

    def nodes(self) -> Iterator[Node]:
        """Yields the node of each attempt."""
        for node in sorted(self._nodes, key=Node.avoided):
            while node not in self._failures and not node.skip():
                yield node
            self._failures.setdefault(node, "timed out, and has not responded since")

    def succeed(self, response: _T) -> _T:
        self._pool.end_shortage()
        self._pool.note_outcome(None)
        return response

    def fail(self, node: Node, error: Exception) -> float:
        """Returns how long to sleep. The call must then wait for its turn, which it may have given to another."""
        if not is_shortage(error):
            self._pool.end_shortage()
            self._failures[node] = "timed out" if isinstance(error, TimeoutError) else str(error)
            return 0
        if (delay := self._pool.postpone(self._turn, self._timeout)) is None:
            raise ExhaustedError(f"this process cannot open a connection ({error}); raise its limits (ulimit -n)")
        return delay

    def outage(self) -> UnavailableError:
        for node in self._nodes:
            node.probe_if_silent()
        failures = "; ".join(f"{node.address}: {cause}" for node, cause in self._failures.items())
        outage = f"no Subak node is available: {failures}"
        self._pool.note_outcome(outage)
        return UnavailableError(outage)
