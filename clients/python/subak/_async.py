import asyncio
import time
import uuid
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Self, Unpack

from . import _wire
from ._base import DEFAULT_TTL, RENEWALS_PER_TTL, BaseClient
from ._errors import RefusedError, SubakError, UnavailableError
from ._types import BudgetCall, BudgetOptions, CountOptions, Decision, Decisions, Hold, Key, KeyCall, LimitOptions


class AsyncSubak(BaseClient):
    """An asyncio client for the limit API. It keeps separate connections for each event loop."""

    async def limit(self, name: str, key: Key, **options: Unpack[LimitOptions]) -> Decision:
        """Spends from a key's limit. A refusal is a result, not an error."""
        return await self._decide("limit", name=name, key=key, **options)

    async def spend(self, budget: str, **options: Unpack[BudgetOptions]) -> Decision:
        """Spends from a budget."""
        return await self._decide("limit", budget=budget, **options)

    async def limit_all(self, calls: Sequence[KeyCall | BudgetCall]) -> Decisions:
        """Charges all of the calls, or none if one is refused."""
        return _wire.decisions(await self._post_or_fail_open("limit", calls), len(calls))

    async def refund(
        self, name: str, key: Key, *, cost: int = 1, id: str | None = None, **options: Unpack[CountOptions]
    ) -> Decision:
        """Lowers a key's count, but not below 0. Calls with the same id refund once."""
        return await self._decide("refund", name=name, key=key, cost=cost, id=id or str(uuid.uuid4()), **options)

    async def reset(self, name: str, key: Key, **options: Unpack[CountOptions]) -> Decision:
        """Sets a key's count to 0, and ends its ban or block."""
        return await self._decide("reset", name=name, key=key, **options)

    async def block(self, name: str, key: Key, *, ttl: float, **options: Unpack[CountOptions]) -> Decision:
        """Refuses a key for ttl seconds."""
        return await self._decide("block", name=name, key=key, ttl=ttl, **options)

    async def settle(self, hold: str, *, cost: int | None = None, status: int | None = None) -> bool:
        """Ends a hold, and reports whether it was still open. It never fails open."""
        answer = await self._post("settle", {"hold": hold, "cost": cost, "status": status})
        return answer["open"] is True

    async def renew(self, hold: str, ttl: float = DEFAULT_TTL) -> bool:
        """Makes a hold expire ttl seconds from now, and reports whether it was still open. It never fails open."""
        answer = await self._post("renew", {"hold": hold, "ttl": ttl})
        return answer["open"] is True

    @asynccontextmanager
    async def hold(self, name: str, key: Key, **options: Unpack[LimitOptions]) -> AsyncIterator[Hold]:
        """Takes a hold or raises RefusedError, renews it in a task, and settles it however the block ends."""
        ttl = options.setdefault("ttl", DEFAULT_TTL)
        taken = await self.limit(name, key, **options)
        if not taken.allowed:
            raise RefusedError(taken)
        hold = Hold(taken)
        if not taken.hold:
            yield hold
            return
        renewing = asyncio.create_task(self._keep_renewing(hold, taken.hold, ttl))
        try:
            yield hold
        finally:
            renewing.cancel()
            # The work is done and the hold will expire, so an outage must not replace the work's result.
            with self._reporting(UnavailableError):
                # Some frameworks cancel every await of a request whose client has disconnected.
                await asyncio.shield(self.settle(taken.hold, cost=hold.cost, status=hold.status))

    async def aclose(self) -> None:
        """Closes the idle connections of the running event loop, and ends probes."""
        self._transport.close(asyncio.get_running_loop())

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def _keep_renewing(self, hold: Hold, id: str, ttl: float) -> None:
        expires = time.monotonic() + ttl
        while not hold.lost:
            await asyncio.sleep(ttl / RENEWALS_PER_TTL)
            sent = time.monotonic()
            with self._reporting(SubakError):
                expires = sent + ttl if await self.renew(id, ttl) else sent
            hold.lost = time.monotonic() >= expires

    async def _decide(self, route: str, /, **call: object) -> Decision:
        return _wire.decision(await self._post_or_fail_open(route, call))

    async def _post_or_fail_open(self, route: str, calls: _wire.Calls) -> _wire.Fields | None:
        try:
            return await self._post(route, calls)
        except UnavailableError as error:
            self._report_or_raise(error)
            return None

    async def _post(self, route: str, calls: _wire.Calls) -> _wire.Fields:
        return _wire.decode(*await self._transport.apost(route, calls))
