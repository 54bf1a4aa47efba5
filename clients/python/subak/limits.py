"""Storages for the limits library, and so for Flask-Limiter. Importing this module registers their URIs:

    subak://host:7900,other:7900?fail=open
    subaks://:TOKEN@host:7900?fail=closed      (TLS)
    subak+unix:///run/subak/limit.sock?fail=open

With the prefix async+, they select the storage for limits.aio. Both storages support the strategies
fixed-window and moving-window.
"""

import hashlib
import re
import ssl
import time
from typing import Any
from urllib.parse import parse_qsl, unquote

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
_MAX_KEY_BYTES = 4096
_MAX_QUANTITY = 10**12
# A token from "subak keygen" may contain slashes, at which urlsplit would end the list of nodes.
_URI = re.compile(r"(?P<scheme>[^:]*)://(?:(?P<user>[^?#]*)@)?(?P<nodes>[^/?#]*)(?P<path>[^?#]*)\??(?P<query>[^#]*)")
_UNIX_URI = re.compile(
    r"(?P<scheme>[^:]*):(?://(?:(?P<user>[^/?#][^?#]*?)@)?[^/?#]*)?(?P<path>[^?#]*)\??(?P<query>[^#]*)"
)
_NO_RESET = "Subak stores only hashes of keys and cannot reset them all; clear single keys, or change key_prefix"


class SubakStorage(limits.storage.Storage, limits.storage.MovingWindowSupport):
    STORAGE_SCHEME = _SCHEMES

    def __init__(self, uri: str, wrap_exceptions: bool = False, **options: Any) -> None:
        super().__init__(uri, wrap_exceptions=wrap_exceptions)
        self._name, self._prefix, settings = _parse(uri, options)
        self.client = self.storage = Subak(**settings)  # "flask limiter config" prints the storage

    @property
    def base_exceptions(self) -> type[Exception]:
        return SubakError

    def incr(self, key: str, expiry: int, amount: int = 1) -> int:
        return _count(self._charge(key, _fixed(key), amount))

    def get(self, key: str) -> int:
        return _count(self._charge(key, _fixed(key), 0))

    def get_expiry(self, key: str) -> float:
        decision = self._charge(key, _fixed(key), 0)
        return time.time() + _time_left(decision, _period(key))

    def acquire_entry(self, key: str, limit: int, expiry: int, amount: int = 1) -> bool:
        if amount > limit:
            return False
        decision = self._charge(key, _sliding(key), amount)
        return decision.allowed or amount == 0

    def get_moving_window(self, key: str, limit: int, expiry: int) -> tuple[float, int]:
        return _moving_window(self._charge(key, _sliding(key), 0), expiry)

    def clear(self, key: str) -> None:
        for count in _fixed(key), _sliding(key):  # the key does not show its strategy
            self.client.reset(self._name, _accepted(self._prefix + key), **count)

    def check(self) -> bool:
        try:
            decision = self._charge("check", {"limit": "1/s"}, 0)
        except SubakError:
            return False
        return not decision.unavailable

    def reset(self) -> int | None:
        raise NotImplementedError(_NO_RESET)

    def _charge(self, key: str, count: CountOptions, cost: int) -> Decision:
        return self.client.limit(self._name, _accepted(self._prefix + key), cost=cost, **count)


class AsyncSubakStorage(limits.aio.storage.Storage, limits.aio.storage.MovingWindowSupport):
    STORAGE_SCHEME = _ASYNC_SCHEMES

    def __init__(self, uri: str, wrap_exceptions: bool = False, **options: Any) -> None:
        super().__init__(uri, wrap_exceptions=wrap_exceptions)
        self._name, self._prefix, settings = _parse(uri, options)
        self.client = self.storage = AsyncSubak(**settings)

    @property
    def base_exceptions(self) -> type[Exception]:
        return SubakError

    async def incr(self, key: str, expiry: int, amount: int = 1) -> int:
        return _count(await self._charge(key, _fixed(key), amount))

    async def get(self, key: str) -> int:
        return _count(await self._charge(key, _fixed(key), 0))

    async def get_expiry(self, key: str) -> float:
        decision = await self._charge(key, _fixed(key), 0)
        return time.time() + _time_left(decision, _period(key))

    async def acquire_entry(self, key: str, limit: int, expiry: int, amount: int = 1) -> bool:
        if amount > limit:
            return False
        decision = await self._charge(key, _sliding(key), amount)
        return decision.allowed or amount == 0

    async def get_moving_window(self, key: str, limit: int, expiry: int) -> tuple[float, int]:
        return _moving_window(await self._charge(key, _sliding(key), 0), expiry)

    async def clear(self, key: str) -> None:
        for count in _fixed(key), _sliding(key):  # the key does not show its strategy
            await self.client.reset(self._name, _accepted(self._prefix + key), **count)

    async def check(self) -> bool:
        try:
            decision = await self._charge("check", {"limit": "1/s"}, 0)
        except SubakError:
            return False
        return not decision.unavailable

    async def reset(self) -> int | None:
        raise NotImplementedError(_NO_RESET)

    async def _charge(self, key: str, count: CountOptions, cost: int) -> Decision:
        return await self.client.limit(self._name, _accepted(self._prefix + key), cost=cost, **count)


