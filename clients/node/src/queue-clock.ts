import { performance } from "node:perf_hooks";

/** How much the application's own work counts. At 0, a process that is never idle would have an unbounded queue. */
const workWeight = 0.1;

function weightedMs(): number {
  const idleMs = performance.nodeTiming.idleTime;
  return idleMs + workWeight * (performance.now() - idleMs);
}

/**
 * Measures how long calls wait for the nodes to end other calls, so it discounts the application's own
 * work. It advances only when a call ends, and then by at most the timeout, so one pause of this
 * process makes no call give up.
 */
export class QueueClock {
  readonly #timeoutMs: number;
  #advancedAt = weightedMs();
  #time = 0;

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
  }

  /** Returns the deadline of a call that may wait for so many timeouts. */
  deadline(timeouts: number): number {
    return this.#time + this.#pending() + timeouts * this.#timeoutMs;
  }

  passed(deadline: number): boolean {
    return this.#time > deadline;
  }

  advance(): void {
    this.#time += this.#pending();
    this.#advancedAt = weightedMs();
  }

  #pending(): number {
    return Math.min(weightedMs() - this.#advancedAt, this.#timeoutMs);
  }
}
