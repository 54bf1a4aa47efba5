// Names with dead addresses, and a node that is too slow for the calls.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import dns from "node:dns";
import { once } from "node:events";
import http from "node:http";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Subak } from "subak-client";

const { NODES, SLOW, DEAD_HOSTS } = process.env;

function tenAnHour(t, nodes) {
  const client = new Subak({ nodes, fail: "open", onError: assert.ifError });
  t.after(() => client.close());
  const key = randomUUID();
  return () => client.limit("burst", key, { limit: "10/1h" });
}

const many = (size, call) => Promise.all(Array.from({ length: size }, (_, i) => call(i)));

test("each address of a name gets its own time", async (t) => {
  const [host, port] = NODES.split(":");
  const addresses = [...DEAD_HOSTS.split(","), host].map((address) => ({ address, family: 4 }));
  t.mock.method(dns, "lookup", (_name, _options, done) => setImmediate(done, null, addresses));
  const decisions = await many(50, tenAnHour(t, `localhost:${port}`));
  assert.equal(decisions.filter((decision) => decision.allowed).length, 10);
});

test("a call waits in the queue for a bounded time, and then throws", async (t) => {
  const limit = tenAnHour(t, SLOW);
  let longest = 0;
  const results = await many(240 * 8, async (i) => {
    await sleep((i * 1000) / 240);
    const start = performance.now();
    const result = await limit().catch((error) => error);
    longest = Math.max(longest, performance.now() - start);
    return result.allowed ?? result.name;
  });
  t.diagnostic(`the longest call took ${Math.round(longest)} ms`);
  assert(longest < 8000); // without a bound, the last one would take over 10 s
  assert.deepEqual(new Set(results), new Set([true, false, "ExhaustedError"]));
  assert.equal(results.filter((result) => result === true).length, 10);
  assert.equal((await limit()).cause, "key-limit");
});

test("calls that give up behind slow failures fail open", async (t) => {
  let received = 0;
  const server = http.createServer(async (_, response) => {
    received++;
    // The queue counts only the time in which this process is idle.
    const until = performance.nodeTiming.idleTime + 100;
    while (performance.nodeTiming.idleTime < until) {
      await sleep(50);
    }
    response.writeHead(503).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const client = new Subak({ nodes: `127.0.0.1:${server.address().port}`, fail: "open", timeoutMs: 200, onError() {} });
  t.after(() => client.close());
  const decisions = await many(3000, () => client.reset("sms", "k")); // each needs a request
  assert(decisions.every((decision) => decision.unavailable));
  assert(received < 3000);
});
