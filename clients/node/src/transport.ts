// Queues a call, and sends it to the first node that responds.

import http from "node:http";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { Batch } from "./batch.js";
import { ExhaustedError, UnavailableError } from "./errors.js";
import { Lanes } from "./lanes.js";
import { Node, type Settings } from "./node.js";
import { Pool } from "./pool.js";
import { type ConnectError, isShortage, reserveDescriptors } from "./resources.js";
import { type Answer, decode, encode } from "./wire.js";

const maxRequests = 64;
/**
 * While half of the connections are busy, a batch collects calls for this long. The other half then lasts for
 * the 500 ms that calls may wait for tokens from peers, so those keep out no other call.
 */
const collectMs = 16;
/**
 * Calls with a wait have their own pool, or they would keep out the calls that free their slots. It is as large
 * as a node's wait queue.
 */
const maxWaitingCalls = 4096;
const maxWaitingInLane = 256;
/** The bounds of the backoff of a call with a wait, while no node is available. */
const minRetryMs = 100;
const maxRetryMs = 1000;
/** A call may wait in the queue for as long as a busy node may take to respond. */
const maxQueueTimeouts = 3;
/** The time that a call has spent is deducted from its wait in these steps, so most calls are encoded once. */
const waitStepMs = 100;

type Send<T> = (node: Node, pool: Pool) => Promise<T>;

export interface TransportOptions {
  /** Addresses in order of preference: "host:port", "https://host:port" or "unix:/path". */
  nodes: string | readonly string[];
  /** The token in the nodes' `limit_api.token_file`. */
  token?: string;
  /** How long a node may be silent, beyond the call's `waitMs`. The default is 1000. */
  timeoutMs?: number;
  /** Makes TLS the default for `nodes`. */
  tls?: Settings["tls"];
}

export class Transport {
  readonly #nodes: Node[];
  readonly #timeoutMs: number;
  readonly #pool: Pool;
  readonly #waitingPool: Pool;
  readonly #lanes = new Lanes(maxWaitingInLane);
  #batch?: Batch;

  constructor({ nodes, token, timeoutMs = 1000, tls, ...unknown }: TransportOptions) {
    if (Object.keys(unknown).length > 0) {
      throw new TypeError(`unknown option ${Object.keys(unknown)}; use nodes, fail, token, timeoutMs, tls or onError`);
    }
    const addresses = typeof nodes === "string" ? nodes.split(",") : nodes;
    if (!addresses?.length) {
      throw new TypeError('nodes is empty; pass addresses such as ["127.0.0.1:7900"]');
    }
    if (!Number.isFinite(timeoutMs) || timeoutMs <= 0 || timeoutMs > 3_600_000) {
      throw new TypeError("timeoutMs must be a positive number of at most an hour");
    }
    const headers: http.OutgoingHttpHeaders = { "content-type": "application/json" };
    if (token) {
      headers.authorization = `Bearer ${token.trim()}`;
      http.validateHeaderValue("authorization", headers.authorization);
    }
    this.#nodes = addresses.map((address) => new Node(address, { headers, timeoutMs, tls }));
    this.#timeoutMs = timeoutMs;
    this.#pool = new Pool(maxRequests, timeoutMs, tls);
    this.#waitingPool = new Pool(maxWaitingCalls, timeoutMs, tls);
    reserveDescriptors();
  }

  /** Returns the first answer with a status below 500, or throws an UnavailableError. */
  post(route: string, call: object, waitMs: number): Promise<Answer> {
    const body = encode(call);
    reserveDescriptors();
    if (waitMs > 0) {
      return this.#postWaiting(call, body, waitMs);
    }
    const preferred = this.#nodes.find((node) => !node.avoided) ?? this.#nodes[0];
    return route === "limit" && preferred?.takesBatches ? this.#postInBatch(body) : this.#postAlone(route, body);
  }

  close(): void {
    this.#pool.closeIdle();
    this.#waitingPool.closeIdle();
    for (const node of this.#nodes) {
      node.stopProbing();
    }
  }

  async #postAlone(route: string, body: string): Promise<Answer> {
    const request = { path: `/v1/${route}`, body, waitMs: 0 };
    return decode(await this.#sendInTurn(route, (node, pool) => node.post(request, pool)));
  }

