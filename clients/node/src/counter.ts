// Both stores use Subak as their libraries use Redis: as a counter that expires. The library
// compares the count with its limit.

import type { CountOptions, Decision } from "./calls.js";

const maxQuantity = 1e12;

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
