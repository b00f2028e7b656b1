/** The errors of the client. A wrong argument is a `TypeError` or a `RangeError` instead. */

import type { Blocker } from "./responses.js";

/** The body of an error response, with keys in camel case. */
export interface Problem {
  readonly code: string;
  readonly [field: string]: unknown;
}

export class HoldfastError extends Error {
  constructor(message: string, options?: { cause?: unknown }) {
    super(message, options);
    Object.defineProperty(this, "name", { value: new.target.name, configurable: true, writable: true });
  }
}

/** The cluster rejected the request. `code` is an error code of the HTTP API. */
export class RefusedError extends HoldfastError {
  readonly code: string;
  readonly problem: Problem;

  constructor(message: string, problem: Problem) {
    super(message);
    this.code = problem.code;
    this.problem = problem;
  }
}

/** Another client has the lock. There is no `holder` during a delay, or if only earlier waiters block it. */
export class LockBusyError extends RefusedError {
  readonly holder = (this.problem.holder ?? undefined) as Blocker | undefined;
}

/** The lock was still busy at the end of `waitMs`. */
export class WaitTimeoutError extends LockBusyError {}

/** The wait would never end. `cycle` has the locks involved, the requested one first. */
export class DeadlockError extends RefusedError {
  readonly cycle = this.problem.cycle as readonly string[];
}

/** `owner` has completed the run of this period. `nextInMs` is 0 if that run outlasted the period. */
export class AlreadyDoneError extends RefusedError {
  readonly owner = this.problem.owner as string;
  readonly nextInMs = this.problem.nextInMs as number;
}

/** A permission is missing, or a key or certificate was rejected. A failed handshake has the code `tls_failed`. */
export class AccessDeniedError extends RefusedError {}

/** The lock name is outside the prefixes that this cluster owns. Use the cluster that owns it. */
export class WrongClusterError extends RefusedError {}

/** No endpoint returned a usable response in time. The message says why each endpoint failed. */
export class UnreachableError extends HoldfastError {}

const LOSSES = {
  deadline: "no renewal was confirmed before the deadline",
  expired: "its lease has expired",
  released: "it was released",
  forced: "an operator revoked it",
  not_holder: "the cluster has no record of this hold",
  max_hold: "it reached its maximum hold time",
  session: "its session has ended",
  closed: "its client was closed",
};

export type LossReason = keyof typeof LOSSES;

/** The lock is no longer held: stop the work. */
export class LockLostError extends HoldfastError {
  readonly reason: LossReason;

  constructor(label: string, reason: LossReason, detail = "") {
    super(`${label} is not held: ${LOSSES[reason]}${detail && ` (${detail})`}`);
    this.reason = reason;
  }
}

// A minifier renames classes, but not these keys. Errors take their `name` from their class.
const CLASSES = {
  HoldfastError,
  RefusedError,
  LockBusyError,
  WaitTimeoutError,
  DeadlockError,
  AlreadyDoneError,
  AccessDeniedError,
  WrongClusterError,
  UnreachableError,
  LockLostError,
};
for (const [value, type] of Object.entries(CLASSES)) Object.defineProperty(type, "name", { value });
