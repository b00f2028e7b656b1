/** The errors of the client. A wrong argument is a `TypeError` or a `RangeError` instead. */

import type { Blocker } from "./answers.js";

/** The body of a refusal, in camel case. */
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

/** The service said no. `code` is an error code of the HTTP API. */
export class RefusedError extends HoldfastError {
  readonly code: string;
  readonly problem: Problem;

  constructor(message: string, problem: Problem) {
    super(message);
    this.code = problem.code;
    this.problem = problem;
  }
}

/** Somebody else has the lock. There is no `holder` during a delay, or if only earlier waiters block it. */
export class LockBusyError extends RefusedError {
  readonly holder = (this.problem.holder ?? undefined) as Blocker | undefined;
}

/** The lock was still busy at the end of `waitMs`. */
export class WaitTimeoutError extends LockBusyError {}

/** The wait would never end. `cycle` has the locks involved, the requested one first. */
export class DeadlockError extends RefusedError {
  readonly cycle = this.problem.cycle as readonly string[];
}

/** `owner` has completed the run of this period. */
export class AlreadyDoneError extends RefusedError {
  readonly owner = this.problem.owner as string;
  readonly nextInMs = this.problem.nextInMs as number;
}

/** A right is missing, or a key or certificate was refused. The code of a failed handshake is `tls_failed`. */
export class AccessDeniedError extends RefusedError {}

/** The name is outside of the prefixes that this cluster owns. Another cluster grants it. */
export class WrongClusterError extends RefusedError {}

/** No node gave a usable answer in time. The message has the last failure of each. */
export class UnreachableError extends HoldfastError {}

const LOSSES = {
  deadline: "no renewal was confirmed before the deadline",
  expired: "its lease has expired",
  released: "it was released",
  forced: "an operator ended it",
  not_holder: "the service does not know it",
  max_hold: "its maximum hold is over",
  session: "its session is over",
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
