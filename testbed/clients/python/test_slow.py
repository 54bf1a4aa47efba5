"""Names with dead addresses, and a node that is too slow for the calls."""

import asyncio
import os
import socket
import time
import unittest
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Any
from unittest import mock

from subak import AsyncSubak, Subak, UnavailableError

NODES, SLOW, DEAD_HOSTS = os.environ["NODES"], os.environ["SLOW"], os.environ["DEAD_HOSTS"].split(",")


def resolve(*_: object, **__: object) -> list[tuple[Any, ...]]:
    live, port = NODES.split(":")
    return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (host, int(port))) for host in [*DEAD_HOSTS, live]]


@contextmanager
def recording(span: list[float]) -> Iterator[None]:
    span.append(time.monotonic())
    try:
        yield
    finally:
        span.append(time.monotonic())


class BothClients:
    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)
        self.key, self.reported = str(uuid.uuid4()), []

    def connect(self, nodes: str) -> Any:
        client = self.client_class(nodes, fail="open", on_error=self.reported.append)
        self.close_afterwards(client)
        return client

    async def test_each_address_of_a_name_gets_its_own_time(self) -> None:
        limit = partial(self.connect("localhost:1").limit, "burst", self.key, limit="10/1h")
        with mock.patch("socket.getaddrinfo", resolve):
            decisions = await asyncio.gather(*(self.call(limit, []) for _ in range(50)))
        self.assertEqual((sum(map(bool, decisions)), self.reported), (10, []))

    async def test_a_call_waits_in_the_queue_for_a_bounded_time_and_then_raises(self) -> None:
        limit = partial(self.connect(SLOW).limit, "burst", self.key, limit="10/1h")

        async def timed(delay: float) -> tuple[float, object]:
            await asyncio.sleep(delay)
            span: list[float] = []
            try:
                result = (await self.call(limit, span)).allowed
            except UnavailableError as error:
                result = type(error).__name__
            return span[1] - span[0], result

        took, results = zip(*await asyncio.gather(*(timed(i / 240) for i in range(240 * 8))), strict=True)
        print(f"the longest call took {max(took):.1f} s, and {results.count('ExhaustedError')} raised")
        self.assertLess(max(took), 8)  # without a bound, the last one would take over 10 s
        self.assertEqual((set(results), results.count(True)), ({True, False, "ExhaustedError"}, 10))
        self.assertEqual((await self.call(limit, [])).cause, "key-limit")
        self.assertEqual(self.reported, [])


class Blocking(BothClients, unittest.IsolatedAsyncioTestCase):
    client_class = Subak

    def setUp(self) -> None:
        # As if another thread were always computing, which must not extend the time in the queue.
        self.enterContext(mock.patch("time.process_time", time.monotonic))

    async def call(self, method: Callable[[], Any], span: list[float]) -> Any:
        # Timed in the thread, because starting threads delays the event loop.
        return await asyncio.get_running_loop().run_in_executor(self.threads, recording(span)(method))

    def close_afterwards(self, client: Subak) -> None:
        self.threads = self.enterContext(ThreadPoolExecutor(2000))
        self.addCleanup(client.close)


class Asyncio(BothClients, unittest.IsolatedAsyncioTestCase):
    client_class = AsyncSubak

    async def call(self, method: Callable[[], Any], span: list[float]) -> Any:
        with recording(span):
            return await method()

    def close_afterwards(self, client: AsyncSubak) -> None:
        self.addAsyncCleanup(client.aclose)


if __name__ == "__main__":
    unittest.main()