  #postInBatch(body: string): Promise<Answer> {
    const answer = this.#batch?.add(body);
    if (answer) {
      return answer;
    }
    this.#batch = new Batch();
    void this.#sendBatch(this.#batch);
    return this.#postInBatch(body); // any call fits into an empty batch
  }

  /** The batch takes the calls of this turn of the event loop, and those made while it is queued. */
  async #sendBatch(batch: Batch): Promise<void> {
    try {
      await (this.#pool.halfFull ? sleep(collectMs) : nextTurn());
      await this.#sendInTurn("limit", (node, pool) => batch.send(node, pool));
      for (const call of batch.remaining()) {
        call.resolve(this.#postAlone("limit", call.body));
      }
    } catch (error) {
      for (const call of batch.remaining()) {
        call.reject(error);
      }
    }
  }

  /** A call whose wait passes in a queue gets one attempt without a wait. */
  async #postWaiting(call: object, body: string, waitMs: number): Promise<Answer> {
    const start = performance.now();
    const send = (node: Node, pool: Pool) => {
      const spentMs = Math.floor((performance.now() - start) / waitStepMs) * waitStepMs;
      const leftMs = Math.max(0, waitMs - spentMs);
      return node.post({ path: "/v1/limit", body: spentMs > 0 ? encode(call, leftMs) : body, waitMs: leftMs }, pool);
    };
    const response = await this.#lanes.run(call, waitMs, () => this.#sendUntil(start + waitMs, send));
    return response ? decode(response) : this.#postInBatch(encode(call, 0));
  }

  /** Retries during an outage. Otherwise a node's restart would make all waiting calls fail open at once. */
  async #sendUntil<T>(deadline: number, send: Send<T>): Promise<T | undefined> {
    const pool = this.#waitingPool;
    if (!(await pool.enter({ withinMs: Math.max(1, deadline - performance.now()) }))) {
      return undefined;
    }
    try {
      for (let backoffMs = minRetryMs; ; backoffMs = Math.min(2 * backoffMs, maxRetryMs)) {
        try {
          return await this.#tryNodes(pool, send);
        } catch (error) {
          const leftMs = deadline - performance.now();
          if (error instanceof ExhaustedError || leftMs <= 0) {
            throw error;
          }
          await sleep(Math.min(leftMs, (backoffMs * (1 + Math.random())) / 2));
        }
      }
    } finally {
      pool.leave();
    }
  }

  async #sendInTurn<T>(route: string, send: Send<T>): Promise<T> {
    await this.#enter(route);
    try {
      return await this.#tryNodes(this.#pool, send);
    } finally {
      this.#pool.leave();
    }
  }

  async #enter(route: string): Promise<void> {
    const urgent = route === "renew" || route === "settle"; // a hold expires meanwhile
    if (await this.#pool.enter(urgent ? { urgent } : { timeouts: maxQueueTimeouts })) {
      return;
    }
    if (this.#pool.outage) {
      throw new UnavailableError(this.#pool.outage);
    }
    throw new ExhaustedError(
      `this client gets more calls than its ${maxRequests} connections complete, and the call has waited ` +
        `for ${maxQueueTimeouts} times the timeout; create more clients, or raise timeoutMs`,
    );
  }

  async #tryNodes<T>(pool: Pool, send: Send<T>): Promise<T> {
    const failures = [];
    for (const node of this.#nodes.toSorted((a, b) => Number(a.avoided) - Number(b.avoided))) {
      let failure: string | undefined;
      while (failure === undefined && !node.skip()) {
        try {
          const response = await send(node, pool);
          pool.endShortage();
          pool.noteOutcome();
          return response;
        } catch (thrown) {
          const error = thrown as ConnectError;
          const cause = error.message || String(error.code);
          if (!isShortage(error)) {
            pool.endShortage();
            failure = cause;
          } else if (!(await pool.awaitResources(this.#timeoutMs))) {
            throw new ExhaustedError(`this process cannot open a connection (${cause}); raise its limits (ulimit -n)`);
          }
        }
      }
      failures.push(`${node.address}: ${failure ?? "timed out, and has not responded since"}`);
    }
    for (const node of this.#nodes) {
      void node.probeIfSilent();
    }
    const outage = `no Subak node is available: ${failures.join("; ")}`;
    pool.noteOutcome(outage);
    throw new UnavailableError(outage);
  }
}
