"""What both clients share: their settings and their handling of outages."""

import logging
import math
import ssl
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Literal

from ._errors import ExhaustedError, UnavailableError
from ._node import Node
from ._transport import Transport

DEFAULT_TTL = 30.0
RENEWALS_PER_TTL = 3  # so that one renewal may fail

_WARNING_INTERVAL_SECONDS = 10


class BaseClient:
    def __init__(
        self,
        nodes: str | Sequence[str],
        *,
        fail: Literal["open", "closed"],
        token: str | None = None,
        timeout: float = 1,
        tls: ssl.SSLContext | None = None,
        on_error: Callable[[Exception], object] | None = None,
    ) -> None:
        """Creates a client, which connects at its first call.

        Args:
            nodes: Addresses in order of preference: "host:port", "https://host:port" or "unix:/path".
            fail: If no node is available, "open" allows the call and "closed" raises UnavailableError.
            token: The token in the nodes' limit_api.token_file.
            timeout: How long a node may be silent, beyond the call's wait.
            tls: Makes TLS the default for nodes.
            on_error: Receives the errors that are not raised. The default logs a warning, at most every 10 s.
        """
        if fail not in ("open", "closed"):
            raise ValueError('set fail to "open" to allow calls while no node is available, or to "closed" to raise')
        if not nodes:
            raise ValueError('nodes is empty; pass addresses such as ["127.0.0.1:7900"]')
        if not 0 < timeout <= 3600:
            raise ValueError("timeout must be a positive number of seconds, of at most an hour")
        token = (token or "").strip()
        if not (token.isascii() and token.isprintable()):
            raise ValueError("token must be one line of ASCII text")
        addresses = nodes.split(",") if isinstance(nodes, str) else nodes
        self._transport = Transport([Node(a.strip(), token, tls, timeout) for a in addresses], timeout)
        self._fail_open = fail == "open"
        self._on_error = on_error or self._warn
        self._next_warning = -math.inf

    @contextmanager
    def _reporting(self, kind: type[Exception]) -> Iterator[None]:
        """Passes errors of this kind to on_error instead of raising them."""
        try:
            yield
        except kind as error:
            self._on_error(error)

    def _report_or_raise(self, error: UnavailableError) -> None:
        if not self._fail_open or isinstance(error, ExhaustedError):
            raise error
        self._on_error(error)

    def _warn(self, error: Exception) -> None:
        if time.monotonic() >= self._next_warning:
            self._next_warning = time.monotonic() + _WARNING_INTERVAL_SECONDS
            logging.getLogger("subak").warning("%s", error)
