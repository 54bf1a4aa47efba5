/** More than the iterations of the event loop that a connection or a response needs. */
const steps = 20;
/** With the default timeout, this covers the 2.5 s in which a node decides without its peers. */
const mostSteps = 3 * steps;

/** What a timeout needs to know about its node. */
export interface Progress {
  /** The number of responses so far. */
  readonly responses: number;
  /** A DNS lookup is pending. It may be waiting for a thread of this process. */
  readonly resolving: boolean;
}

export class TimedOut extends Error {
  /** `silent` is false if the node has responded to other calls meanwhile. */
  constructor(readonly silent: boolean) {
    super("timed out");
  }
}

/**
 * Expires when a node has been silent for a duration. It counts short steps instead of reading a
 * clock, so a blocked event loop costs one step, however long it lasts. A node that responds to
 * other calls is only busy, and gets up to three times the duration.
 */
export class Timeout {
  readonly #node: Progress;
  readonly #expire: (error: TimedOut) => void;
  readonly #timer: NodeJS.Timeout;
  #pause?: NodeJS.Timeout;
  #responses: number;
  #silentSteps = 0;
  #allSteps = 0;

  constructor(node: Progress, durationMs: number, expire: (error: TimedOut) => void) {
    this.#node = node;
    this.#expire = expire;
    this.#responses = node.responses;
    this.#timer = setTimeout(() => this.#step(), Math.ceil(durationMs / steps)).unref();
  }

  /** Starts again, after the time for which the node may keep the call waiting. */
  sent(waitMs: number): void {
    this.#silentSteps = 0;
    if (waitMs > 0) {
      const resume = () => {
        this.#pause = undefined;
        this.#timer.refresh();
      };
      this.#pause = setTimeout(resume, Math.min(waitMs, 2 ** 31 - 1)).unref();
    }
  }

  /** Starts again for the next address of the node's name. */
  reset(): void {
    this.#silentSteps = 0;
    this.#allSteps = 0;
  }

  stop(): void {
    clearTimeout(this.#timer);
    clearTimeout(this.#pause);
  }

  #step(): void {
    if (this.#pause) {
      return;
    }
    if (!this.#node.resolving) {
      this.#silentSteps = this.#responses === this.#node.responses ? this.#silentSteps + 1 : 0;
      this.#responses = this.#node.responses;
      this.#allSteps++;
    }
    if (this.#silentSteps < steps && this.#allSteps < mostSteps) {
      this.#timer.refresh();
    } else {
      setImmediate(this.#expire, new TimedOut(this.#silentSteps >= steps)); // after the event loop has read what has arrived
    }
  }
}
