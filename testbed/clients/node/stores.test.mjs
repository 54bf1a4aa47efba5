// Applies the same random operations to each library's Redis store and to its Subak store, at a
// random node. SEED selects other operations.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { RedisStore } from "rate-limit-redis";
import { RateLimiterRedis, RateLimiterRes } from "rate-limiter-flexible";
import { Subak } from "subak-client";
import { SubakStore } from "subak-client/express-rate-limit";
import { RateLimiterSubak } from "subak-client/rate-limiter-flexible";

const operations = 10_000;
const keys = ["alice", "Alice", "::1", "a,b", "a%2Cb", "名 前", 'q"\\', "k".repeat(900)];
const clients = process.env.NODES.split(",").map((nodes) => new Subak({ nodes, fail: "closed", timeoutMs: 30_000 }));
const redis = new Redis(process.env.REDIS);
after(() => redis.disconnect());

let state = Number(process.env.SEED ?? 1);
function below(n) {
  state = (state * 48271) % 0x7fffffff; // Park and Miller's generator
  return state % n;
}
const pick = (list) => list[below(list.length)];

/** One limit in Redis and at each node. `read` converts a result to an object, with its time left in `ms`. */
class Pair {
  #slowest = 0;
  #history = [];

  constructor(redis, subak, read) {
    Object.assign(this, { redis, subak, read });
  }

  async compare(method, key, ...args) {
    const start = performance.now();
    const apply = (store) => this.read(store[method](key, ...args));
    const [want, got] = await Promise.all([apply(this.redis), apply(pick(this.subak))]);
    this.#slowest = Math.max(this.#slowest, performance.now() - start);
    this.#history.push({ key, method, args, want, got });
    // The two stores open a window, and later read it, at different moments within an operation.
    const sameTime = Math.abs(want.ms - got.ms) <= 2 * this.#slowest + 50;
    if (JSON.stringify(sameTime ? { ...got, ms: want.ms } : got) !== JSON.stringify(want)) {
      const steps = this.#history.filter((step) => step.key === key).map(({ key, ...step }) => JSON.stringify(step));
      assert.fail(`the stores differ for the key ${key.slice(0, 20)}, after:\n${steps.slice(-6).join("\n")}`);
    }
    return want;
  }
}

async function expressPair(prefix, options) {
  const theirs = new RedisStore({ prefix, sendCommand: (...command) => redis.call(...command) });
  const ours = clients.map((client) => new SubakStore({ prefix, client }));
  await Promise.all([theirs, ...ours].map((store) => store.init(options)));
  return new Pair(theirs, ours, async (result) => {
    const { totalHits = NaN, resetTime } = (await result) ?? {};
    return Number.isNaN(totalHits) ? {} : { totalHits, ms: resetTime - Date.now() };
  });
}

function flexiblePair(options) {
  const fields = (result) => {
    if (result instanceof Error) throw result;
    if (!(result instanceof RateLimiterRes)) return { result };
    const { msBeforeNext: ms, ...counts } = result.toJSON();
    return { ms, ...counts };
  };
  return new Pair(
    new RateLimiterRedis({ ...options, storeClient: redis }),
    clients.map((storeClient) => new RateLimiterSubak({ ...options, storeClient })),
    (result) => result.then(fields, (refusal) => ({ refused: true, ...fields(refusal) })),
  );
}

// No window ends during the random operations, because the stores cannot end it at the same instant.

test("express-rate-limit: random operations", async () => {
  const pairs = [
    await expressPair("a:", { limit: 5, windowMs: 900_000 }),
    await expressPair("b:", { limit: () => 5, windowMs: 900_000 }),
    await expressPair("c:", { limit: 0, windowMs: 86_400_000 }),
  ];
  const methods = [...Array(12).fill("increment"), "get", "get", "get", "decrement", "decrement", "resetKey"];
  let beyond = 0;
  for (let i = 0; i < operations; i++) {
    const [pair, key, method] = [pick(pairs), pick(keys), pick(methods)];
    const belowZero = method === "decrement" && !(await pair.redis.get(key)).totalHits;
    beyond += (await pair.compare(belowZero ? "get" : method, key)).totalHits > 5;
  }
  assert(beyond > operations / 10);
});

test("rate-limiter-flexible: random operations", async () => {
  const pairs = [
    flexiblePair({ keyPrefix: "plain", points: 10, duration: 900 }),
    flexiblePair({ keyPrefix: "long-block", points: 5, duration: 900, blockDuration: 7200 }),
    flexiblePair({ keyPrefix: "short-block", points: 8, duration: 86_400, blockDuration: 600 }),
  ];
  const methods = [...Array(10).fill("consume"), "get", "get", "penalty", "reward", "delete", "delete", "block", "set"];
  let refused = 0;
  for (let i = 0; i < operations; i++) {
    const [pair, key, method] = [pick(pairs), pick(keys), pick(methods)];
    const [points, seconds] = [pick([1, 1, 1, 2, 3, 12]), pick([400, 900, 200_000])];
    const belowZero = method === "reward" && ((await pair.redis.get(key))?.consumedPoints ?? 0) < points;
    const args = { get: [], delete: [], block: [seconds], set: [below(12), seconds] }[method] ?? [points];
    const result = await (belowZero ? pair.compare("get", key) : pair.compare(method, key, ...args));
    refused += result.refused ?? 0;
  }
  assert(refused > operations / 10 && refused < operations / 2);
});

test("windows and blocks end, and nothing is carried over", async () => {
  const express = await expressPair("brief:", { limit: 1, windowMs: 1000 });
  const brief = flexiblePair({ keyPrefix: "second", points: 2, duration: 1 });
  const blocked = flexiblePair({ keyPrefix: "blocked", points: 2, duration: 900, blockDuration: 1 });
  await express.compare("increment", "k");
  await brief.compare("consume", "k", 9);
  await brief.compare("block", "stays", 600);
  await blocked.compare("consume", "k", 9);
  await sleep(1100);
  assert.equal((await express.compare("increment", "k")).totalHits, 1);
  assert.equal((await brief.compare("consume", "k")).consumedPoints, 1);
  assert.equal((await brief.compare("consume", "stays")).consumedPoints, 4);
  assert.equal((await blocked.compare("consume", "k")).consumedPoints, 1);
});

test("the stores differ as the reference says", async () => {
  const both = (pair, apply) => Promise.all([pair.redis, pair.subak[0]].map(apply));
  const express = await expressPair("differs:", { limit: 1, windowMs: 600_000 });
  assert.deepEqual(await both(express, async (s) => (await s.get("k"))?.totalHits), [NaN, undefined]);
  const pair = flexiblePair({ keyPrefix: "differs", points: 2, duration: 0 });
  assert.deepEqual(await both(pair, async (s) => (await s.reward("a", 3)).consumedPoints), [-3, 0]);
  assert.deepEqual(await both(pair, async (s) => (await s.consume("b", 0)) && s.delete("b")), [true, false]);
  const [never, left] = await both(pair, async (s) => (await s.consume("c")).msBeforeNext);
  assert.deepEqual([never, Math.round(left / 86_400_000)], [-1, 366]);
  assert.deepEqual(await both(pair, async (s) => (await s.consume("c ")).consumedPoints), [1, 2]);
  await pair.compare("block", "d", 0);
  await assert.rejects(pair.subak[0].consume("d"), RateLimiterRes);
  await assert.rejects(pair.subak[0].consume("e", 1, { customDuration: 5 }), /customDuration/);
});
