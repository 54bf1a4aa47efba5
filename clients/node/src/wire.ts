// Converts between the client's types and the JSON of the limit API.

import type { Decision } from "./calls.js";
import { CallError } from "./errors.js";

export const maxBodyBytes = 64 << 10;

interface WireUsage {
  limit?: number;
  used?: number;
  remaining?: number;
  reset_ms?: number;
}

interface WireAmount extends WireUsage {
  amount: string;
}

export interface Answer extends WireUsage {
  allowed?: boolean;
  retry_after_ms?: number;
  amounts?: WireAmount[];
  cause?: string;
  hold?: string;
  results?: Answer[];
  open?: boolean;
  error?: string;
}

/**
 * Encodes a call or a list of calls. Unknown options are sent too, so that the node rejects them.
 * `waitMs` replaces the wait of the calls that have one.
 */
export function encode(call: object, waitMs?: number): string {
  const body = JSON.stringify(Array.isArray(call) ? call.map((one) => fields(one, waitMs)) : fields(call, waitMs));
  // A node closes the connection during an oversized call. That would look like an outage, and
  // anyone who can choose a key could make the client fail open.
  if (Buffer.byteLength(body) > maxBodyBytes) {
    throw new CallError(`the call is larger than ${maxBodyBytes} bytes; shorten its key`);
  }
  return body;
}

function fields(call: object, waitMs?: number): object {
  const encoded: Record<string, unknown> = {};
  for (const name of Object.keys(call)) {
    const value: unknown = call[name as keyof object];
    if (typeof value === "number" && !Number.isFinite(value)) {
      throw new CallError(`${name} is ${value}; pass a finite number`); // JSON would turn it into null
    }
    switch (name) {
      case "ttl":
      case "wait":
        throw new CallError(`unknown option ${name}; pass milliseconds as ${name}Ms`);
      case "ttlMs":
        encoded.ttl = duration(value);
        break;
      case "waitMs":
        encoded.wait = duration(value && (waitMs ?? value));
        break;
      case "countRefused":
        encoded.count_refused = value;
        break;
      default:
        encoded[name] = value;
    }
  }
  return encoded;
}

const duration = (ms: unknown) => (ms === undefined ? undefined : `${Math.ceil(Number(ms))}ms`);

/** Decodes a response with a status below 500. */
export function decode({ status, body }: { status: number; body: string }): Answer {
  return accept(status, parse(body));
}

/** Returns the answer, unless it is an error. */
export function accept(status: number, answer: Answer | null): Answer {
  if (status === 200 && answer && typeof (answer.allowed ?? answer.open) === "boolean") {
    return answer;
  }
  throw new CallError(answer?.error ?? `unexpected response (${status}); use the address in limit_api.listen`, status);
}

function parse(body: string): Answer | null {
  try {
    return JSON.parse(body);
  } catch {
    return null;
  }
}

/** Without an answer, it returns the decision of a client that fails open. */
export function decision(answer: Answer | undefined): Decision {
  const { limit = 0, used = 0, remaining = 0, reset_ms: resetMs = 0 } = answer ?? {};
  return {
    allowed: !answer || answer.allowed === true,
    limit,
    used,
    remaining,
    resetMs,
    retryAfterMs: answer?.retry_after_ms === -1 ? Number.POSITIVE_INFINITY : (answer?.retry_after_ms ?? 0),
    amounts: answer?.amounts?.map(usage) ?? [],
    cause: answer?.cause,
    hold: answer?.hold,
    unavailable: !answer,
  };
}

function usage({ amount, limit = 0, used = 0, remaining = 0, reset_ms: resetMs = 0 }: WireAmount) {
  return { amount, limit, used, remaining, resetMs };
}
