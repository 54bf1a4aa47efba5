import { randomUUID } from "node:crypto";
import type {
  BudgetOptions,
  Call,
  CountOptions,
  Decision,
  Decisions,
  Hold,
  Key,
  LimitOptions,
  Outcome,
} from "./calls.js";
import { ExhaustedError, RefusedError, UnavailableError } from "./errors.js";
import { Transport, type TransportOptions } from "./transport.js";
import { type Answer, decision } from "./wire.js";

const defaultTtlMs = 30_000;
const warningIntervalMs = 10_000;

export interface SubakOptions extends TransportOptions {
  /** If no node is available, "open" allows the call and "closed" throws an UnavailableError. */
  fail: "open" | "closed";
  /** Receives the errors that are not thrown. The default prints a warning, at most every 10 s. */
  onError?: (error: Error) => void;
}

/** A client for the limit API. Create one for each process. */
export class Subak {
  readonly #transport: Transport;
  readonly #failOpen: boolean;
  readonly #onError: (error: Error) => void;

  constructor({ fail, onError = throttledWarning(), ...transport }: SubakOptions) {
    if (fail !== "open" && fail !== "closed") {
      throw new TypeError('set fail to "open" to allow calls while no node is available, or to "closed" to throw');
    }
    this.#transport = new Transport(transport);
    this.#failOpen = fail === "open";
    this.#onError = onError;
  }

  /** Spends from a key's limit. A refusal is a result, not an error. */
  limit(name: string, key: Key, options: LimitOptions = {}): Promise<Decision> {
    return this.#decide("limit", { ...options, name, key }, options.waitMs);
  }

  /** Spends from a budget. */
  spend(budget: string, options: BudgetOptions = {}): Promise<Decision> {
    return this.#decide("limit", { ...options, budget }, options.waitMs);
  }

  /** Charges all of the calls, or none if one is refused. */
  async limitAll(calls: readonly Call[]): Promise<Decisions> {
    const answer = await this.#postOrFailOpen("limit", calls, Math.max(0, ...calls.map((call) => call.waitMs ?? 0)));
    const { allowed, retryAfterMs } = decision(answer);
    return { allowed, retryAfterMs, results: calls.map((_, i) => decision(answer?.results?.[i])) };
  }

  /** Lowers a key's count, but not below 0. Calls with the same `id` refund once. */
  refund(name: string, key: Key, options: CountOptions & { cost?: number; id?: string } = {}): Promise<Decision> {
    return this.#decide("refund", { ...options, name, key, id: options.id ?? randomUUID() });
  }

  /** Sets a key's count to 0, and ends its ban or block. */
  reset(name: string, key: Key, options: CountOptions = {}): Promise<Decision> {
    return this.#decide("reset", { ...options, name, key });
  }

  /** Refuses a key for `ttlMs`. With `countRefused`, it sets the count to `used` for that time. */
  block(name: string, key: Key, options: CountOptions & { ttlMs: number; used?: number }): Promise<Decision> {
    return this.#decide("block", { ...options, name, key });
  }

  /** Ends a hold, and reports whether it was still open. It never fails open. */
  async settle(hold: string, outcome: Outcome = {}): Promise<boolean> {
    return (await this.#post("settle", { ...outcome, hold })).open === true;
  }

  /** Makes a hold expire `ttlMs` from now, and reports whether it was still open. It never fails open. */
  async renew(hold: string, ttlMs = defaultTtlMs): Promise<boolean> {
    return (await this.#post("renew", { hold, ttlMs })).open === true;
  }

  /**
   * Takes a hold, renews it while `work` runs, and settles it however `work` ends. If the limit
   * refuses, it throws a RefusedError and does not run `work`.
   */
  async hold<T>(name: string, key: Key, work: (hold: Hold) => T | Promise<T>, options: LimitOptions = {}): Promise<T> {
    const ttlMs = options.ttlMs ?? defaultTtlMs;
    const taken = await this.limit(name, key, { ...options, ttlMs });
    if (!taken.allowed) {
      throw new RefusedError(taken);
    }
    const lost = new AbortController();
    const hold: Hold = { decision: taken, signal: lost.signal };
    if (!taken.hold) {
      return work(hold);
    }
    const stopRenewing = this.#keepRenewing(taken.hold, ttlMs, lost);
    try {
      return await work(hold);
    } finally {
      stopRenewing();
      // The work is done and the hold will expire, so an outage must not replace the work's result.
      await this.settle(taken.hold, { cost: hold.cost, status: hold.status }).catch((e) => this.#reportOutage(e));
    }
  }

  /** Closes the idle connections and ends probes. Neither keeps a process alive, so this is optional. */
  close(): void {
    this.#transport.close();
  }

  /** Renews three times per TTL, so that one renewal may fail. It returns the function that stops it. */
  #keepRenewing(hold: string, ttlMs: number, lost: AbortController): () => void {
    let stopped = false;
    let expires = performance.now() + ttlMs;
    const renew = async () => {
      const sent = performance.now();
      try {
        expires = (await this.renew(hold, ttlMs)) ? sent + ttlMs : 0;
      } catch (error) {
        this.#onError(error as Error);
      }
      if (stopped) {
        return;
      }
      if (performance.now() < expires) {
        timer.refresh();
      } else {
        lost.abort(new Error("the hold has expired"));
      }
    };
    const timer = setTimeout(renew, ttlMs / 3).unref();
    return () => {
      stopped = true;
      clearTimeout(timer);
    };
  }

  async #decide(route: string, call: object, waitMs = 0): Promise<Decision> {
    return decision(await this.#postOrFailOpen(route, call, waitMs));
  }

  async #postOrFailOpen(route: string, call: object, waitMs: number): Promise<Answer | undefined> {
    try {
      return await this.#post(route, call, waitMs);
    } catch (error) {
      if (!this.#failOpen || error instanceof ExhaustedError) {
        throw error;
      }
      return this.#reportOutage(error);
    }
  }

  #post(route: string, call: object, waitMs = 0): Promise<Answer> {
    return this.#transport.post(route, call, waitMs > 0 ? Number(waitMs) : 0);
  }

  /** Reports an UnavailableError, and throws any other error. */
  #reportOutage(error: unknown): undefined {
    if (!(error instanceof UnavailableError)) {
      throw error;
    }
    this.#onError(error);
  }
}

function throttledWarning(): (error: Error) => void {
  let next = 0;
  return (error) => {
    if (performance.now() >= next) {
      next = performance.now() + warningIntervalMs;
      process.emitWarning(error);
    }
  };
}
