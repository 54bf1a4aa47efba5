import time


class QueueClock:
    """Measures how long calls wait for the nodes to end other calls. Time spent computing is scaled by work_weight.

    It advances only when a call ends, and then by at most the timeout, so one pause of this process makes no call give
    up.
    """

    def __init__(self, timeout: float, work_weight: float) -> None:
        self._timeout = timeout
        self._work_weight = work_weight
        self._advanced_at = time.monotonic()
        self._cpu_time = time.process_time()
        self._time = 0.0

    def deadline(self, timeouts: float) -> float:
        """Returns the deadline of a call that may wait for so many timeouts."""
        return self._time + self._pending() + timeouts * self._timeout

    def passed(self, deadline: float) -> bool:
        return self._time > deadline

    def advance(self) -> None:
        self._time += self._pending()
        self._advanced_at = time.monotonic()
        self._cpu_time = time.process_time()

    def _pending(self) -> float:
        elapsed = time.monotonic() - self._advanced_at
        work = min(time.process_time() - self._cpu_time, elapsed)  # several threads can use more CPU time than passes
        return min(elapsed - work + self._work_weight * work, self._timeout)
