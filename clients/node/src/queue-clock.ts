/**
 * Measures how long calls wait for other calls to end. It advances only when a call ends, and then by
 * at most the timeout, so one pause of this process makes no call give up.
 */
export class QueueClock {
  readonly #timeoutMs: number;
  #advancedAt = performance.now();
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
    this.#advancedAt = performance.now();
  }

  #pending(): number {
    return Math.min(performance.now() - this.#advancedAt, this.#timeoutMs);
  }
}
