import threading
import time
import uuid
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Self, Unpack

from . import _wire
from ._base import DEFAULT_TTL, RENEWALS_PER_TTL, BaseClient
from ._errors import RefusedError, SubakError, UnavailableError
from ._types import BudgetCall, BudgetOptions, CountOptions, Decision, Decisions, Hold, Key, KeyCall, LimitOptions


class Subak(BaseClient):
    """A blocking client for the limit API. Threads may share it, and it keeps working after a fork."""

    def limit(self, name: str, key: Key, **options: Unpack[LimitOptions]) -> Decision:
        """Spends from a key's limit. A refusal is a result, not an error."""
        return self._decide("limit", name=name, key=key, **options)

    def spend(self, budget: str, **options: Unpack[BudgetOptions]) -> Decision:
        """Spends from a budget."""
        return self._decide("limit", budget=budget, **options)

    def limit_all(self, calls: Sequence[KeyCall | BudgetCall]) -> Decisions:
        """Charges all of the calls, or none if one is refused."""
        return _wire.decisions(self._post_or_fail_open("limit", calls), len(calls))

    def refund(
        self, name: str, key: Key, *, cost: int = 1, id: str | None = None, **options: Unpack[CountOptions]
    ) -> Decision:
        """Lowers a key's count, but not below 0. Calls with the same id refund once."""
        return self._decide("refund", name=name, key=key, cost=cost, id=id or str(uuid.uuid4()), **options)

    def reset(self, name: str, key: Key, **options: Unpack[CountOptions]) -> Decision:
        """Sets a key's count to 0, and ends its ban or block."""
        return self._decide("reset", name=name, key=key, **options)

    def block(self, name: str, key: Key, *, ttl: float, **options: Unpack[CountOptions]) -> Decision:
        """Refuses a key for ttl seconds."""
        return self._decide("block", name=name, key=key, ttl=ttl, **options)

    def settle(self, hold: str, *, cost: int | None = None, status: int | None = None) -> bool:
        """Ends a hold, and reports whether it was still open. It never fails open."""
        answer = self._post("settle", {"hold": hold, "cost": cost, "status": status})
        return answer["open"] is True

    def renew(self, hold: str, ttl: float = DEFAULT_TTL) -> bool:
        """Makes a hold expire ttl seconds from now, and reports whether it was still open. It never fails open."""
        answer = self._post("renew", {"hold": hold, "ttl": ttl})
        return answer["open"] is True

    @contextmanager
    def hold(self, name: str, key: Key, **options: Unpack[LimitOptions]) -> Iterator[Hold]:
        """Takes a hold or raises RefusedError, renews it in a thread, and settles it however the block ends."""
        ttl = options.setdefault("ttl", DEFAULT_TTL)
        taken = self.limit(name, key, **options)
        if not taken.allowed:
            raise RefusedError(taken)
        hold = Hold(taken)
        if not taken.hold:
            yield hold
            return
        done = threading.Event()
        threading.Thread(target=self._keep_renewing, args=(hold, taken.hold, ttl, done), daemon=True).start()
        try:
            yield hold
        finally:
            done.set()
            # The work is done and the hold will expire, so an outage must not replace the work's result.
            with self._reporting(UnavailableError):
                self.settle(taken.hold, cost=hold.cost, status=hold.status)

    def close(self) -> None:
        """Closes the idle connections, and ends probes."""
        self._transport.close(None)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _keep_renewing(self, hold: Hold, id: str, ttl: float, done: threading.Event) -> None:
        expires = time.monotonic() + ttl
        while not hold.lost and not done.wait(ttl / RENEWALS_PER_TTL):
            sent = time.monotonic()
            with self._reporting(SubakError):
                expires = sent + ttl if self.renew(id, ttl) else sent
            hold.lost = time.monotonic() >= expires and not done.is_set()

    def _decide(self, route: str, /, **call: object) -> Decision:
        return _wire.decision(self._post_or_fail_open(route, call))

    def _post_or_fail_open(self, route: str, calls: _wire.Calls) -> _wire.Fields | None:
        try:
            return self._post(route, calls)
        except UnavailableError as error:
            self._report_or_raise(error)
            return None

    def _post(self, route: str, calls: _wire.Calls) -> _wire.Fields:
        return _wire.decode(*self._transport.post(route, calls))
