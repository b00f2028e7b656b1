/// <reference lib="esnext.disposable" preserve="true" />

/** The handles for held locks, leaderships and sessions. */

import type { LockLostError } from "./errors.js";
import type { Json } from "./responses.js";

/** A lease that renews itself until it is released or lost. */
export interface Renewing extends AsyncDisposable {
  readonly owner: string;
  /**
   * Aborts with a `LockLostError` when the lease is lost, but not when it is released. `aborted` and `throwIfAborted()`
   * read the clock, so they are accurate even if the event loop was blocked.
   */
  readonly signal: AbortSignal;
  readonly isHeld: boolean;
  /** How long the lease lasts without a further renewal. */
  readonly timeLeftMs: number;
  /** Throws `LockLostError` unless it is held. It only reads the clock, so call it before each step. */
  check(): void;
  /** Resolves to the error on a loss, or to undefined after a release. Keeps the process alive until then. */
  lost(): Promise<LockLostError | undefined>;
  /** Releases the lease. Throws `LockLostError` if it was already lost. Safe to retry after `UnreachableError`. */
  release(): Promise<void>;
}

/** One lock of a hold. */
export interface Grant {
  readonly name: string;
  /** The fencing token. Send it with every write, and let the store reject a lower one. */
  readonly fence: number;
  /** The numbers of the permits, from 0. Empty for other holds. */
  readonly slots: readonly number[];
}

/** A hold of one lock or of several. `name`, `fence` and `slots` are those of the first. */
export interface Held extends Renewing, Grant {
  readonly grants: readonly Grant[];
  /** `done` completes a run that was acquired with `schedule` or `everyMs`. */
  release(options?: { done?: boolean }): Promise<void>;
  /** Stops renewing and returns a secret ticket. Pass it to `Client.adopt` in any process before the lease expires. */
  detach(): string;
}

/** The leadership of an election. Call `release()` to resign. */
export interface Leadership extends Held {
  /** Changes the leader's public value. */
  proclaim(value: Json): Promise<void>;
  /** Transfers leadership to the candidate with this owner. After `no_such_candidate`, you are still the leader. */
  handOver(to: string): Promise<void>;
}

/** One lease for many locks. `release()` frees them all. */
export interface Session extends Renewing {
  readonly id: string;
}
