"""The arguments and results of calls."""

from dataclasses import dataclass
from typing import Literal, TypeAlias, TypedDict

Key: TypeAlias = str | list[str] | tuple[str, ...]
"""A key, or the parts of a key in the order of the limit's `per`."""


class CountOptions(TypedDict, total=False):
    """Selects the count of a key."""

    plan: str | None
    """The key's plan, for a limit in the nodes' configuration."""
    limit: str | list[str]
    """An amount such as "5/min", or several, for a name that is not in the nodes' configuration."""
    window: Literal["fixed", "sliding"]
    count_refused: bool
    """Counts refused calls too. It needs a limit with one fixed window."""


class LimitOptions(CountOptions, total=False):
    cost: int
    """1 by default. A cost of 0 reads the count without spending."""
    estimate: bool
    """Takes a hold on the cost, to be settled with the true cost."""
    ttl: float
    """The time after which a hold expires unless it is renewed."""
    wait: float
    """How long the node may wait for capacity before it refuses."""


class BudgetOptions(TypedDict, total=False):
    class_: str
    tenant: str
    cost: int
    wait: float


class KeyCall(LimitOptions):
    name: str
    key: Key


class BudgetCall(BudgetOptions):
    budget: str


@dataclass(frozen=True, slots=True)
class Amount:
    """A key's use of one amount, such as "3/min"."""

    amount: str
    limit: int
    used: int
    remaining: int
    reset: float


@dataclass(frozen=True, slots=True)
class Decision:
    """The result of a call, which is true if allowed. Its numbers are those of the amount closest to its limit."""

    allowed: bool
    limit: int = 0
    """-1 for an unlimited key, as is remaining."""
    used: int = 0
    remaining: int = 0
    reset: float = 0
    retry_after: float = 0
    """Infinite if waiting cannot help, as for a cost above the limit."""
    amounts: tuple[Amount, ...] = ()
    cause: str | None = None
    """Why the call was refused."""
    hold: str | None = None
    """The ID of the hold, if the call took one."""
    unavailable: bool = False
    """No node responded and the client failed open. The numbers are then 0."""

    def __bool__(self) -> bool:
        return self.allowed


@dataclass(frozen=True, slots=True)
class Decisions:
    """The result of several calls, of which all or none were charged. It is true if they are allowed."""

    allowed: bool
    retry_after: float
    results: tuple[Decision, ...]

    def __bool__(self) -> bool:
        return self.allowed


@dataclass(slots=True)
class Hold:
    """An open hold. The work sets cost or status, with which the hold is then settled."""

    decision: Decision
    cost: int | None = None
    """The true cost, which replaces the estimate."""
    status: int | None = None
    """An HTTP status, for a limit with count_status."""
    lost: bool = False
    """The hold has expired during the work, so that another caller may have its slot."""
