import time


def _idle_time() -> float:
    return time.monotonic() - time.process_time()


class QueueClock:
    """Measures how long calls wait for the nodes to end other calls, so it omits the application's own work.

    It advances only when a call ends, and then by at most the timeout, so one pause of this process makes no call give
    up.
    """

    def __init__(self, timeout: float) -> None:
        self._timeout = timeout
        self._advanced_at = _idle_time()
        self._time = 0.0

    def deadline(self, timeouts: float) -> float:
        """Returns the deadline of a call that may wait for so many timeouts."""
        return self._time + self._pending() + timeouts * self._timeout

    def passed(self, deadline: float) -> bool:
        return self._time > deadline

    def advance(self) -> None:
        self._time += self._pending()
        self._advanced_at = _idle_time()

    def _pending(self) -> float:
        idle = max(0, _idle_time() - self._advanced_at)  # several threads can use more CPU time than passes
        return min(idle, self._timeout)
