// Both stores use Subak as their libraries use Redis: as a counter that expires. The library
// compares the count with its limit.

import { createHash } from "node:crypto";
import type { CountOptions, Decision } from "./calls.js";

const maxQuantity = 1e12;
const maxKeyBytes = 4096;

/** Redis takes any text as a key, and a user may choose it. A key that a node would reject is replaced by its hash. */
export function acceptedKey(key: string): string {
  const rejected = Buffer.byteLength(key) > maxKeyBytes || /^[\0- \s\x85]*$/.test(key);
  return rejected ? `sha256:${createHash("sha256").update(key).digest("hex")}` : key;
}

/** Rounds up to whole seconds, which is the resolution of a period. */
export function counter(limit: number, periodMs: number): CountOptions {
  // A quantity of 0 would refuse without counting.
  const quantity = Math.min(Math.max(1, Math.floor(limit)), maxQuantity);
  return { limit: `${quantity}/${Math.ceil(periodMs / 1000)}s`, countRefused: true };
}

/** A key that an operator has blocked is not counted, so it gets a count that every library refuses. */
export function count({ used, cause }: Decision): number {
  return cause === "blocked" ? maxQuantity + 1 : used;
}

/** A block without an end has no time left, which a library would send as "Retry-After: 0". It gets a whole period. */
export function timeLeft({ resetMs, cause }: Decision, periodMs: number): number {
  return cause === "blocked" && resetMs === 0 ? periodMs : resetMs;
}
