// Calls to /v1/limit that share a request.

import type { LineReader, Node } from "./node.js";
import type { Pool } from "./pool.js";
import { type Answer, accept, decode, maxBodyBytes } from "./wire.js";

/** The most that a node accepts. */
const maxCalls = 256;

interface Pending {
  body: string;
  resolve: (answer: Answer | Promise<Answer>) => void;
  reject: (error: unknown) => void;
}

/** Each call ends when its own answer arrives. After a failure, only the others are sent again. */
export class Batch implements LineReader {
  /** By their index in the latest request. A call is removed when it ends. */
  #calls: (Pending | undefined)[] = [];
  #bytes = 0;
  #sent = false;
  #failure?: string;

  /** Returns undefined if the batch is full or has been sent. */
  add(body: string): Promise<Answer> | undefined {
    const bytes = this.#bytes + Buffer.byteLength(body);
    if (this.#sent || this.#calls.length === maxCalls || bytes > maxBodyBytes) {
      return undefined;
    }
    this.#bytes = bytes + "\n".length;
    return new Promise((resolve, reject) => this.#calls.push({ body, resolve, reject }));
  }

  /** Throws if the node fails. If the node takes no batches, the calls remain. */
  async send(node: Node, pool: Pool): Promise<void> {
    const calls = this.remaining();
    const body = calls.map((call) => call.body).join("\n");
    this.#calls = calls;
    this.#failure = undefined;
    if (calls.length === 1) {
      const response = await node.post({ path: "/v1/limit", body, waitMs: 0 }, pool);
      this.#end(0, () => decode(response));
    } else if (calls.length > 1 && node.takesBatches) {
      await node.post({ path: "/v1/batch", body, waitMs: 0, reader: this }, pool);
    }
  }

  /** Returns the calls that have no answer. No call can be added afterwards. */
  remaining(): Pending[] {
    this.#sent = true;
    return this.#calls.filter((call) => call !== undefined);
  }

  readLine(line: string): void {
    for (const { index, status, body } of JSON.parse(line) as { index: number; status: number; body: Answer }[]) {
      if (status >= 500) {
        this.#failure = `${status} ${body.error}`;
      } else {
        this.#end(index, () => accept(status, body));
      }
    }
  }

  checkComplete(): void {
    if (this.remaining().length > 0) {
      throw new Error(this.#failure ?? "the response lacks an answer");
    }
  }

  #end(index: number, answer: () => Answer): void {
    const call = this.#calls[index];
    if (!call) {
      throw new Error("the response has an answer to no call");
    }
    try {
      call.resolve(answer());
    } catch (error) {
      call.reject(error);
    }
    this.#calls[index] = undefined;
  }
}
