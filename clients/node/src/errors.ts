import type { Decision } from "./calls.js";

export class SubakError extends Error {
  override name = this.constructor.name;
}

/** The call or the client's settings are wrong. It is thrown even if the client fails open. */
export class CallError extends SubakError {
  constructor(
    message: string,
    // Not named `status`, which Express would send to the application's own client.
    readonly httpStatus?: number,
  ) {
    super(message);
  }
}

/** No node could decide the call. */
export class UnavailableError extends SubakError {
  /** Express and Fastify respond with this status if the error is not handled. */
  readonly statusCode = 503;
}

/** The client is overloaded, or cannot open a connection. That is no outage, so the client never fails open. */
export class ExhaustedError extends UnavailableError {}

/** The limit refused a hold. */
export class RefusedError extends SubakError {
  readonly statusCode = 429;

  constructor(readonly decision: Decision) {
    super(`refused (${decision.cause}); retry in ${decision.retryAfterMs} ms`);
  }
}