def _parse(uri: str, options: dict[str, Any]) -> tuple[str, str, dict[str, Any]]:
    """Returns the limit's name, the prefix of its keys, and the arguments of the client."""
    unix = uri.partition(":")[0].lower().endswith("+unix")
    if not (parts := (_UNIX_URI if unix else _URI).match(uri.strip())):
        raise ConfigurationError("write the storage URI as subak://host:7900?fail=open")
    query = re.sub(r"(?<![^&])token=[^&]*", lambda token: token[0].replace("+", "%2B"), parts["query"])  # not a space
    settings: dict[str, Any] = dict(parse_qsl(query)) | options
    if unknown := settings.keys() - _OPTIONS:
        raise ConfigurationError(f"unknown storage option {min(unknown)}; use {', '.join(sorted(_OPTIONS))}")
    if "fail" not in settings:
        raise ConfigurationError("add ?fail=open or ?fail=closed to the storage URI, for when no node is available")
    settings["nodes"] = [f"unix:{unquote(parts['path'])}"] if unix else parts["nodes"]
    if not unix and parts["path"].strip("/"):
        raise ConfigurationError("Subak has no database numbers; remove the URI's path, and set key_prefix instead")
    if user := parts["user"]:
        settings.setdefault("token", unquote(user.split(":", 1)[-1]))
    if "timeout" in settings:
        settings["timeout"] = float(settings["timeout"])
    if parts["scheme"].lower().endswith("subaks") or "ca_file" in settings:
        settings.setdefault("tls", ssl.create_default_context(cafile=settings.pop("ca_file", None)))
    return settings.pop("name", "limits"), settings.pop("key_prefix", "LIMITS") + ":", settings


def _accepted(key: str) -> str:
    """Redis takes any text as a key, and a user may choose it. A key that a node would reject becomes its hash."""
    text = key.encode(errors="surrogatepass")
    return f"sha256:{hashlib.sha256(text).hexdigest()}" if len(text) > _MAX_KEY_BYTES else key


def _limit(key: str) -> tuple[int, int]:
    """Reads the quantity and the period from a key such as LIMITER/alice/5/15/minute. Most methods get only the key."""
    try:
        _, quantity, multiple, unit = key.rsplit("/", 3)
        return int(quantity), int(multiple) * GRANULARITIES[unit].GRANULARITY.seconds
    except (KeyError, ValueError):
        raise ValueError("the key does not end with its limit; create it with RateLimitItem.key_for") from None


def _period(key: str) -> int:
    return _limit(key)[1]


def _amount(key: str) -> str:
    quantity, period = _limit(key)
    return f"{min(max(1, quantity), _MAX_QUANTITY)}/{period}s"  # a quantity of 0 would refuse without counting


def _fixed(key: str) -> CountOptions:
    return {"limit": _amount(key), "count_refused": True}


def _sliding(key: str) -> CountOptions:
    return {"limit": _amount(key), "window": "sliding"}


def _count(decision: Decision) -> int:
    """A key that an operator has blocked is not counted, so it gets a count that is above every limit."""
    return 1 << 46 if decision.cause == "blocked" else decision.used


def _time_left(decision: Decision, period: int) -> float:
    """A block without an end has no time left, which would be sent as "Retry-After: 0". It gets a whole period."""
    return period if decision.cause == "blocked" and not decision.reset else decision.reset


def _moving_window(decision: Decision, expiry: int) -> tuple[float, int]:
    """Returns the time of the oldest entry, and the number of entries.

    A node reports the oldest entry only for a full window, as the time to retry. Otherwise the newest stands in for it.
    """
    if decision.cause == "blocked":
        return time.time() + _time_left(decision, expiry) - expiry, _count(decision)
    left = decision.reset if decision.allowed else min(decision.retry_after, decision.reset)
    return time.time() + (left - expiry if decision.used else 0), _count(decision)
