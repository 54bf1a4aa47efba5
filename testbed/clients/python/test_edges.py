"""Unusual keys and tokens, keys that an operator has blocked, and Flask-Limiter's commands."""

import asyncio
import inspect
import os
import time
import unittest
from typing import Any
from urllib.parse import quote

import limits
from flask import Flask
from flask_limiter import Limiter
from flask_limiter.commands import cli
from limits.storage import storage_from_string

import subak.limits

NODES, REDIS, GUARDED, TOKENS = (os.environ[name] for name in ("NODES", "REDIS", "GUARDED", "TOKENS"))
QUERY = "fail=closed&timeout=30"
LONG = "k" * 5000


async def result(value: Any) -> Any:
    return await value if inspect.isawaitable(value) else value


class Edges(unittest.IsolatedAsyncioTestCase):
    def limiters(self, uri: str) -> list[Any]:
        """Returns both strategies on both storages."""
        asyncio.get_running_loop().set_debug(False)
        blocking, aio = subak.limits.SubakStorage(uri), storage_from_string(f"async+{uri}")
        self.addCleanup(blocking.client.close)
        self.addAsyncCleanup(aio.client.aclose)
        return [
            module.strategies.STRATEGIES[strategy](storage)
            for module, storage in ((limits, blocking), (limits.aio, aio))
            for strategy in ("fixed-window", "moving-window")
        ]

    async def test_any_text_is_a_key_as_with_redis(self) -> None:
        item, keys = limits.parse("1/hour"), [LONG, LONG + "2", LONG * 20, "é" * 2049, "", "\0"]
        redis = limits.strategies.FixedWindowRateLimiter(storage_from_string(REDIS))
        for limiter in redis, *self.limiters(f"subak://{NODES}?{QUERY}"):
            for want in True, False:
                self.assertEqual([await result(limiter.hit(item, key)) for key in keys], [want] * len(keys))
            for key in keys:
                await result(limiter.clear(item, key))
                self.assertEqual((await result(limiter.get_window_stats(item, key))).remaining, 1)
            self.assertTrue(await result(limiter.hit(limits.parse(f"{10**15}/hour"), "k")))

    async def test_a_blocked_key_is_told_how_long_to_wait(self) -> None:
        for limiter in self.limiters(f"subak://{NODES}?{QUERY}&name=ported"):
            for key, hours in {"for-a-day": 24, "for-ever": 1}.items():
                self.assertFalse(await result(limiter.hit(limits.parse("5/hour"), key)))
                stats = await result(limiter.get_window_stats(limits.parse("5/hour"), key))
                self.assertAlmostEqual(stats.reset_time - time.time(), hours * 3600, delta=600)

    async def test_a_token_from_keygen_can_be_pasted_into_the_uri(self) -> None:
        for token in TOKENS.split():
            for uri in (
                f"subak://:{token}@{GUARDED}?{QUERY}",
                f"subak://{token}@{GUARDED},{GUARDED}/?{QUERY}",
                f"subak://:{quote(token, safe='')}@{GUARDED}?{QUERY}",
                f"subak://{GUARDED}?token={token}&{QUERY}",
                f"subak+unix://:{token}@{os.environ['SOCKET']}?{QUERY}",
                f"subak+unix://{os.environ['SOCKET']}?{QUERY}&token={token}",
            ):
                for limiter in self.limiters(uri):
                    self.assertTrue(await result(limiter.test(limits.parse("1/hour"), "k")), uri)

    def test_the_commands_of_flask_limiter_work(self) -> None:
        app = Flask(__name__)
        limiter = Limiter(lambda: "k", app=app, default_limits=["1/hour"], storage_uri=f"subak://{NODES}?{QUERY}")
        self.addCleanup(limiter.storage.client.close)
        app.add_url_rule("/", "hello", lambda: "hello")
        self.assertEqual(app.test_client().get("/").status_code, 200)
        for command, want in (
            ("config", "OK"),
            ("limits --key k", "Fail"),
            ("clear --key k -y", "Cleared"),
            ("limits --key k", "1 out of 1"),
        ):
            outcome = app.test_cli_runner().invoke(cli, command, catch_exceptions=False)
            self.assertIn(want, outcome.output)


if __name__ == "__main__":
    unittest.main()
