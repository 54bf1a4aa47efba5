// Sends a call to the first node that responds.

import http from "node:http";
import https from "node:https";
import type { ConnectionOptions } from "node:tls";
import { UnavailableError } from "./errors.js";

/** How long a node that has failed is tried only after the others. */
const avoidMs = 5000;
/** How long an unused connection stays open. Firewalls drop old ones without notice. */
const idleMs = 30_000;

export interface TransportOptions {
  /** Addresses in order of preference: "host:port", "https://host:port" or "unix:/path". */
  nodes: string | readonly string[];
  /** The token in the nodes' `limit_api.token_file`. */
  token?: string;
  /** How long each node has to respond, beyond the call's `waitMs`. The default is 1000. */
  timeoutMs?: number;
  /** Makes TLS the default for `nodes`. */
  tls?: Pick<ConnectionOptions, "ca" | "cert" | "key" | "servername">;
}

interface Node {
  readonly address: string;
  readonly target: http.RequestOptions & { agent: http.Agent };
  /** 0 while the node works. */
  avoidUntil: number;
}

interface Response {
  status: number;
  body: string;
}

export class Transport {
  readonly #nodes: Node[];
  readonly #timeoutMs: number;
  readonly #headers: http.OutgoingHttpHeaders = { "content-type": "application/json" };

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
    if (token) {
      this.#headers.authorization = `Bearer ${token.trim()}`;
      http.validateHeaderValue("authorization", this.#headers.authorization);
    }
    this.#nodes = addresses.map((address) => ({ address, target: target(address.trim(), tls), avoidUntil: 0 }));
    this.#timeoutMs = timeoutMs;
  }

  /** Returns the first response with a status below 500, or throws an UnavailableError. */
  async post(path: string, body: string, waitMs: number): Promise<Response> {
    const now = performance.now();
    const failures = [];
    for (const node of this.#nodes.toSorted((a, b) => Number(a.avoidUntil > now) - Number(b.avoidUntil > now))) {
      if (node.avoidUntil > 0) {
        node.avoidUntil = performance.now() + avoidMs; // only this call finds out whether it is back
      }
      try {
        const options = { ...node.target, method: "POST", path, headers: this.#headers };
        const response = await exchange(options, body, performance.now() + this.#timeoutMs + waitMs);
        if (response.status < 500) {
          node.avoidUntil = 0;
          return response;
        }
        failures.push(`${node.address}: ${response.status} ${response.body.slice(0, 300).trim()}`);
      } catch (error) {
        const { message, code } = error as NodeJS.ErrnoException;
        failures.push(`${node.address}: ${message || code}`);
      }
      node.avoidUntil = performance.now() + avoidMs;
    }
    throw new UnavailableError(`no Subak node is available: ${failures.join("; ")}`);
  }

  close(): void {
    for (const node of this.#nodes) {
      for (const socket of Object.values(node.target.agent.freeSockets).flat()) {
        socket?.destroy();
      }
    }
  }
}

function target(address: string, tls: TransportOptions["tls"]): Node["target"] {
  const pool = { keepAlive: true, timeout: idleMs };
  if (address.startsWith("unix:")) {
    return { socketPath: address.slice("unix:".length), agent: new http.Agent(pool) };
  }
  const [, protocol = tls ? "https:" : "http:", ipv6, host = ipv6, port] =
    /^(?:(https?:)\/\/)?(?:\[([\da-f:.]+)\]|([\w.-]+)):(\d+)\/?$/i.exec(address) ?? [];
  if (!host || Number(port) > 65535) {
    throw new TypeError(`"${address}" is not a node's address; write host:port, https://host:port or unix:/path`);
  }
  const secure = protocol.toLowerCase() === "https:";
  const agent = secure ? new https.Agent({ ...pool, ...tls }) : new http.Agent(pool);
  return { protocol: protocol.toLowerCase(), host, port, agent };
}

function exchange(options: http.RequestOptions, body: string, deadline: number): Promise<Response> {
  return new Promise((resolve, reject) => {
    const request = http.request(options, (response) => {
      const chunks: Buffer[] = [];
      response.on("data", (chunk) => chunks.push(chunk));
      response.on("end", () => resolve({ status: response.statusCode ?? 0, body: Buffer.concat(chunks).toString() }));
      response.on("error", reject);
      responded = true;
    });
    let responded = false;
    // If the event loop was blocked, the response may have arrived unread. setImmediate reads it first.
    const expire = () => setImmediate(() => request.destroy(new Error("timed out")));
    const timer = setTimeout(expire, Math.min(Math.max(1, deadline - performance.now()), 2 ** 31 - 1));
    request.on("close", () => clearTimeout(timer));
    request.on("error", (error: NodeJS.ErrnoException) => {
      if (request.reusedSocket && !responded && (error.code === "ECONNRESET" || error.code === "EPIPE")) {
        resolve(exchange(options, body, deadline)); // the node had closed the idle connection
      } else {
        reject(error);
      }
    });
    request.end(body);
  });
}
