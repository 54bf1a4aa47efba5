"""Clients for Subak's limit API. All durations are in seconds.

Importing subak.limits adds the storage URI subak:// to the limits library and Flask-Limiter.
"""

from ._async import AsyncSubak
from ._errors import CallError, ExhaustedError, RefusedError, SubakError, UnavailableError
from ._sync import Subak
from ._types import Amount, BudgetCall, Decision, Decisions, Hold, KeyCall

__all__ = [
    "Amount",
    "AsyncSubak",
    "BudgetCall",
    "CallError",
    "Decision",
    "Decisions",
    "ExhaustedError",
    "Hold",
    "KeyCall",
    "RefusedError",
    "Subak",
    "SubakError",
    "UnavailableError",
]
