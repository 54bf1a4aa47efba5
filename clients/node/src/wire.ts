// Converts between the client's types and the JSON of the limit API.

import type { Decision, Usage } from "./calls.js";
import { CallError } from "./errors.js";

const maxBodyBytes = 64 << 10;

interface WireUsage {
  limit?: number;
  used?: number;
  remaining?: number;
  reset_ms?: number;
}

export interface Answer extends WireUsage {
  allowed?: boolean;
  retry_after_ms?: number;
  amounts?: (WireUsage & { amount: string })[];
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
  const shorten = (one: { waitMs?: number }) => (waitMs !== undefined && one.waitMs ? { ...one, waitMs } : one);
  const fields = (one: object) => Object.fromEntries(Object.entries(shorten(one)).map(field));
  const body = JSON.stringify(Array.isArray(call) ? call.map(fields) : fields(call));
  // A node closes the connection during an oversized call. That would look like an outage, and
  // anyone who can choose a key could make the client fail open.
  if (Buffer.byteLength(body) > maxBodyBytes) {
    throw new CallError(`the call is larger than ${maxBodyBytes} bytes; shorten its key`);
  }
  return body;
}

function field([name, value]: [string, unknown]): [string, unknown] {
  if (typeof value === "number" && !Number.isFinite(value)) {
    throw new CallError(`${name} is ${value}; pass a finite number`); // JSON would turn it into null
  }
  switch (name) {
    case "ttl":
    case "wait":
      throw new CallError(`unknown option ${name}; pass milliseconds as ${name}Ms`);
    case "ttlMs":
    case "waitMs":
      return [name.slice(0, -2), value === undefined ? undefined : `${Math.ceil(Number(value))}ms`];
    case "countRefused":
      return ["count_refused", value];
    default:
      return [name, value];
  }
}

/** Decodes a response with a status below 500. */
export function decode(status: number, body: string): Answer {
  const answer = parse(body);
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
  return {
    allowed: !answer || answer.allowed === true,
    ...usage(answer ?? {}),
    retryAfterMs: answer?.retry_after_ms === -1 ? Number.POSITIVE_INFINITY : (answer?.retry_after_ms ?? 0),
    amounts: answer?.amounts?.map((a) => ({ amount: a.amount, ...usage(a) })) ?? [],
    cause: answer?.cause,
    hold: answer?.hold,
    unavailable: !answer,
  };
}

function usage(u: WireUsage): Usage {
  return { limit: u.limit ?? 0, used: u.used ?? 0, remaining: u.remaining ?? 0, resetMs: u.reset_ms ?? 0 };
}
