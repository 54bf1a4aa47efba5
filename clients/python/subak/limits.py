"""Storages for the limits library, and so for Flask-Limiter. Importing this module registers their URIs:

    subak://host:7900,other:7900?fail=open
    subaks://:TOKEN@host:7900?fail=closed      (TLS)
    subak+unix:///run/subak/limit.sock?fail=open

With the prefix async+, they select the storage for limits.aio. Both storages support the strategies
fixed-window and moving-window.
"""

import ssl
import time
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

import limits.aio.storage
import limits.storage
from limits.errors import ConfigurationError
from limits.limits import GRANULARITIES

from . import AsyncSubak, Decision, Subak, SubakError
from ._types import CountOptions

__all__ = ["AsyncSubakStorage", "SubakStorage"]

_SCHEMES = ["subak", "subaks", "subak+unix"]
_ASYNC_SCHEMES = [f"async+{scheme}" for scheme in _SCHEMES]
_OPTIONS = {"ca_file", "fail", "key_prefix", "name", "on_error", "timeout", "tls", "token"}
_NO_RESET = "Subak stores only hashes of keys and cannot reset them all; clear single keys, or change key_prefix"


class SubakStorage(limits.storage.Storage, limits.storage.MovingWindowSupport):
    STORAGE_SCHEME = _SCHEMES

    def __init__(self, uri: str, wrap_exceptions: bool = False, **options: Any) -> None:
        super().__init__(uri, wrap_exceptions=wrap_exceptions)
        self._name, self._prefix, settings = _parse(uri, options)
        self.client = Subak(**settings)

    @property
    def base_exceptions(self) -> type[Exception]:
        return SubakError

    def incr(self, key: str, expiry: int, amount: int = 1) -> int:
        return _count(self._charge(key, _fixed(key), amount))

    def get(self, key: str) -> int:
        return _count(self._charge(key, _fixed(key), 0))

    def get_expiry(self, key: str) -> float:
        decision = self._charge(key, _fixed(key), 0)
        return time.time() + decision.reset

    def acquire_entry(self, key: str, limit: int, expiry: int, amount: int = 1) -> bool:
        if amount > limit:
            return False
        decision = self._charge(key, _sliding(key), amount)
        return decision.allowed or amount == 0

    def get_moving_window(self, key: str, limit: int, expiry: int) -> tuple[float, int]:
        return _moving_window(self._charge(key, _sliding(key), 0), expiry)

    def clear(self, key: str) -> None:
        for count in _fixed(key), _sliding(key):  # the key does not show its strategy
            self.client.reset(self._name, self._prefix + key, **count)

    def check(self) -> bool:
        try:
            decision = self._charge("check", {"limit": "1/s"}, 0)
        except SubakError:
            return False
        return not decision.unavailable

    def reset(self) -> int | None:
        raise NotImplementedError(_NO_RESET)

    def _charge(self, key: str, count: CountOptions, cost: int) -> Decision:
        return self.client.limit(self._name, self._prefix + key, cost=cost, **count)


class AsyncSubakStorage(limits.aio.storage.Storage, limits.aio.storage.MovingWindowSupport):
    STORAGE_SCHEME = _ASYNC_SCHEMES

    def __init__(self, uri: str, wrap_exceptions: bool = False, **options: Any) -> None:
        super().__init__(uri, wrap_exceptions=wrap_exceptions)
        self._name, self._prefix, settings = _parse(uri, options)
        self.client = AsyncSubak(**settings)

    @property
    def base_exceptions(self) -> type[Exception]:
        return SubakError

    async def incr(self, key: str, expiry: int, amount: int = 1) -> int:
        return _count(await self._charge(key, _fixed(key), amount))

    async def get(self, key: str) -> int:
        return _count(await self._charge(key, _fixed(key), 0))

    async def get_expiry(self, key: str) -> float:
        decision = await self._charge(key, _fixed(key), 0)
        return time.time() + decision.reset

    async def acquire_entry(self, key: str, limit: int, expiry: int, amount: int = 1) -> bool:
        if amount > limit:
            return False
        decision = await self._charge(key, _sliding(key), amount)
        return decision.allowed or amount == 0

    async def get_moving_window(self, key: str, limit: int, expiry: int) -> tuple[float, int]:
        return _moving_window(await self._charge(key, _sliding(key), 0), expiry)

    async def clear(self, key: str) -> None:
        for count in _fixed(key), _sliding(key):  # the key does not show its strategy
            await self.client.reset(self._name, self._prefix + key, **count)

    async def check(self) -> bool:
        try:
            decision = await self._charge("check", {"limit": "1/s"}, 0)
        except SubakError:
            return False
        return not decision.unavailable

    async def reset(self) -> int | None:
        raise NotImplementedError(_NO_RESET)

    async def _charge(self, key: str, count: CountOptions, cost: int) -> Decision:
        return await self.client.limit(self._name, self._prefix + key, cost=cost, **count)


def _parse(uri: str, options: dict[str, Any]) -> tuple[str, str, dict[str, Any]]:
    """Returns the limit's name, the prefix of its keys, and the arguments of the client."""
    parts = urlsplit(uri)
    settings: dict[str, Any] = dict(parse_qsl(parts.query)) | options
    if unknown := settings.keys() - _OPTIONS:
        raise ConfigurationError(f"unknown storage option {min(unknown)}; use {', '.join(sorted(_OPTIONS))}")
    if "fail" not in settings:
        raise ConfigurationError("add ?fail=open or ?fail=closed to the storage URI, for when no node is available")
    user, _, settings["nodes"] = parts.netloc.rpartition("@")
    if parts.scheme.endswith("+unix"):
        settings["nodes"] = [f"unix:{unquote(parts.path)}"]
    elif parts.path.strip("/"):
        raise ConfigurationError("Subak has no database numbers; remove the URI's path, and set key_prefix instead")
    if user:
        settings.setdefault("token", unquote(user.split(":", 1)[-1]))
    if "timeout" in settings:
        settings["timeout"] = float(settings["timeout"])
    if parts.scheme.endswith("subaks") or "ca_file" in settings:
        settings.setdefault("tls", ssl.create_default_context(cafile=settings.pop("ca_file", None)))
    return settings.pop("name", "limits"), settings.pop("key_prefix", "LIMITS") + ":", settings


def _amount(key: str) -> str:
    """Reads the amount from the end of a key such as LIMITER/alice/5/15/minute. Most methods get only the key."""
    try:
        _, quantity, multiple, unit = key.rsplit("/", 3)
        # A quantity of 0 would refuse without counting.
        return f"{max(1, int(quantity))}/{int(multiple) * GRANULARITIES[unit].GRANULARITY.seconds}s"
    except (KeyError, ValueError):
        raise ValueError("the key does not end with its limit; create it with RateLimitItem.key_for") from None


def _fixed(key: str) -> CountOptions:
    return {"limit": _amount(key), "count_refused": True}


def _sliding(key: str) -> CountOptions:
    return {"limit": _amount(key), "window": "sliding"}


def _count(decision: Decision) -> int:
    """A key that an operator has blocked is not counted, so it gets a count that is above every limit."""
    return 1 << 46 if decision.cause == "blocked" else decision.used


def _moving_window(decision: Decision, expiry: int) -> tuple[float, int]:
    """Returns the time of the oldest entry, and the number of entries.

    A node reports the oldest entry only for a full window, as the time to retry. Otherwise the newest stands in for it.
    """
    left = decision.reset if decision.allowed else min(decision.retry_after, decision.reset)
    return time.time() + (left - expiry if decision.used else 0), _count(decision)
