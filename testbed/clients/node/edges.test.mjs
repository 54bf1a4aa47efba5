// Unusual keys and durations, and keys that an operator has blocked.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { Redis } from "ioredis";
import { RedisStore } from "rate-limit-redis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { Subak } from "subak-client";
import { SubakStore } from "subak-client/express-rate-limit";
import { RateLimiterSubak } from "subak-client/rate-limiter-flexible";

const client = new Subak({ nodes: process.env.NODES, fail: "closed", timeoutMs: 30_000 });
const redis = new Redis(process.env.REDIS);
after(() => redis.disconnect());
const long = "k".repeat(5000);
const keys = [long, `${long}2`, long.repeat(20), "é".repeat(2049), "\ud800".repeat(1366), "", " ", "\0", "\x85"];

test("any text is a key, as with Redis", async () => {
  const sendCommand = (...words) => redis.call(...words);
  for (const store of [new RedisStore({ prefix: "", sendCommand }), new SubakStore({ prefix: "", client })]) {
    await store.init({ limit: 5, windowMs: 600_000 });
    for (const key of keys) {
      await Promise.all([store.increment(key), store.increment(key), store.increment(key)]);
      await store.decrement(key);
      assert.equal((await store.get(key)).totalHits, 2);
    }
    await Promise.all(keys.map((key) => store.resetKey(key)));
    assert.equal((await store.increment(long)).totalHits, 1);
    await store.resetKey(long);
  }
  const options = { keyPrefix: "", points: 5, duration: 600 };
  for (const limiter of [
    new RateLimiterRedis({ ...options, storeClient: redis }),
    new RateLimiterSubak({ ...options, storeClient: client }),
  ]) {
    for (const key of keys) {
      await limiter.consume(key, 3);
      assert.equal((await limiter.reward(key)).consumedPoints, 2);
      await limiter.block(key, 10 * 365 * 86_400);
      assert.equal((await limiter.get(key)).remainingPoints, 0);
    }
    assert(await limiter.delete(long));
  }
});

for (const [key, minutes] of Object.entries({ "for-a-day": 24 * 60, "for-ever": 600 })) {
  test(`a key that is blocked ${key} is told to wait ${minutes} minutes`, async () => {
    const store = new SubakStore({ client, name: "ported", prefix: "" });
    store.init({ limit: 5, windowMs: 36_000_000 });
    const options = { storeClient: client, name: "ported", keyPrefix: "", points: 5, duration: 36_000 };
    for (const ms of [
      (await store.increment(key)).resetTime - Date.now(),
      (await store.get(key)).resetTime - Date.now(),
      await new RateLimiterSubak(options).consume(key).catch((refusal) => refusal.msBeforeNext),
    ]) {
      assert(Math.abs(ms / 60_000 - minutes) < 10, `${ms} ms`);
    }
  });
}
