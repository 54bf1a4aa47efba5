import asyncio
import math
import multiprocessing
import os
import ssl
import threading
import unittest
import uuid
from contextlib import asynccontextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from importlib.resources import files

import limits

from subak import AsyncSubak, CallError, RefusedError, Subak, UnavailableError
from subak.limits import SubakStorage

NODES, SOCKET, SECURE, CERT, TOKEN = (os.environ[name] for name in ("NODES", "SOCKET", "SECURE", "CERT", "TOKEN"))
DOWN = f"unix:{SOCKET}.absent"
ALLOWED = b'HTTP/1.1 200 OK\r\nContent-Length: 16\r\n\r\n{"allowed":true}'


class Awaitable:
    """Gives the blocking client the interface of the asyncio client, so that both run the same tests."""

    def __init__(self, *args, **options):
        self.client = Subak(*args, **options)

    def __getattr__(self, name):
        method = getattr(self.client, name.replace("aclose", "close"))
        return lambda *args, **options: asyncio.to_thread(method, *args, **options)

    @asynccontextmanager
    async def hold(self, *args, **options):
        with self.client.hold(*args, **options) as hold:
            yield hold


class BothClients:
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.subak = self.connect(NODES)
        self.key = f'é"\n{uuid.uuid4()}'

    def connect(self, nodes, **options):
        client = self.client_class(nodes, **{"fail": "closed", "timeout": 30, **options})
        self.addAsyncCleanup(asyncio.wait_for, client.aclose(), None)
        return client

    def faulty(self, *responses):
        """Stands in for a faulty node, where b"" closes the connection. Returns its address and each call's peer."""
        peers = []

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                self.rfile.read(int(self.headers["content-length"]))
                response = responses[len(peers) % len(responses)]
                peers.append(self.client_address)
                self.wfile.write(response)
                self.close_connection = not response

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"127.0.0.1:{server.server_port}", peers

    async def used(self, name):
        return (await self.subak.limit(name, self.key, cost=0)).used

    async def test_a_key_is_limited_refunded_reset_and_blocked(self):
        subak, key = self.subak, self.key
        self.assertEqual([a.remaining for a in (await subak.limit("sms", key, cost=3)).amounts], [0, 17])
        refused = await subak.limit("sms", [key])
        self.assertFalse(refused)
        self.assertAlmostEqual(refused.retry_after, 3600, delta=60)
        self.assertEqual([(await subak.refund("sms", key, id=i)).used for i in ("once", "once", None)], [2, 2, 1])
        self.assertEqual((await subak.reset("sms", key)).used, 0)
        self.assertEqual((await subak.limit("sms", key, cost=4)).retry_after, math.inf)
        self.assertEqual((await subak.limit("sms", key, plan="gold")).limit, 50)
        await subak.block("sms", key, ttl=600)
        self.assertEqual((await subak.limit("sms", key)).cause, "banned")
        self.assertTrue(await subak.spend("mail", class_="default", wait=10))

    async def test_a_list_of_calls_is_all_or_none(self):
        calls = [{"name": "words", "key": self.key, "cost": 7}, {"name": "sms", "key": self.key, "cost": 2}]
        self.assertEqual([r.used for r in (await self.subak.limit_all(calls)).results], [7, 2])
        self.assertFalse(await self.subak.limit_all(calls))
        self.assertEqual(await self.used("words"), 7)

    async def test_a_mistake_raises_even_when_failing_open(self):
        client = self.connect(NODES, fail="open")
        mistakes = {
            "name": ["smss"],
            "key": [None, "", "k" * 10_000],
            "cots": [1],
            "cost": [0.5],
            "wait": ["5s", -99],
        }
        for field, values in mistakes.items():
            for value in values:
                with self.assertRaises(CallError, msg=field):
                    await client.limit(**{"name": "sms", "key": "k", field: value})
        with self.assertRaises(CallError):
            await self.connect(DOWN, fail="open").limit("sms", "k" * 70_000)
        website, _ = self.faulty(ALLOWED.replace(b"{", b"<"))
        with self.assertRaises(CallError):
            await self.connect(website, fail="open").limit("sms", "k")
        for options in {"fail": None}, {"nodes": []}, {"nodes": "7900"}, {"timeout": 0}, {"token": "a\nb"}:
            self.assertRaises(ValueError, self.connect, **{"nodes": NODES, **options})

    async def test_without_a_node_it_fails_as_chosen(self):
        with self.assertRaises(UnavailableError):
            await self.connect(DOWN).limit("sms", "k")
        client = self.connect(DOWN, fail="open")
        with self.assertLogs("subak") as logs:
            self.assertTrue(await client.limit_all([{"budget": "mail"}]))
            async with client.hold("job", "k") as hold:
                self.assertTrue(hold.decision.unavailable)
        self.assertEqual(len(logs.output), 1)

    async def test_a_faulty_node_is_passed_over_and_then_avoided(self):
        for response in ALLOWED.replace(b"200", b"503"), b"", ALLOWED[:-3]:
            address, peers = self.faulty(response)
            client = self.connect([address, f"unix:{SOCKET}"], timeout=2)
            self.assertEqual([(await client.limit("sms", self.key + address)).used for _ in range(2)], [1, 2])
            self.assertEqual(len(peers), 1)

    async def test_a_connection_is_reused_and_replaced_when_the_node_has_closed_it(self):
        address, peers = self.faulty(ALLOWED, ALLOWED, ALLOWED, b"")
        client = self.connect(address)
        for _ in range(6):
            await client.limit("sms", "k")
        self.assertEqual(len(set(peers)), 2)

    async def test_parallel_calls_get_their_own_responses(self):
        costs = list(range(1, 101))
        decisions = await asyncio.gather(*(self.subak.limit("words", f"{self.key}{n}", cost=n) for n in costs))
        self.assertEqual([d.used for d in decisions], costs)

    async def test_tls_verifies_the_node_and_the_node_verifies_the_token(self):
        tls = ssl.create_default_context(cafile=CERT)
        self.assertTrue(await self.connect(SECURE, tls=tls, token=f"{TOKEN}\n").limit("sms", self.key))
        with self.assertRaisesRegex(CallError, "token"):
            await self.connect(SECURE, tls=tls, token="wrong", fail="open").limit("sms", "k")
        with self.assertRaisesRegex(UnavailableError, "certificate"):
            await self.connect(f"https://{SECURE}", token=TOKEN).limit("sms", "k")

    async def test_a_hold_outlasts_its_ttl_and_is_freed_when_the_work_raises(self):
        impatient = self.connect(NODES, timeout=3)  # the wait must extend the timeout
        with self.assertRaises(RefusedError):
            async with self.subak.hold("job", self.key, ttl=3) as hold, impatient.hold("job", self.key, wait=4.5):
                pass
        self.assertFalse(hold.lost)
        self.assertTrue(await self.subak.limit("job", self.key))

    async def test_the_work_is_told_when_its_hold_is_lost(self):
        async with asyncio.timeout(30), self.subak.hold("job", self.key, ttl=1) as hold:
            while not hold.lost:
                await self.subak.settle(hold.decision.hold)
                await asyncio.sleep(0.1)

    async def test_a_hold_is_settled_with_its_cost_or_status(self):
        async with self.subak.hold("words", self.key, cost=500, estimate=True) as hold:
            hold.cost = 42
        for status in 200, 401, 200, None:
            async with self.subak.hold("login", self.key) as hold:
                hold.status = status
        self.assertEqual([await self.used("words"), await self.used("login")], [42, 2])


