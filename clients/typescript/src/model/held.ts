/// <reference lib="esnext.disposable" preserve="true" />

/** What a caller has while it holds something. */

import type { Json } from "./answers.js";
import type { LockLostError } from "./errors.js";

/** A lease that renews itself until it is released or lost. */
export interface Renewing extends AsyncDisposable {
  readonly owner: string;
  /**
   * Aborts with a `LockLostError` at a loss, but not at a release. `aborted` and `throwIfAborted()` read the clock, so
   * they are right even if the event loop was blocked.
   */
  readonly signal: AbortSignal;
  readonly isHeld: boolean;
  /** How long the lease lasts without a further renewal. */
  readonly timeLeftMs: number;
  /** Throws `LockLostError` unless it is held. It only reads the clock, so call it before each step. */
  check(): void;
  /** Gives the loss, or undefined after a release. Until then it keeps the process alive. */
  lost(): Promise<LockLostError | undefined>;
  /** Throws `LockLostError` if it was lost before. After an `UnreachableError`, it may be called again. */
  release(): Promise<void>;
}

/** One lock of a hold. */
export interface Grant {
  readonly name: string;
  /** The fencing token. Send it with every write, and let the store refuse a lower one. */
  readonly fence: number;
  /** The numbers of the permits, from 0. Empty for other holds, and on older clusters. */
  readonly slots: readonly number[];
}

/** A hold of one lock or of several. `name`, `fence` and `slots` are those of the first. */
export interface Held extends Renewing, Grant {
  readonly grants: readonly Grant[];
  /** `done` completes a run that was acquired with `everyMs`. */
  release(options?: { done?: boolean }): Promise<void>;
  /** Stops renewing, and returns a secret ticket. Pass it to `Client.adopt` anywhere, before the TTL is over. */
  detach(): string;
}

/** The lead of an election. `release()` resigns. */
export interface Leadership extends Held {
  /** Changes the leader's public value. */
  proclaim(value: Json): Promise<void>;
  /** Makes the candidate with this owner the leader. After the refusal `no_such_candidate`, this one still leads. */
  handOver(to: string): Promise<void>;
}

/** One lease for many locks. `release()` frees them all. */
export interface Session extends Renewing {
  readonly id: string;
}
