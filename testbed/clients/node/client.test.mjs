import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import { test } from "node:test";
import { RateLimiterMemory } from "rate-limiter-flexible";
import { CallError, RefusedError, Subak, UnavailableError } from "subak-client";
import { SubakStore } from "subak-client/express-rate-limit";
import { RateLimiterSubak } from "subak-client/rate-limiter-flexible";

const { NODES, SOCKET, SECURE, CERT, TOKEN } = process.env;
const down = `unix:${SOCKET}.absent`;
const connect = (nodes, options) => new Subak({ nodes, fail: "closed", timeoutMs: 30_000, ...options });
const subak = connect(NODES);
const each = NODES.split(",").map((node) => connect(node));

/** Starts a server that stands in for a faulty node. It records the connection of each call. */
async function faulty(t, respond) {
  const sockets = [];
  const server = http.createServer((request, response) => respond(response, sockets.push(request.socket)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { address: `127.0.0.1:${server.address().port}`, sockets };
}

test("a key is limited, refunded, reset and blocked", async () => {
  const key = `é"\n${randomUUID()}`;
  const { amounts } = await subak.limit("sms", key, { cost: 3 });
  assert.deepEqual(
    amounts.map((a) => a.remaining),
    [0, 17],
  );
  const refused = await subak.limit("sms", [key]);
  assert(!refused.allowed && refused.retryAfterMs > 3_000_000 && refused.resetMs <= 3_600_000);
  for (const client of each) {
    assert.equal((await client.refund("sms", key, { id: "once" })).used, 2);
  }
  assert.equal((await subak.reset("sms", key)).used, 0);
  assert.equal((await subak.limit("sms", key, { cost: 4 })).retryAfterMs, Infinity);
  assert.equal((await subak.limit("sms", key, { plan: "gold" })).limit, 50);
  await subak.block("sms", key, { ttlMs: 600_000 });
  assert.equal((await subak.limit("sms", key)).cause, "banned");
  assert((await subak.spend("mail", { waitMs: 10_000 })).allowed);
});

test("a list of calls is all or none", async () => {
  const key = randomUUID();
  const calls = [
    { name: "words", key, cost: 7 },
    { name: "sms", key, cost: 2 },
  ];
  assert.deepEqual(
    (await subak.limitAll(calls)).results.map((r) => r.used),
    [7, 2],
  );
  assert.equal((await subak.limitAll(calls)).allowed, false);
  assert.equal((await subak.limit("words", key, { cost: 0 })).used, 7);
});

test("a mistake throws even when failing open", async (t) => {
  const open = connect(NODES, { fail: "open" });
  await assert.rejects(open.limit("smss", "k"), { name: "CallError", httpStatus: 404 });
  for (const key of [undefined, "", "k".repeat(10_000)]) {
    await assert.rejects(open.limit("sms", key), CallError);
  }
  for (const options of [{ cots: 1 }, { cost: 0.5 }, { cost: NaN }, { wait: 5 }, { waitMs: "5s" }, { waitMs: -1e6 }]) {
    await assert.rejects(open.limit("sms", "k", options), CallError);
  }
  await assert.rejects(connect(down, { fail: "open" }).limit("sms", "k".repeat(70_000)), CallError);
  const website = await faulty(t, (response) => response.end("<html>"));
  await assert.rejects(connect(website.address, { fail: "open" }).limit("sms", "k"), CallError);
  for (const options of [{ fail: undefined }, { nodes: [] }, { nodes: "7900" }, { timeout: 5 }, { token: "a\nb" }]) {
    assert.throws(() => connect(NODES, options), TypeError);
  }
});

test("without a node, the client and its stores fail as chosen", async () => {
  const errors = [];
  const open = connect(down, { fail: "open", onError: (error) => errors.push(error.name) });
  const { allowed, unavailable } = await open.limit("sms", "k");
  assert.deepEqual([allowed, unavailable, errors], [true, true, ["UnavailableError"]]);
  assert.equal(await open.hold("job", "k", () => "done"), "done");
  assert.equal((await new SubakStore({ client: open }).increment("k")).totalHits, 1);
  const limit = { points: 1, duration: 600 };
  assert.equal((await new RateLimiterSubak({ ...limit, storeClient: open }).consume("k")).remainingPoints, 1);

  const closed = connect(down);
  await assert.rejects(closed.hold("job", "k", assert.fail), UnavailableError);
  const insured = new RateLimiterSubak({
    ...limit,
    storeClient: closed,
    insuranceLimiter: new RateLimiterMemory(limit),
  });
  await assert.rejects(insured.consume("k", 2), { consumedPoints: 2 });
});

for (const [fault, respond] of Object.entries({
  "responds with 503": (response) => response.writeHead(503).end(),
  "closes the connection": (response) => response.destroy(),
  "stops in mid-response": (response) => response.write("{"),
})) {
  test(`a node that ${fault} is passed over, and then avoided`, async (t) => {
    const node = await faulty(t, respond);
    const client = connect([node.address, `unix:${SOCKET}`], { timeoutMs: 2000 });
    const key = randomUUID();
    await client.limit("sms", key);
    assert.equal((await client.limit("sms", key)).used, 2);
    assert.equal(node.sockets.length, 1);
  });
}

test("a connection is reused, and replaced when the node has closed it", async (t) => {
  const node = await faulty(t, (response, call) =>
    call === 3 ? response.destroy() : response.end('{"allowed":true}'),
  );
  const client = connect(node.address);
  for (let i = 0; i < 6; i++) {
    await client.limit("sms", "k");
  }
  assert.equal(new Set(node.sockets).size, 2);
});

test("TLS verifies the node, and the node verifies the token", async () => {
  const tls = { ca: readFileSync(CERT) };
  assert((await connect(SECURE, { tls, token: `${TOKEN}\n` }).limit("sms", randomUUID())).allowed);
  await assert.rejects(connect(SECURE, { tls, token: "wrong", fail: "open" }).limit("sms", "k"), { httpStatus: 401 });
  await assert.rejects(connect(`https://${SECURE}`, { token: TOKEN }).limit("sms", "k"), /certificate/);
});

test("4 of 30 parallel calls at three nodes get a slot", async () => {
  const key = randomUUID();
  const calls = Array.from({ length: 30 }, (_, i) => each[i % 3].limit("export", key));
  const admitted = (await Promise.all(calls)).filter((decision) => decision.allowed);
  assert.equal(admitted.length, 4);
  assert.deepEqual([await each[1].settle(admitted[0].hold), await each[2].settle(admitted[0].hold)], [true, false]);
});

test("a hold outlasts its TTL, and is freed when the work throws", async () => {
  const key = randomUUID();
  const work = async (hold) => {
    const impatient = connect(NODES, { timeoutMs: 3000 }); // the wait must extend the timeout
    await assert.rejects(impatient.hold("job", key, assert.fail, { waitMs: 4500 }), RefusedError);
    assert(!hold.signal.aborted);
    throw new RangeError();
  };
  await assert.rejects(subak.hold("job", key, work, { ttlMs: 3000 }), RangeError);
  assert((await subak.limit("job", key)).allowed);
});

test("the work is told when its hold is lost", { timeout: 30_000 }, async (t) => {
  const keepAlive = setInterval(() => {}, 1000);
  t.after(() => clearInterval(keepAlive));
  const work = (hold) => Promise.all([once(hold.signal, "abort"), subak.settle(hold.decision.hold)]);
  await subak.hold("job", randomUUID(), work, { ttlMs: 1000 });
});

test("a hold is settled with the true cost", async () => {
  const key = randomUUID();
  await subak.hold("words", key, (hold) => Object.assign(hold, { cost: 42 }), { cost: 500, estimate: true });
  assert.equal((await subak.limit("words", key, { cost: 0 })).used, 42);
});

test("30 correct logins pass, and then 5 of 40 parallel guesses", async () => {
  const key = randomUUID();
  const login = (i, status) => each[i % 3].hold("login", key, (hold) => Object.assign(hold, { status }));
  for (let i = 0; i < 30; i++) {
    await login(i, 200);
  }
  const guesses = await Promise.allSettled(Array.from({ length: 40 }, (_, i) => login(i, 401)));
  assert.equal(guesses.filter((guess) => guess.reason instanceof RefusedError).length, 35);
});