class Blocking(BothClients, unittest.IsolatedAsyncioTestCase):
    client_class = Awaitable

    def test_a_forked_child_opens_its_own_connection(self):
        address, peers = self.faulty(ALLOWED)
        client = self.connect(address).client
        client.limit("sms", "k")
        child = multiprocessing.get_context("fork").Process(target=client.limit, args=("sms", "k"))
        child.start()
        child.join()
        client.limit("sms", "k")
        self.assertEqual([peer == peers[0] for peer in peers], [True, False, True])

    def test_a_storage_uri_sets_the_connection_and_the_failure_mode(self):
        for uri, available in {
            f"subaks://:{TOKEN}@{SECURE}?fail=closed&ca_file={CERT}": True,
            f"subak+unix://{SOCKET}?fail=closed": True,
            f"subak+{DOWN}?fail=open": False,
        }.items():
            storage = SubakStorage(uri, timeout=30, on_error=lambda _: None)
            self.addCleanup(storage.client.close)
            self.assertEqual(storage.check(), available)
            for strategy in "fixed-window", "moving-window":
                limiter = limits.strategies.STRATEGIES[strategy](storage)
                self.assertEqual(
                    [limiter.hit(limits.parse("1/hour"), self.key) for _ in range(2)], [True, not available]
                )

    def test_the_package_is_typed(self):
        self.assertTrue((files("subak") / "py.typed").is_file())


class Asyncio(BothClients, unittest.IsolatedAsyncioTestCase):
    client_class = AsyncSubak

    async def test_a_cancelled_task_frees_its_slot(self):
        with self.assertRaises(TimeoutError):
            async with asyncio.timeout(None) as timeout, self.subak.hold("job", self.key):
                timeout.reschedule(0)
                await asyncio.Event().wait()
        self.assertTrue(await self.subak.limit("job", self.key))

    async def test_the_response_to_a_cancelled_call_reaches_no_other_call(self):
        await self.subak.limit("job", self.key)
        with self.assertRaises(TimeoutError):
            await asyncio.wait_for(self.subak.limit("job", self.key, wait=20), 0.1)
        self.assertEqual((await self.subak.limit("words", self.key)).limit, 1000)

    async def test_event_loops_share_a_client(self):
        async def call():
            async with self.subak:
                return await self.subak.limit("sms", self.key)

        await self.subak.limit("sms", self.key)
        self.assertEqual((await asyncio.to_thread(asyncio.run, call())).used, 2)


if __name__ == "__main__":
    unittest.main()
