// Bursts, trouble in this process, and a node that hangs. The process may open only a few hundred
// descriptors. It has a node of its own, whose process ID is NODE_PID.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { closeSync, constants, mkdtempSync, open, openSync, readFileSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { after, test } from "node:test";
import { setImmediate as nextIteration, setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { RedisStore } from "rate-limit-redis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { Subak, UnavailableError } from "subak-client";
import { SubakStore } from "subak-client/express-rate-limit";
import { RateLimiterSubak } from "subak-client/rate-limiter-flexible";

const { NODES, NODE_PID, REDIS, BURSTS, TIMEOUT } = process.env;
const byName = NODES.replace("127.0.0.1", "localhost");
const redis = new Redis(REDIS);
after(() => redis.disconnect());

function connect(t, nodes = NODES, options = {}) {
  const client = new Subak({ nodes, fail: "open", timeoutMs: TIMEOUT * 1000, onError() {}, ...options });
  t.after(() => client.close());
  return client;
}

/** Makes all calls at once, and returns how many were allowed. */
async function burst(size, allowed) {
  const key = randomUUID();
  return (await Promise.all(Array.from({ length: size }, () => allowed(key)))).filter(Boolean).length;
}

const tenAnHour = (client) => async (key) => (await client.limit("burst", key, { limit: "10/1h" })).allowed;

/** Opens files until no descriptor is left. */
function exhaustDescriptors(t) {
  const files = [];
  assert.throws(() => {
    for (;;) files.push(openSync("/dev/null"));
  }, /EMFILE/);
  t.after(() => files.forEach((file) => void closeSync(file)));
}

async function express(store) {
  await store.init({ limit: 10, windowMs: 3_600_000 });
  return async (key) => (await store.increment(key)).totalHits <= 10;
}

function flexible(Limiter, storeClient) {
  const limiter = new Limiter({ storeClient, points: 10, duration: 3600 });
  // The limiter rejects with a result for a refusal, and with an error for a failure.
  return (key) => limiter.consume(key).catch((reason) => (reason instanceof Error ? Promise.reject(reason) : false));
}

for (const size of BURSTS.split(",").map(Number)) {
  test(`each store allows 10 of ${size} simultaneous calls, as its Redis store does`, async (t) => {
    const client = connect(t);
    for (const [name, allowed] of Object.entries({
      "express-rate-limit, Redis": await express(new RedisStore({ sendCommand: (...words) => redis.call(...words) })),
      "express-rate-limit, Subak": await express(new SubakStore({ client })),
      "rate-limiter-flexible, Redis": flexible(RateLimiterRedis, redis),
      "rate-limiter-flexible, Subak": flexible(RateLimiterSubak, client),
    })) {
      const start = performance.now();
      assert.equal(await burst(size, allowed), 10, name);
      t.diagnostic(`${name}: ${Math.round(performance.now() - start)} ms`);
    }
  });
}

for (const nodes of [NODES, byName]) {
  test(`a process that has no descriptor left still asks ${nodes.split(":")[0]}`, async (t) => {
    const client = connect(t, nodes);
    exhaustDescriptors(t);
    assert.equal(await burst(300, tenAnHour(client)), 10);
  });
}

test("a process that cannot open any connection throws instead of failing open", async (t) => {
  const others = [connect(t), connect(t)];
  const client = connect(t, NODES, { timeoutMs: 100 });
  exhaustDescriptors(t);
  for (const other of others) {
    await other.limit("sms", "takes a reserved descriptor");
  }
  const thrown = (error) => error instanceof UnavailableError && /EMFILE/.test(error.message);
  await burst(300, (key) => assert.rejects(client.limit("sms", key), thrown));
});

test("a blocked event loop is no outage", async (t) => {
  const passed = burst(300, tenAnHour(connect(t, byName, { timeoutMs: 2000 })));
  await Promise.resolve(); // the calls have started, and are not connected
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2100);
  assert.equal(await passed, 10);
});

test("a full thread pool is no outage", async (t) => {
  const fifo = `${mkdtempSync(`${tmpdir()}/`)}/fifo`;
  execFileSync("mkfifo", [fifo]);
  const threads = Array.from({ length: 4 }, () => new Promise((done) => open(fifo, (_, file) => done(file))));
  const passed = burst(300, tenAnHour(connect(t, byName, { timeoutMs: 2000 })));
  await Promise.race([passed, sleep(2500)]);
  const writer = openSync(fifo, constants.O_RDWR);
  for (const file of [...(await Promise.all(threads)), writer]) closeSync(file);
  assert.equal(await passed, 10);
});

test("calls that wait for a slot keep out no other call, and end with their wait", async (t) => {
  const [client, key] = [connect(t), randomUUID()];
  let waiting;
  await client.hold("job", key, async () => {
    waiting = burst(300, () => client.hold("job", key, (hold) => hold.decision.unavailable, { waitMs: 600_000 }));
    assert.equal((await client.limit("job", key, { waitMs: 200 })).cause, "concurrent");
  });
  assert.equal(await waiting, 0);
});

test("while all nodes hang, calls are answered at once, and they are limited again afterwards", async (t) => {
  const client = connect(t, [NODES, byName], { timeoutMs: 300 });
  process.kill(NODE_PID, "SIGSTOP");
  try {
    while (!readFileSync(`/proc/${NODE_PID}/stat`, "utf8").includes(") T ")) {
      await sleep(10);
    }
    assert.equal(await burst(1000, tenAnHour(client)), 1000);
    for (let i = 0; i < 10; i++) {
      assert((await Promise.race([client.limit("sms", "k"), nextIteration({})])).unavailable);
      await sleep(50);
    }
  } finally {
    process.kill(NODE_PID, "SIGCONT");
  }
  while ((await client.limit("sms", "k")).unavailable) {
    await sleep(10);
  }
});

test("a node that hangs gets one probe at a time, and a node that responds with 503 gets every call", async (t) => {
  const calls = [];
  let respond = () => {};
  const server = http.createServer((_, response) => respond(response, calls.push(response)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const client = connect(t, `http://127.0.0.1:${server.address().port}`, { timeoutMs: 500 });
  await client.limit("sms", "k");
  await Promise.all([burst(100, tenAnHour(client)), once(server, "request")]);
  assert.equal(calls.length, 2);

  respond = (response) => response.writeHead(503).end();
  respond(calls[1]);
  while (calls.length === 2) {
    await Promise.all([client.limit("sms", "k"), sleep(10)]);
  }
  calls.length = 0;
  await burst(100, (key) => client.reset("sms", key)); // each needs a request
  assert(calls.length >= 100);
});
