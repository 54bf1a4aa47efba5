// Calls that share a request, and calls that wait. UNBATCHED is a proxy that does not forward batches.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { ExhaustedError, Subak } from "subak-client";

const { NODES, UNBATCHED } = process.env;
const connect = (nodes, options) => new Subak({ nodes, fail: "closed", timeoutMs: 30_000, ...options });
const many = (size, call) => Promise.all(Array.from({ length: size }, (_, i) => call(i)));
const lines = { "content-type": "application/x-ndjson" };

/** Starts a server that stands in for a node, and records the path of each request. */
async function serve(t, respond) {
  const paths = [];
  const server = http.createServer((request, response) => respond(request, response, paths.push(request.url)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { address: `127.0.0.1:${server.address().port}`, paths };
}

function forward(node, request, response) {
  const relay = (from) => from.pipe(response.writeHead(from.statusCode, from.headers));
  request.pipe(http.request(`http://${node}${request.url}`, { method: "POST", headers: request.headers }, relay));
}

/** Checks that each call of a burst gets its own answer, and counts once. */
async function checkBurst(client, size, prefix = "") {
  await many(size, async (i) => {
    assert.equal((await client.limit("words", prefix + randomUUID(), { cost: i + 1 })).used, i + 1);
  });
}

test("a burst shares requests, until its node stops taking batches", async (t) => {
  let node = NODES;
  const { address, paths } = await serve(t, (request, response) => forward(node, request, response));
  const client = connect(address);
  await checkBurst(client, 1);
  await checkBurst(client, 512);
  await checkBurst(client, 20, "é".repeat(2000));
  assert.deepEqual(paths.splice(0), ["/v1/limit", ...Array(4).fill("/v1/batch")]);
  node = UNBATCHED;
  await checkBurst(client, 3);
  await checkBurst(client, 3);
  assert.deepEqual(paths, ["/v1/batch", ...Array(6).fill("/v1/limit")]);
});

test("a 503 ends batching only if single calls work", async (t) => {
  let routes = [];
  const { address, paths } = await serve(t, (request, response) =>
    routes.includes(request.url) ? forward(NODES, request, response) : response.writeHead(503).end(),
  );
  const client = connect(address);
  await many(3, () => assert.rejects(client.limit("sms", "k"), /503/));
  paths.length = 0;
  routes = ["/v1/limit"];
  await checkBurst(client, 3);
  await checkBurst(client, 3);
  assert.deepEqual(paths, ["/v1/batch", ...Array(6).fill("/v1/limit")]);
});

test("a mistake fails only its own call", async () => {
  const client = connect(NODES);
  await Promise.all([assert.rejects(client.limit("none", "k"), { httpStatus: 404 }), checkBurst(client, 2)]);
});

for (const [fault, fail] of Object.entries({
  "closes the connection": (response) => response.write("[", () => response.destroy()),
  "has a 503 for a call": (response) => response.end('[{"index":1,"status":503,"body":{"error":"no"}}]\n'),
  "sends a malformed line": (response) => response.end("[null]\n"),
})) {
  test(`an answer waits for no other, and if the node then ${fault}, only the others move on`, async (t) => {
    let open;
    const { address } = await serve(t, (_, response) => {
      open = response.writeHead(200, lines);
      open.write('[{"index":0,"status":200,"body":{"allowed":true}}]\n');
    });
    for (const next of [NODES, UNBATCHED]) {
      const [client, key] = [connect([address, next]), randomUUID()];
      await Promise.all([client.limit("words", key).then(() => fail(open)), checkBurst(client, 3)]);
      assert.equal((await client.limit("words", key)).used, 1);
    }
  });
}

test("calls that a node is slow to decide leave connections for others", async (t) => {
  const held = [];
  const { address } = await serve(t, async (request, response) => {
    const calls = (await text(request)).split("\n");
    const index = calls.findIndex((call) => call.includes("quick"));
    held.push(response);
    if (index >= 0 && calls.length === 1) {
      response.end('{"allowed":true}');
    } else if (index >= 0) {
      response.writeHead(200, lines).write(`[{"index":${index},"status":200,"body":{"allowed":true}}]\n`);
    }
  });
  const client = connect(address);
  for (let i = 0; i < 70; i++) {
    client.limit("sms", "slow").catch(() => {});
    await nextTurn();
  }
  assert((await client.limit("sms", "quick")).allowed);
  assert(held.every((response) => response.writableEnded || !response.destroyed));
});

test("the application's own work makes no queued call give up", async (t) => {
  const { address } = await serve(t, (_, response) => response.end('{"allowed":true}'));
  const client = connect(address, { timeoutMs: 200 });
  await many(300, async () => {
    await client.reset("sms", "k");
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4);
  });
});

test("the queue is bounded in a process that is never idle", async (t) => {
  const [client, now] = [connect(NODES), performance.now.bind(performance)];
  let workedMs = 0;
  t.mock.method(performance, "now", () => now() + workedMs);
  const work = () => {
    workedMs += 10_000;
  };
  const errors = await many(300, () => client.reset("sms", "k").then(work, (error) => error));
  assert(errors.at(-1) instanceof ExhaustedError);
});

test("a backlog delays no waiting call on another key", async () => {
  const [client, key] = [connect(NODES), randomUUID()];
  let ended = 0;
  const { hold } = await client.limit("job", key, { ttlMs: 60_000 });
  const backlog = many(300, () => client.limit("job", key, { waitMs: 30_000 }).finally(() => ended++));
  assert((await client.limit("job", randomUUID(), { waitMs: 60_000 })).allowed);
  assert.equal(ended, 0);
  await client.block("job", key, { ttlMs: 600_000 }); // ends the backlog
  await Promise.all([client.settle(hold), backlog]);
});

test("a call retries until its wait ends, and only then fails open", async (t) => {
  let down = true;
  const { address } = await serve(t, (request, response) =>
    down ? response.writeHead(503).end() : forward(NODES, request, response),
  );
  const client = connect(address, { fail: "open", onError() {} });
  const patient = client.limit("sms", randomUUID(), { waitMs: 60_000 });
  const start = performance.now();
  assert((await client.limit("sms", "k", { waitMs: 300 })).unavailable);
  assert(performance.now() - start >= 300);
  down = false;
  assert.equal((await patient).used, 1);
});
