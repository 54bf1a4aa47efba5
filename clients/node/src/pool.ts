import http from "node:http";
import https from "node:https";
import { setTimeout as sleep } from "node:timers/promises";
import { QueueClock } from "./queue-clock.js";
import { releaseDescriptor } from "./resources.js";

/** How long an unused connection stays open. Firewalls drop old ones without notice. */
const idleMs = 30_000;
const shortageRetryMs = 10;

/** An entry of the queue. It has no `start` once its call has given up. */
interface Waiter {
  start?: (started: boolean) => void;
  /** By the pool's clock. */
  deadline: number;
  next?: Waiter;
}

/**
 * Keeps connections, and lets a bounded number of calls use them at once. The others wait in order.
 *
 * The queue is in front of the agents, because their own queue would bind a call to a node that may
 * fail meanwhile, and would fail every waiting call when a connection cannot be opened.
 */
export class Pool {
  readonly agents: Record<"http:" | "https:", http.Agent>;
  /** Why the last call found no node. */
  outage?: string;
  readonly #clock: QueueClock;
  readonly #size: number;
  #active = 0;
  #first?: Waiter;
  #last?: Waiter;
  /** Since when the pool has been unable to open its only connection. */
  #starvedSince?: number;

  constructor(size: number, timeoutMs: number, tls?: https.AgentOptions) {
    const options = { keepAlive: true, timeout: idleMs };
    this.agents = { "http:": new http.Agent(options), "https:": new https.Agent({ ...options, ...tls }) };
    this.#clock = new QueueClock(timeoutMs);
    this.#size = size;
  }

  get halfFull(): boolean {
    return 2 * this.#active >= this.#size;
  }

  /**
   * Waits for a turn, and returns false if none came within `withinMs`, or within that many `timeouts`
   * by the pool's clock. Otherwise, call `leave` afterwards.
   */
  async enter({ urgent = false, withinMs = 0, timeouts = Infinity }): Promise<boolean> {
    if (!this.#first && this.#active < this.#size) {
      this.#active++;
      return true;
    }
    let timer: NodeJS.Timeout | undefined;
    const started = await new Promise<boolean>((start) => {
      const waiter = this.#enqueue({ start, deadline: this.#clock.deadline(timeouts) }, urgent);
      const giveUp = () => {
        waiter.start = undefined;
        start(false);
      };
      timer = withinMs > 0 ? setTimeout(giveUp, Math.min(withinMs, 2 ** 31 - 1)) : undefined;
    });
    clearTimeout(timer);
    return started;
  }

  /** Starts up to two calls, so that the pool grows again after a shortage. */
  leave(): void {
    const most = Math.min(this.#size, --this.#active + 2);
    for (; this.#first && this.#active < most; this.#first = this.#first.next) {
      if (this.#clock.passed(this.#first.deadline)) {
        this.#first.start?.(false);
      } else if (this.#first.start) {
        this.#active++;
        this.#first.start(true);
      }
    }
  }

  /**
   * Waits until a call that could not open a connection should try again, preferably on the connection
   * of another call. It returns false if the pool has had no connection for `patienceMs`.
   */
  async awaitResources(patienceMs: number): Promise<boolean> {
    if (this.#active > 1) {
      this.#active--;
      return new Promise((start) => this.#enqueue({ start, deadline: Infinity }, true));
    }
    if (releaseDescriptor()) {
      return true;
    }
    this.#starvedSince ??= performance.now();
    return performance.now() - this.#starvedSince < patienceMs && sleep(shortageRetryMs, true);
  }

  /** Records that an attempt had the resources that it needed. */
  endShortage(): void {
    this.#starvedSince = undefined;
  }

  /** Records that a call has got a response, or why it has not. */
  noteOutcome(outage?: string): void {
    this.outage = outage;
    this.#clock.advance();
  }

  closeIdle(): void {
    for (const agent of Object.values(this.agents)) {
      for (const socket of Object.values(agent.freeSockets).flat()) {
        socket?.destroy();
      }
    }
  }

  #enqueue(waiter: Waiter, urgent: boolean): Waiter {
    if (!this.#first || !this.#last) {
      this.#first = this.#last = waiter;
    } else if (urgent) {
      waiter.next = this.#first;
      this.#first = waiter;
    } else {
      this.#last.next = waiter;
      this.#last = waiter;
    }
    return waiter;
  }
}
