import time


class QueueClock:
    """Measures how long calls wait for other calls to end.

    It advances only when a call ends, and then by at most the timeout, so one pause of this process makes no call give
    up.
    """

    def __init__(self, timeout: float) -> None:
        self._timeout = timeout
        self._advanced_at = time.monotonic()
        self._time = 0.0

    def deadline(self, timeouts: float) -> float:
        """Returns the deadline of a call that may wait for so many timeouts."""
        return self._time + self._pending() + timeouts * self._timeout

    def passed(self, deadline: float) -> bool:
        return self._time > deadline

    def advance(self) -> None:
        self._time += self._pending()
        self._advanced_at = time.monotonic()

    def _pending(self) -> float:
        return min(time.monotonic() - self._advanced_at, self._timeout)
