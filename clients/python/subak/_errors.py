from ._types import Decision


class SubakError(Exception):
    """The base of the errors of calls."""


class CallError(SubakError):
    """The call or the client's settings are wrong. It is raised even if the client fails open."""

    def __init__(self, message: str, http_status: int | None = None) -> None:
        super().__init__(message)
        self.http_status = http_status


class UnavailableError(SubakError):
    """No node could decide the call."""


class ExhaustedError(UnavailableError):
    """The client is overloaded, or cannot open a connection. That is no outage, so the client never fails open."""


class RefusedError(SubakError):
    """The limit refused a hold."""

    def __init__(self, decision: Decision) -> None:
        super().__init__(decision)  # so that a task queue can pickle the error
        self.decision = decision

    def __str__(self) -> str:
        return f"refused ({self.decision.cause}); retry in {self.decision.retry_after} s"
