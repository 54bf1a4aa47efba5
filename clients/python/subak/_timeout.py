import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

_STEPS = 20  # more than the iterations of an event loop that a connection or a response needs
_MOST_STEPS = 3 * _STEPS  # with the default timeout, this covers the 2.5 s in which a node decides without its peers


class Timeout:
    """Expires when a node has been silent for a duration.

    It counts short steps, so a blocked event loop or a thread that waits for the interpreter loses one step, however
    long that lasts. A node that responds to other calls is only busy, and gets up to three times the duration.
    """

    def __init__(self, duration: float, responded_at: Callable[[], float]) -> None:
        self._step = duration / _STEPS
        self._responded_at = responded_at
        self._step_start = time.monotonic()
        self._step_end = self._step_start + self._step
        self._silent_steps = self._all_steps = 0

    def restart(self, wait: float) -> None:
        """Starts again, after the time for which the node may keep the call waiting."""
        self._silent_steps = 0
        self._step_end = time.monotonic() + wait + self._step

    def reset(self) -> None:
        """Starts again as a new timeout would."""
        self._all_steps = 0
        self.restart(0)

    def advance(self) -> float:
        """Returns how long to wait before the next call of advance, or raises TimeoutError."""
        now = time.monotonic()
        if now >= self._step_end:
            self._silent_steps = 0 if self._responded_at() > self._step_start else self._silent_steps + 1
            self._all_steps += 1
            if self._silent_steps >= _STEPS or self._all_steps >= _MOST_STEPS:
                raise TimeoutError
            self._step_start, self._step_end = now, now + self._step
        return self._step_end - now

    @asynccontextmanager
    async def enforced(self) -> AsyncIterator[None]:
        """Raises TimeoutError from the block when the timeout expires."""
        loop = asyncio.get_running_loop()
        timer: asyncio.TimerHandle

        def step() -> None:
            nonlocal timer
            try:
                timer = loop.call_later(self.advance(), step)
            except TimeoutError:
                scope.reschedule(0)

        async with asyncio.timeout(None) as scope:
            timer = loop.call_later(self._step, step)
            try:
                yield
            finally:
                timer.cancel()
