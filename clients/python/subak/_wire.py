"""Converts between the client's types and the JSON of the limit API."""

import json
import math
from collections.abc import Mapping, Sequence
from typing import Any, TypeAlias

from ._errors import CallError
from ._types import Amount, Decision, Decisions

Fields: TypeAlias = Mapping[str, Any]
Calls: TypeAlias = Fields | Sequence[Fields]
Reply: TypeAlias = tuple[int, Fields]  # a status, and the parsed body

MAX_BODY_BYTES = 64 << 10


def encode(calls: Calls, wait: float | None = None) -> bytes:
    """Encodes a call or a list of calls. Unknown options are sent too, so that the node rejects them.

    wait replaces the wait of the calls that have one.
    """
    fields = _fields(calls, wait) if isinstance(calls, Mapping) else [_fields(call, wait) for call in calls]
    body = json.dumps(fields).encode()
    # A node closes the connection during an oversized call. That would look like an outage, and
    # anyone who can choose a key could make the client fail open.
    if len(body) > MAX_BODY_BYTES:
        raise CallError(f"the call is larger than {MAX_BODY_BYTES} bytes; shorten its key")
    return body


def _fields(call: Fields, wait: float | None) -> Fields:
    fields = {name.removesuffix("_"): value for name, value in call.items() if value is not None}
    if wait is not None and fields.get("wait"):
        fields["wait"] = wait
    for name in fields.keys() & {"ttl", "wait"}:
        seconds = fields[name]
        if not isinstance(seconds, int | float) or not 0 <= seconds < math.inf:
            raise CallError(f"{name} is {seconds!r}; pass a number of seconds")
        fields[name] = f"{math.ceil(seconds * 1000)}ms"
    return fields


def wait(calls: Calls) -> float:
    """Returns how long the calls allow the node to wait for capacity."""
    if isinstance(calls, Mapping):
        return calls.get("wait") or 0
    return max(map(wait, calls), default=0)


def lane(calls: Calls) -> str:
    """Returns a value that is equal for calls that wait for the same limit and key, or budget, class and tenant."""
    if isinstance(calls, Mapping):
        return repr([calls.get(name) for name in ("name", "key", "budget", "class", "class_", "tenant")])
    return "".join(map(lane, calls))


def parse(status: int, body: bytes) -> Reply:
    try:
        return status, json.loads(body)
    except ValueError:
        return status, {}


def decode(status: int, answer: Fields) -> Fields:
    """Returns the answer of a reply with a status below 500, unless it is an error."""
    match answer:
        case {"allowed": bool()} | {"open": bool()} if status == 200:
            return answer
        case {"error": str(message)}:
            raise CallError(message, status)
    raise CallError(f"unexpected response ({status}); use the address in limit_api.listen", status)


def decision(answer: Fields | None) -> Decision:
    """Without an answer, it returns the decision of a client that fails open."""
    if answer is None:
        return Decision(allowed=True, unavailable=True)
    retry_after_ms = answer.get("retry_after_ms", 0)
    return Decision(
        answer["allowed"],
        *_usage(answer),
        retry_after=math.inf if retry_after_ms < 0 else retry_after_ms / 1000,
        amounts=tuple(Amount(a["amount"], *_usage(a)) for a in answer.get("amounts") or ()),
        cause=answer.get("cause"),
        hold=answer.get("hold"),
    )


def decisions(answer: Fields | None, count: int) -> Decisions:
    whole = decision(answer)
    results = tuple(map(decision, answer["results"])) if answer else (whole,) * count
    return Decisions(whole.allowed, whole.retry_after, results)


def _usage(of: Fields) -> tuple[int, int, int, float]:
    return of.get("limit", 0), of.get("used", 0), of.get("remaining", 0), of.get("reset_ms", 0) / 1000
