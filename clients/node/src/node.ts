// One node: its address, an exchange with it, and what is known about its health.

import dns from "node:dns";
import http from "node:http";
import https from "node:https";
import { getDefaultAutoSelectFamilyAttemptTimeout, type LookupFunction } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { ConnectionOptions } from "node:tls";
import type { Pool } from "./pool.js";
import { type ConnectError, isShortage } from "./resources.js";
import { TimedOut, Timeout } from "./timeout.js";

/** How long a node that has failed is tried only after the others. */
const avoidMs = 5000;
/** How long probing continues after the last call that needed the node. */
const probeMs = 60_000;
/** How long a node that has rejected a batch gets single calls. It may be upgraded meanwhile. */
const unbatchedMs = 60_000;
const linesType = "application/x-ndjson";
/** A node rejects this call at once, and counts nothing. */
const probeRequest: Request = { path: "/v1/limit", body: "{}", waitMs: 0 };

export interface Settings {
  headers: http.OutgoingHttpHeaders;
  timeoutMs: number;
  tls?: Pick<ConnectionOptions, "ca" | "cert" | "key" | "servername">;
}

export interface Request {
  path: string;
  body: string;
  waitMs: number;
  /** Makes the request a batch. */
  reader?: LineReader;
}

/** Receives the response to a batch. Its methods throw if the node has failed. */
export interface LineReader {
  readLine(line: string): void;
  checkComplete(): void;
}

export interface Response {
  status: number;
  body: string;
  /** The body went to the request's reader. */
  streamed: boolean;
}

export class Node {
  readonly address: string;
  responses = 0;
  readonly #options: https.RequestOptions & { protocol: keyof Pool["agents"] };
  readonly #timeoutMs: number;
  readonly #tls: Settings["tls"];
  /** 0 while the node works. */
  #avoidUntil = 0;
  /** The last attempt took the whole timeout, and no other call got a response meanwhile. */
  #silent = false;
  #probing = false;
  #probeUntil = 0;
  #unbatchedUntil = 0;
  /** The connections that wait for the pending DNS lookup. */
  #resolving: Parameters<LookupFunction>[2][] = [];

