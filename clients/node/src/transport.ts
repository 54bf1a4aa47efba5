// Queues a call, and sends it to the first node that responds.

import http from "node:http";
import { ExhaustedError, UnavailableError } from "./errors.js";
import { Node, type Response, type Settings } from "./node.js";
import { Pool } from "./pool.js";
import { type ConnectError, isShortage, reserveDescriptors } from "./resources.js";
import { encode } from "./wire.js";

const maxCalls = 64;
/** Calls with a wait have their own pool, or they would keep out the calls that free their slots. */
const maxWaitingCalls = 256;
/** A call may wait in the queue for as long as a busy node may take to respond. */
const maxQueueTimeouts = 3;
/** The time that a call has spent is deducted from its wait in these steps, so most calls are encoded once. */
const waitStepMs = 100;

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
    this.#pool = new Pool(maxCalls, timeoutMs, tls);
    this.#waitingPool = new Pool(maxWaitingCalls, timeoutMs, tls);
    reserveDescriptors();
  }

  /** Returns the first response with a status below 500, or throws an UnavailableError. */
  async post(route: string, call: object, waitMs: number): Promise<Response> {
    const start = performance.now();
    const body = encode(call);
    const send = (node: Node, pool: Pool) => {
      const spentMs = Math.floor((performance.now() - start) / waitStepMs) * waitStepMs;
      const leftMs = pool === this.#waitingPool ? Math.max(0, waitMs - spentMs) : 0;
      const request = { path: `/v1/${route}`, body: leftMs < waitMs ? encode(call, leftMs) : body, waitMs: leftMs };
      return node.post(request, pool);
    };
    reserveDescriptors();
    let pool = this.#waitingPool;
    if (waitMs === 0 || !(await pool.enter({ withinMs: waitMs }))) {
      pool = this.#pool;
      await this.#enter(route);
    }
    try {
      return await this.#tryNodes(pool, send);
    } finally {
      pool.leave();
    }
  }

  close(): void {
    this.#pool.closeIdle();
    this.#waitingPool.closeIdle();
    for (const node of this.#nodes) {
      node.stopProbing();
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
      `this client gets more calls than its ${maxCalls} connections complete, and the call has waited ` +
        `for ${maxQueueTimeouts} times the timeout; create more clients, or raise timeoutMs`,
    );
  }

  async #tryNodes(pool: Pool, send: (node: Node, pool: Pool) => Promise<Response>): Promise<Response> {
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
