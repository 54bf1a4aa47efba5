// Sends SIGNAL to the first node in the middle of a burst. Every call must still be allowed.

import assert from "node:assert/strict";
import { Subak } from "subak-client";

const { NODES, NODE_PID, SIGNAL } = process.env;
const client = new Subak({ nodes: NODES, fail: "closed", timeoutMs: 2000 });
const calls = Array.from({ length: 2000 }, (_, i) => client.limit("billed", `${SIGNAL}${i % 20}`));
await Promise.race(calls);
process.kill(NODE_PID, SIGNAL);
assert((await Promise.all(calls)).every((decision) => decision.allowed));