  constructor(address: string, { headers, timeoutMs, tls }: Settings) {
    this.address = address;
    const connecting = { lookup: this.#lookup, ...eachAddress(timeoutMs) };
    this.#options = { ...target(address.trim(), tls), method: "POST", headers, ...connecting };
    this.#timeoutMs = timeoutMs;
    this.#tls = tls;
  }

  get avoided(): boolean {
    return this.#avoidUntil > 0 && this.#avoidUntil > performance.now();
  }

  get takesBatches(): boolean {
    return this.#unbatchedUntil === 0 || this.#unbatchedUntil < performance.now();
  }

  get resolving(): boolean {
    return this.#resolving.length > 0;
  }

  /** Throws if the node fails. A 5xx to a batch is no failure, because a proxy may send it for an unknown route. */
  async post(request: Request, pool: Pool): Promise<Response> {
    const start = performance.now();
    if (this.#avoidUntil > 0) {
      this.#avoidUntil = start + avoidMs; // only this call finds out whether it is back
    }
    try {
      const response = await this.#exchange(request, pool);
      if (response.streamed) {
        request.reader?.checkComplete();
      } else if (request.reader) {
        this.#unbatchedUntil = performance.now() + unbatchedMs; // a proxy that lacks the route
      } else if (response.status >= 500) {
        this.#unbatchedUntil = 0; // a rejected batch may have been part of this outage
        throw new Error(`${response.status} ${response.body.slice(0, 300).trim()}`);
      }
      this.#avoidUntil = 0;
      return response;
    } catch (error) {
      if (!isShortage(error as ConnectError)) {
        this.#avoidUntil = performance.now() + avoidMs;
        this.#silent = this.#wasSilent(error, start);
      }
      throw error;
    }
  }

  /** Reports whether calls should skip the node, and if so keeps its probe running. */
  skip(): boolean {
    if (this.#probing) {
      this.#probeUntil = performance.now() + probeMs;
    }
    return this.#probing && this.#silent;
  }

  /**
   * Makes calls skip a silent node, for as long as one probe after another gets no response. A probe
   * is always pending, so calls resume as soon as the node does.
   */
  async probeIfSilent(): Promise<void> {
    if (this.#probing || !this.#silent) {
      return;
    }
    this.#probing = true;
    this.#probeUntil = performance.now() + probeMs;
    while (this.#silent && performance.now() < this.#probeUntil) {
      const start = performance.now();
      await this.#exchange(probeRequest).catch((error) => {
        this.#silent = this.#wasSilent(error, start);
      });
      await sleep(0, undefined, { ref: false }); // a pending connection would keep the process alive
    }
    this.#probing = false;
  }

  stopProbing(): void {
    this.#probeUntil = 0;
  }

  /** A quick failure costs a call nothing, so it is no reason to skip the node. */
  #wasSilent(error: unknown, start: number): boolean {
    const slowLookup = (error as ConnectError).syscall === "getaddrinfo" && performance.now() - start > this.#timeoutMs;
    return error instanceof TimedOut ? error.silent : slowLookup;
  }

  /** Without a pool, it uses a new connection that does not keep the process alive. */
  #exchange(call: Request, pool?: Pool, repeated = false): Promise<Response> {
    return new Promise((resolve, reject) => {
      const start = performance.now();
      const { protocol } = this.#options;
      const connection = pool ? { agent: pool.agents[protocol] } : { agent: false, ...this.#tls };
      const options = { ...this.#options, ...connection, path: call.path };
      if (call.reader) {
        options.headers = { ...options.headers, "content-type": linesType };
      }
      let responded = false;
      const request = (protocol === "https:" ? https : http).request(options, (response) => {
        this.#read(response, call.reader).then(resolve, reject);
        responded = true;
      });
      const timeout = new Timeout(this, this.#timeoutMs, (error) => request.destroy(error));
      if (!pool) {
        request.on("socket", (socket) => socket.unref());
      }
      request.on("socket", (socket) => {
        if (socket.connecting) {
          socket.on("connectionAttempt", () => timeout.reset());
        }
      });
      request.on("finish", () => timeout.sent(call.waitMs));
      request.on("close", () => timeout.stop());
      request.on("error", (error: ConnectError) => {
        const closed = !responded && (error.code === "ECONNRESET" || error.code === "EPIPE");
        // While the event loop is blocked, a node closes a new connection that stays unused, and
        // Node.js abandons the connection to one of a name's addresses.
        const late = closed ? performance.now() - start > this.#timeoutMs : error.errors?.some(isTimeout);
        if (closed && request.reusedSocket) {
          resolve(this.#exchange(call, pool, repeated)); // the node had closed the idle connection
        } else if (late && !repeated) {
          resolve(this.#exchange(call, pool, true));
        } else {
          reject(error);
        }
      });
      request.end(call.body);
    });
  }

  #read(response: http.IncomingMessage, reader?: LineReader): Promise<Response> {
    const status = response.statusCode ?? 0;
    const streamed = !!reader && status === 200 && !!response.headers["content-type"]?.startsWith(linesType);
    let body = "";
    response.setEncoding("utf8").on("data", (text: string) => {
      body += text;
      if (!streamed || !text.includes("\n")) {
        return;
      }
      const lines = body.split("\n");
      body = lines.pop() ?? "";
      this.#noteResponse();
      try {
        for (const line of lines) {
          reader.readLine(line);
        }
      } catch (error) {
        response.destroy(error as Error);
      }
    });
    return new Promise((resolve, reject) => {
      response.on("error", reject);
      response.on("end", () => {
        this.#noteResponse();
        resolve({ status, body, streamed });
      });
    });
  }

  #noteResponse(): void {
    this.responses++;
    this.#silent = false;
  }

  /** Shares one lookup among new connections, because slow lookups would queue for the thread pool. */
  readonly #lookup: LookupFunction = (host, options, callback) => {
    if (this.#resolving.push(callback) === 1) {
      dns.lookup(host, options, (...result) => {
        for (const waiting of this.#resolving.splice(0)) {
          waiting(...result);
        }
      });
    }
  };
}

const isTimeout = (error: ConnectError) => error.code === "ETIMEDOUT";

/** Makes Node.js go on to a name's next address before the timeout ends the call. */
function eachAddress(timeoutMs: number) {
  const attemptMs = Math.min(getDefaultAutoSelectFamilyAttemptTimeout(), Math.ceil(timeoutMs / 2));
  return { autoSelectFamily: true, autoSelectFamilyAttemptTimeout: attemptMs };
}

function target(address: string, tls: Settings["tls"]) {
  if (address.startsWith("unix:")) {
    return { protocol: "http:", socketPath: address.slice("unix:".length) } as const;
  }
  const [, protocol = tls ? "https:" : "http:", ipv6, host = ipv6, port] =
    /^(?:(https?:)\/\/)?(?:\[([\da-f:.]+)\]|([\w.-]+)):(\d+)\/?$/i.exec(address) ?? [];
  if (!host || Number(port) > 65535) {
    throw new TypeError(`"${address}" is not a node's address; write host:port, https://host:port or unix:/path`);
  }
  return { protocol: protocol.toLowerCase() === "https:" ? "https:" : "http:", host, port } as const;
}
