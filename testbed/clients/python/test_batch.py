"""Calls that share a request, and calls that wait. UNBATCHED is a proxy that does not forward batches."""

import asyncio
import http.client
import os
import threading
import time
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest import mock

from subak import AsyncSubak, CallError, ExhaustedError, Subak, UnavailableError

NODES, UNBATCHED = os.environ["NODES"], os.environ["UNBATCHED"]
UNAVAILABLE = b"HTTP/1.1 503 X\r\ncontent-length: 0\r\n\r\n"
LINES = b"HTTP/1.1 200 OK\r\ncontent-type: application/x-ndjson\r\ntransfer-encoding: chunked\r\n\r\n"


def chunk(data):
    return b"%x\r\n%s\r\n" % (len(data), data)


def forward(node, request):
    with closing(http.client.HTTPConnection(node)) as connection:
        connection.request("POST", request.path, request.body, dict(request.headers))
        response = connection.getresponse()
        body, media_type = response.read(), response.headers["content-type"]
    head = f"HTTP/1.1 {response.status} X\r\ncontent-type: {media_type}\r\ncontent-length: {len(body)}\r\n\r\n"
    request.wfile.write(head.encode() + body)


class Clocks:
    """Replaces the time module, and adds seconds in which the process has computed."""

    worked = 0

    def monotonic(self):
        return time.monotonic() + self.worked

    def process_time(self):
        return time.process_time() + self.worked


class BothClients:
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.key, self.paths = str(uuid.uuid4()), []

    def connect(self, nodes, fail="closed", timeout=30):
        client = self.client_class(nodes, fail=fail, timeout=timeout, on_error=lambda _: None)
        self.close_afterwards(client)
        return client

    def serve(self, respond):
        """Starts a server that stands in for a node, and records the path of each request."""
        paths = self.paths

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                self.body = self.rfile.read(int(self.headers["content-length"]))
                paths.append(self.path)
                respond(self)

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"127.0.0.1:{server.server_port}"

    async def test_a_backlog_delays_no_waiting_call_on_another_key(self):
        client = self.connect(NODES)
        first = await self.start(client.limit, "job", self.key, ttl=60)
        backlog = [self.start(client.limit, "job", self.key, wait=30) for _ in range(300)]
        self.assertTrue(await self.start(client.limit, "job", f"other {self.key}", wait=60))
        self.assertFalse(any(call.done() for call in backlog))
        await self.start(client.block, "job", self.key, ttl=600)  # ends the backlog
        await asyncio.gather(self.start(client.settle, first.hold), *backlog)

    async def test_a_call_retries_until_its_wait_ends_and_only_then_fails_open(self):
        down = True
        address = self.serve(lambda request: request.wfile.write(UNAVAILABLE) if down else forward(NODES, request))
        client, start = self.connect(address, fail="open"), time.monotonic()
        patient = self.start(client.limit, "sms", self.key, wait=60)
        self.assertTrue((await self.start(client.limit, "sms", "k", wait=0.3)).unavailable)
        self.assertGreaterEqual(time.monotonic() - start, 0.3)
        down = False
        self.assertEqual((await patient).used, 1)


class Blocking(BothClients, unittest.IsolatedAsyncioTestCase):
    client_class = Subak

    def start(self, method, *args, **options):
        return asyncio.get_running_loop().run_in_executor(self.threads, partial(method, *args, **options))

    def close_afterwards(self, client):
        self.threads = self.enterContext(ThreadPoolExecutor(400))
        self.addCleanup(client.close)


