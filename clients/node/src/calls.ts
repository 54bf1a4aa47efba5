/** A key, or the parts of a key in the order of the limit's `per`. */
export type Key = string | readonly string[];

/** Selects the count of a key. */
export interface CountOptions {
  /** The key's plan, for a limit in the nodes' configuration. */
  plan?: string;
  /** An amount such as "5/min", or several, for a name that is not in the nodes' configuration. */
  limit?: string | readonly string[];
  window?: "fixed" | "sliding";
  /** Counts refused calls too. It needs a `limit` with one fixed window. */
  countRefused?: boolean;
}

export interface LimitOptions extends CountOptions {
  /** An integer, 1 by default. A cost of 0 reads the count without spending. */
  cost?: number;
  /** Takes a hold on the cost, to be settled with the true cost. */
  estimate?: boolean;
  /** The time after which a hold expires unless it is renewed. */
  ttlMs?: number;
  /** How long the node may wait for capacity before it refuses. */
  waitMs?: number;
}

export interface BudgetOptions {
  class?: string;
  tenant?: string;
  cost?: number;
  waitMs?: number;
}

export type Call = ({ name: string; key: Key } & LimitOptions) | ({ budget: string } & BudgetOptions);

export interface Usage {
  /** -1 for an unlimited key, as is `remaining`. */
  limit: number;
  used: number;
  remaining: number;
  resetMs: number;
}

/** The result of a call. Its own usage is that of the amount that is closest to its limit. */
export interface Decision extends Usage {
  allowed: boolean;
  /** Infinity if waiting cannot help, as for a cost above the limit. */
  retryAfterMs: number;
  amounts: (Usage & { amount: string })[];
  /** Why the call was refused. */
  cause?: string;
  /** The ID of the hold, if the call took one. */
  hold?: string;
  /** No node responded and the client failed open. The numbers are then 0. */
  unavailable: boolean;
}

/** The result of several calls, of which all or none were charged. */
export interface Decisions {
  allowed: boolean;
  retryAfterMs: number;
  results: Decision[];
}

/** How the work under a hold ended. With neither field, slots are freed and the charge stays. */
export interface Outcome {
  /** The true cost, which replaces the estimate. */
  cost?: number;
  /** An HTTP status, for a limit with `count_status`. */
  status?: number;
}

/** An open hold. The work sets `cost` or `status`, with which the hold is then settled. */
export interface Hold extends Outcome {
  readonly decision: Decision;
  /** Aborted if the hold expires during the work, so that another caller may have its slot. */
  readonly signal: AbortSignal;
}
