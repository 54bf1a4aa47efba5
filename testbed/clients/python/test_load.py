"""Bursts, trouble in this process, and a node that hangs.

The process may open only a few hundred descriptors. It has a node of its own, whose process ID is NODE_PID.
"""

import asyncio
import gc
import os
import signal
import threading
import time
import unittest
import uuid
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import limits
import redis
from limits.storage import storage_from_string

import subak.limits
from subak import AsyncSubak, ExhaustedError, Subak, UnavailableError

NODES, REDIS, TIMEOUT = os.environ["NODES"], os.environ["REDIS"], float(os.environ["TIMEOUT"])
BURSTS = [int(size) for size in os.environ["BURSTS"].split(",")]
BY_NAME = NODES.replace("127.0.0.1", "localhost")
URI = f"subak://{NODES}?fail=open&timeout={TIMEOUT}"


def in_threads(size: int, call: Callable[[], object]) -> list[object]:
    threads = min(size, 1000)  # ten times as many spend minutes waiting for the interpreter, also with Redis
    start = threading.Barrier(threads)

    def together(number: int) -> object:
        if number < threads:
            start.wait()
        return call()

    with ThreadPoolExecutor(threads) as executor:
        return list(executor.map(together, range(size)))


async def in_tasks(size: int, call: Callable[[], Awaitable[object]]) -> list[object]:
    return await asyncio.gather(*(call() for _ in range(size)))


@contextmanager
def no_descriptors() -> Iterator[None]:
    gc.collect()  # a later collection could close an earlier test's socket, and so free a descriptor
    with ExitStack() as files:
        with suppress(OSError):
            while True:
                files.callback(os.close, os.open(os.devnull, os.O_RDONLY))
        yield


@contextmanager
def node_hangs() -> Iterator[None]:
    pid = int(os.environ["NODE_PID"])
    os.kill(pid, signal.SIGSTOP)
    try:
        while ") T " not in Path(f"/proc/{pid}/stat").read_text():
            time.sleep(0.01)
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


class BothClients:
    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)
        self.key = str(uuid.uuid4())

    def connect(self, nodes: str = NODES, timeout: float = TIMEOUT) -> Any:
        client = self.client_class(nodes, fail="open", timeout=timeout, on_error=lambda _: None)
        self.close_afterwards(client)
        return client

    async def allowed(self, size: int, client: Any) -> int:
        return sum(map(bool, await self.burst(size, partial(client.limit, "burst", self.key, limit="10/1h"))))

    async def test_each_strategy_allows_10_of_a_burst_as_with_redis(self) -> None:
        storages = await self.storages()
        self.close_afterwards(storages["Subak"].client)
        for size in BURSTS:
            for strategy in "fixed-window", "moving-window":
                for name, storage in storages.items():
                    hit = partial(self.strategies[strategy](storage).hit, limits.parse("10/hour"), str(uuid.uuid4()))
                    start = time.monotonic()
                    allowed = sum(await self.burst(size, partial(self.unless_exhausted, hit)))
                    self.assertEqual(allowed, 10, f"{size} calls, {strategy}, {name}")
                    print(f"{type(self).__name__}, {size} calls, {strategy}, {name}: {time.monotonic() - start:.2f} s")

    async def test_a_process_that_has_no_descriptor_left_still_asks_the_node(self) -> None:
        for nodes in NODES, BY_NAME:
            client, self.key = self.connect(nodes), str(uuid.uuid4())
            with no_descriptors():
                self.assertEqual(await self.allowed(200, client), 10)

    async def test_a_process_that_cannot_open_any_connection_raises_instead_of_failing_open(self) -> None:
        *others, client = self.connect(), self.connect(), self.connect(timeout=0.1)
        with no_descriptors():
            for other in others:  # each takes a reserved descriptor
                await self.allowed(1, other)
            with self.assertRaisesRegex(UnavailableError, "Too many open files"):
                await self.allowed(1, client)

    async def test_while_all_nodes_hang_calls_are_answered_at_once_and_they_are_limited_again_afterwards(self) -> None:
        client = self.connect(f"{NODES},{BY_NAME}", timeout=0.3)
        with node_hangs():
            self.assertEqual(await self.allowed(200, client), 200)
            async with asyncio.timeout(15):  # the timeouts would add up to a minute
                for _ in range(100):
                    await self.allowed(1, client)
                    await asyncio.sleep(0.005)
        for _ in range(6000):
            if not (await self.burst(1, partial(client.limit, "sms", "k")))[0].unavailable:
                return
            await asyncio.sleep(0.01)
        self.fail("the client still fails open")


class Blocking(BothClients, unittest.IsolatedAsyncioTestCase):
    client_class, strategies = Subak, limits.strategies.STRATEGIES

    async def burst(self, size: int, call: Callable[[], object]) -> list[object]:
        return in_threads(size, call)

    def unless_exhausted(self, hit: Callable[[], bool]) -> bool:
        with suppress(ExhaustedError):
            return hit()
        return False

    def close_afterwards(self, client: Subak) -> None:
        self.addCleanup(client.close)

    async def storages(self) -> dict[str, Any]:
        pool = redis.BlockingConnectionPool.from_url(REDIS, max_connections=64, timeout=None)
        self.addCleanup(pool.disconnect)
        return {"Redis": storage_from_string(REDIS, connection_pool=pool), "Subak": subak.limits.SubakStorage(URI)}


class Asyncio(BothClients, unittest.IsolatedAsyncioTestCase):
    client_class, strategies = AsyncSubak, limits.aio.strategies.STRATEGIES
    burst = staticmethod(in_tasks)

    async def unless_exhausted(self, hit: Callable[[], Awaitable[bool]]) -> bool:
        with suppress(ExhaustedError):
            return await hit()
        return False

    def close_afterwards(self, client: AsyncSubak) -> None:
        self.addAsyncCleanup(client.aclose)

    async def storages(self) -> dict[str, Any]:
        pool = redis.asyncio.BlockingConnectionPool.from_url(REDIS, max_connections=64, timeout=None)
        self.addAsyncCleanup(pool.disconnect)
        return {
            "Redis": storage_from_string(f"async+{REDIS}", implementation="redispy", connection_pool=pool),
            "Subak": storage_from_string(f"async+{URI}"),
        }

    async def test_a_blocked_event_loop_and_a_full_executor_are_no_outage(self) -> None:
        loop, done = asyncio.get_running_loop(), threading.Event()
        loop.set_default_executor(ThreadPoolExecutor(1))
        loop.run_in_executor(None, done.wait)
        self.addCleanup(done.set)
        loop.call_soon(loop.call_soon, time.sleep, 2.1)  # after the calls have started
        self.assertEqual(await self.allowed(200, self.connect(BY_NAME, timeout=2)), 10)

    async def test_calls_that_wait_for_a_slot_keep_out_no_other_call_and_end_with_their_wait(self) -> None:
        client = self.connect()

        async def work() -> bool:
            async with client.hold("job", self.key, wait=600) as hold:
                return hold.decision.unavailable

        async with client.hold("job", self.key):
            waiting = [asyncio.create_task(work()) for _ in range(300)]
            await asyncio.sleep(0)
            self.assertEqual((await client.limit("job", self.key, wait=0.2)).cause, "concurrent")
        self.assertFalse(any(await asyncio.gather(*waiting)))


if __name__ == "__main__":
    unittest.main()
