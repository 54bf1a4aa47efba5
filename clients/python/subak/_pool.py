import asyncio
import math
import threading
import time
from collections import OrderedDict, defaultdict, deque
from contextlib import suppress
from typing import Generic, TypeAlias, TypeVar

from ._http import Connection
from ._queue_clock import QueueClock
from ._resources import release_descriptor

Turn: TypeAlias = threading.Event | asyncio.Event
"""A call's place in a pool. It is set while the call may use a connection, and once it has waited too long."""

_C = TypeVar("_C", bound=Connection)
_MAX_IDLE = 256  # connections to one address
_SHORTAGE_RETRY_SECONDS = 0.01


class Pool(Generic[_C]):
    """Keeps connections, and lets a bounded number of calls use them at once. The others wait in order.

    A pool belongs to the threads of one process, or to one event loop.
    """

    def __init__(self, size: int, timeout: float, work_weight: float = 1) -> None:
        self.outage: str | None = None  # why the last call found no node
        self._size = size
        self._idle: defaultdict[str, deque[_C]] = defaultdict(deque)  # by address
        self._lock = threading.RLock()  # guards the next three; a finalizer may settle a hold at any time
        self._active: set[Turn] = set()
        self._waiting: OrderedDict[Turn, float] = OrderedDict()  # with their deadlines
        self._clock = QueueClock(timeout, work_weight)
        self._starved_since: float | None = None  # since when the pool has been unable to open its only connection

    def enter(self, turn: Turn, *, urgent: bool = False, timeouts: float = math.inf) -> None:
        """Sets the turn when the call may start, or when it has waited for that many timeouts; see started."""
        with self._lock:
            turn.clear()
            if not self._waiting and len(self._active) < self._size:
                self._start(turn)
            else:
                self._enqueue(turn, urgent, timeouts)

    def half_full(self) -> bool:
        return 2 * len(self._active) >= self._size

    def started(self, turn: Turn) -> bool:
        with self._lock:
            return turn in self._active

    def leave(self, turn: Turn) -> None:
        """Ends a turn or the wait for it. It starts up to two calls, so that the pool grows again after a shortage."""
        with self._lock:
            self._waiting.pop(turn, None)
            if turn in self._active:
                self._active.remove(turn)
                most = min(self._size, len(self._active) + 2)
                while self._waiting and len(self._active) < most:
                    first, deadline = self._waiting.popitem(last=False)
                    if self._clock.passed(deadline):
                        first.set()
                    else:
                        self._start(first)

    def postpone(self, turn: Turn, patience: float) -> float | None:
        """Arranges another attempt for a call that could not open a connection, preferably on that of another call.

        The call must sleep for the returned time, and wait for its turn. None means that the pool has had no connection
        for the time patience.
        """
        with self._lock:
            if len(self._active) > 1:
                self._active.remove(turn)
                turn.clear()
                self._enqueue(turn, urgent=True, timeouts=math.inf)
                return 0
        if release_descriptor():
            return 0
        since = self._starved_since = self._starved_since or time.monotonic()
        return _SHORTAGE_RETRY_SECONDS if time.monotonic() - since < patience else None

    def end_shortage(self) -> None:
        """Records that an attempt had the resources that it needed."""
        self._starved_since = None

    def note_outcome(self, outage: str | None) -> None:
        """Records that a call has got a response, or why it has not."""
        with self._lock:
            self.outage = outage
            self._clock.advance()

    def take(self, address: str) -> _C | None:
        with suppress(IndexError):
            while not (connection := self._idle[address].pop()).usable():
                connection.close()
            return connection
        return None

    def release(self, address: str, connection: _C) -> None:
        """Keeps the connection, unless its call was interrupted and a response may still arrive."""
        if connection.usable() and len(self._idle[address]) < _MAX_IDLE:
            self._idle[address].append(connection)
        else:
            connection.close()

    def close_idle(self) -> None:
        for address in self._idle.copy():
            while connection := self.take(address):
                connection.close()

    def _start(self, turn: Turn) -> None:
        self._active.add(turn)
        turn.set()

    def _enqueue(self, turn: Turn, urgent: bool, timeouts: float) -> None:
        self._waiting[turn] = self._clock.deadline(timeouts)
        self._waiting.move_to_end(turn, last=not urgent)
