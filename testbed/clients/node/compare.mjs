// Times 1,000 simultaneous calls on different keys, at express-rate-limit's stores for Redis and Subak in turn.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { RedisStore } from "rate-limit-redis";
import { SubakStore } from "subak-client/express-rate-limit";

const { NODES, NODE_PIDS, REDIS, REDIS_PID, FULL } = process.env;
const rounds = FULL ? 41 : 1;
/** Nodes replicate counts after they have responded, which is a part of the cost. */
const replicationMs = 120;

function cpuMs(pids) {
  const threads = pids.flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}`));
  return threads.reduce((sum, dir) => sum + Number.parseInt(readFileSync(`${dir}/schedstat`, "utf8"), 10) / 1e6, 0);
}

async function burst({ store, pids }) {
  const serverStart = cpuMs(pids);
  const clientStart = process.cpuUsage();
  const start = performance.now();
  const counts = await Promise.all(Array.from({ length: 1000 }, (_, i) => store.increment(`${start}-${i}`)));
  const wall = performance.now() - start;
  const { user, system } = process.cpuUsage(clientStart);
  assert(counts.every((count) => count.totalHits === 1));
  await sleep(replicationMs);
  return { "wall time": wall, "client CPU": (user + system) / 1000, "server CPU": cpuMs(pids) - serverStart };
}

const redis = new Redis(REDIS);
const sides = [
  { store: new RedisStore({ sendCommand: (...words) => redis.call(...words) }), pids: [REDIS_PID], bursts: [] },
  {
    store: new SubakStore({ nodes: NODES, fail: "closed", timeoutMs: 30_000 }),
    pids: NODE_PIDS.split(","),
    bursts: [],
  },
];
await Promise.all(sides.map(({ store }) => store.init({ limit: 10, windowMs: 60_000 })));
for (let round = 0; round < rounds; round++) {
  for (const side of sides) {
    side.bursts.push(await burst(side));
  }
}
redis.disconnect();

console.log(`nodes: ${sides[1].pids.length}, medians of ${rounds} bursts`);
for (const figure of Object.keys(sides[0].bursts[0])) {
  const [theirs, ours] = sides.map(({ bursts }) => bursts.map((b) => b[figure]).sort((a, b) => a - b)[rounds >> 1]);
  console.log(
    `${figure}: Redis ${theirs.toFixed(1)} ms, Subak ${ours.toFixed(1)} ms, ratio ${(ours / theirs).toFixed(1)}`,
  );
}
