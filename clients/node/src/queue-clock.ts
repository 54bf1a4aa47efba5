import { performance } from "node:perf_hooks";

/** The time that the event loop has spent waiting for events. */
const idleMs = () => performance.nodeTiming.idleTime;

/**
 * Measures how long calls wait for the nodes to end other calls, so it omits the application's own
 * work. It advances only when a call ends, and then by at most the timeout, so one pause of this
 * process makes no call give up.
 */
export class QueueClock {
  readonly #timeoutMs: number;
  #advancedAt = idleMs();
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
    this.#advancedAt = idleMs();
  }

  #pending(): number {
    return Math.min(idleMs() - this.#advancedAt, this.#timeoutMs);
  }
}
