"""Applies the same random operations to the Redis storage of limits and to Subak's, at a random node.

SEED selects other operations.
"""

import asyncio
import inspect
import os
import random
import time
import unittest
from collections import Counter

import limits
from limits.errors import ConfigurationError
from limits.storage import storage_from_string

import subak.limits

OPERATIONS = 10_000
KEYS = ["alice", "Alice", "::1", "a,b", "a/1/1/second", "名 前", 'q"\\', "k" * 900]
URIS = [f"subak://{node}?fail=closed&timeout=30" for node in os.environ["NODES"].split(",")]


class Stores(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.random = random.Random(os.environ.get("SEED", "1"))
        self.slowest = 0
        self.redis = storage_from_string(os.environ["REDIS"])
        self.blocking = [storage_from_string(uri) for uri in URIS]
        self.aio = storage_from_string(f"async+{URIS[0]}")
        self.addAsyncCleanup(self.aio.client.aclose)
        for storage in self.blocking:
            self.addCleanup(storage.client.close)

    async def compare(self, strategy, method, item, key, **cost):
        storage = self.random.choice([*self.blocking, self.aio])
        ours = (limits.aio if storage is self.aio else limits).strategies.STRATEGIES[strategy](storage)
        theirs = limits.strategies.STRATEGIES[strategy](self.redis)
        start = time.monotonic()
        want = getattr(theirs, method)(item, strategy, key, **cost)
        got = getattr(ours, method)(item, strategy, key, **cost)
        got = await got if inspect.isawaitable(got) else got
        self.slowest = max(self.slowest, time.monotonic() - start)
        step = f"{strategy}: {method} {cost} of {key[:20]} under {item}: got {got}, want {want}"
        if method != "get_window_stats":
            self.assertEqual(got, want, step)
            return want
        self.assertEqual(got.remaining, want.remaining, step)
        # The storages open a window, and later read it, at different moments within an operation.
        early = late = 2 * self.slowest + 0.05
        if strategy == "fixed-window":
            early = late = late + 0.5  # Redis rounds to seconds
        elif item.amount > 24:
            late += item.get_expiry() / 24
        if strategy == "moving-window" and want.remaining:  # Subak reports the newest entry
            late += time.time() + item.get_expiry() - want.reset_time
        self.assertTrue(-early <= got.reset_time - want.reset_time <= late, step)
        return None

    async def compare_random_operations(self, strategy):
        # No window ends meanwhile, because the storages cannot end it at the same instant.
        items = limits.parse_many("5/15minutes; 8/15minutes; 30/day; 12/year; 0/hour")
        results = Counter()
        for _ in range(OPERATIONS):
            [method] = self.random.choices(["hit", "test", "get_window_stats", "clear"], [12, 3, 3, 1])
            cost = {"cost": self.random.choice([1, 1, 1, 2, 3, 9])} if method in ("hit", "test") else {}
            item, key = self.random.choice(items), self.random.choice(KEYS)
            results[await self.compare(strategy, method, item, key, **cost)] += 1
        self.assertGreater(min(results[True], results[False]), OPERATIONS / 10)

    async def test_fixed_window(self):
        await self.compare_random_operations("fixed-window")

    async def test_moving_window(self):
        await self.compare_random_operations("moving-window")

    async def test_windows_end(self):
        for pause in 0, 1.1:
            await asyncio.sleep(pause)
            for strategy in "fixed-window", "moving-window":
                self.assertTrue(await self.compare(strategy, "hit", limits.parse("2/second"), "k", cost=2))

    def test_what_is_not_supported_raises(self):
        with self.assertRaisesRegex(NotImplementedError, "SlidingWindowCounter.*SubakStorage"):
            limits.strategies.SlidingWindowCounterRateLimiter(self.blocking[0])
        self.assertRaisesRegex(NotImplementedError, "key_prefix", self.blocking[0].reset)
        for old, new in ("fail=closed", ""), ("timeout", "timout"), ("?", "/2?"):
            self.assertRaises(ConfigurationError, subak.limits.SubakStorage, URIS[0].replace(old, new))


if __name__ == "__main__":
    unittest.main()