class Asyncio(BothClients, unittest.IsolatedAsyncioTestCase):
    client_class = AsyncSubak

    def start(self, method, *args, **options):
        return asyncio.create_task(method(*args, **options))

    def close_afterwards(self, client):
        self.addAsyncCleanup(client.aclose)

    async def check_burst(self, client, size, prefix=""):
        """Checks that each call of a burst gets its own answer, and counts once."""
        costs = list(range(1, size + 1))
        decisions = await asyncio.gather(*(client.limit("words", f"{prefix}{uuid.uuid4()}", cost=c) for c in costs))
        self.assertEqual([decision.used for decision in decisions], costs)

    async def test_a_burst_shares_requests_until_its_node_stops_taking_batches(self):
        node = NODES
        client = self.connect(self.serve(lambda request: forward(node, request)))
        await self.check_burst(client, 1)
        await self.check_burst(client, 512)
        await self.check_burst(client, 20, "k" * 4000)
        self.assertEqual(self.paths, ["/v1/limit"] + 4 * ["/v1/batch"])
        self.paths.clear()
        node = UNBATCHED
        await self.check_burst(client, 3)
        await self.check_burst(client, 3)
        self.assertEqual(self.paths, ["/v1/batch"] + 6 * ["/v1/limit"])

    async def test_the_applications_own_work_makes_no_queued_call_give_up(self):
        self.assertEqual(await self.errors_while_working(100), set())

    async def test_the_queue_is_bounded_in_a_process_that_is_never_idle(self):
        self.assertEqual(await self.errors_while_working(300), {ExhaustedError})

    async def errors_while_working(self, calls):
        """Returns the types of the errors of simultaneous calls, each of which is followed by 10 s of computing."""
        client = self.connect(NODES)

        async def work():
            await client.reset("sms", self.key)
            clocks.worked += 10

        with mock.patch("subak._queue_clock.time", Clocks()) as clocks:
            errors = await asyncio.gather(*(work() for _ in range(calls)), return_exceptions=True)
        return {type(error) for error in errors if error}

    async def test_a_503_ends_batching_only_if_single_calls_work(self):
        def respond(request):
            if request.path in routes:
                forward(NODES, request)
            else:
                request.wfile.write(UNAVAILABLE)

        client, routes = self.connect(self.serve(respond)), []
        for error in await asyncio.gather(*(client.limit("sms", "k") for _ in range(3)), return_exceptions=True):
            self.assertIsInstance(error, UnavailableError)
        self.paths.clear()
        routes.append("/v1/limit")
        await self.check_burst(client, 3)
        await self.check_burst(client, 3)
        self.assertEqual(self.paths, ["/v1/batch"] + 6 * ["/v1/limit"])

    async def test_a_mistake_or_a_cancellation_ends_only_its_own_call(self):
        client = self.connect(NODES)
        cancelled, wrong, right = (self.start(client.limit, name, self.key) for name in ("words", "none", "words"))
        await asyncio.sleep(0)
        cancelled.cancel()
        with self.assertRaisesRegex(CallError, "no key limit"):
            await wrong
        self.assertTrue(await right)
        self.assertEqual((await client.limit("words", self.key, cost=0)).used, 1)

    async def test_an_answer_waits_for_no_other_and_after_a_failure_only_the_others_move_on(self):
        answered = threading.Semaphore(0)

        def respond(request):
            if request.path == "/v1/limit":
                forward(NODES, request)
                return
            request.wfile.write(LINES + chunk(b'[{"index":0,"status":200,"body":{"allowed":true}}]\n'))
            answered.acquire()
            request.wfile.write(ending)
            request.close_connection = True

        address = self.serve(respond)
        unavailable = chunk(b'[{"index":1,"status":503,"body":{"error":"no"}}]\n') + chunk(b"")
        for ending in chunk(b"["), chunk(b"[null]\n"), unavailable:
            for following in NODES, UNBATCHED:
                client, key = self.connect([address, following]), str(uuid.uuid4())
                await self.check_burst(client, 1)  # a request on a reused connection must not be repeated either
                first = self.start(client.limit, "words", key)
                first.add_done_callback(lambda _: answered.release())
                await self.check_burst(client, 3)
                self.assertEqual((await client.limit("words", key)).used, 1, ending)


if __name__ == "__main__":
    unittest.main()
