/** Response types. The fields are those of the HTTP API, in camel case. */

export type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json };
export type Metadata = { readonly [key: string]: Json };

/** The holder that blocks an attempt. */
export interface Blocker {
  readonly owner: string;
  readonly fence: number;
  readonly expiresInMs: number;
}

export interface Holder extends Blocker {
  readonly mode: "exclusive" | "shared";
  readonly ttlMs: number;
  readonly heldMs: number;
  readonly metadata: Metadata;
  readonly permits?: number;
  /** The numbers of its permits. Empty for other holds. */
  readonly slots: readonly number[];
  /** The holder has released the lock, but its minimum hold time has not elapsed yet. */
  readonly releasing?: boolean;
}

export interface LockInfo {
  readonly name: string;
  readonly state: string;
  readonly holders: readonly Holder[];
  /** The first 100 waiters. */
  readonly queue: readonly { readonly owner: string; readonly waitingMs: number }[];
  readonly queueLength: number;
  readonly limit?: number;
}

export interface LockList {
  readonly locks: readonly LockInfo[];
  /** Pass this as `after` to get the next page. Null on the last page. */
  readonly next: string | null;
  /** Pass this to `watch` as `since` to receive every later change. */
  readonly seq: number;
}

export interface Leader extends Blocker {
  readonly value: Json;
}

export interface LockEvent {
  readonly kind: "queued" | "left" | "acquired" | "released" | "expired" | "forced" | "handed_over" | "changed";
  readonly seq: number;
  readonly name: string;
  readonly owner: string;
  readonly fence?: number | null;
  readonly cause?: string | null;
  readonly metadata?: Metadata;
  readonly slots: readonly number[];
  readonly waitedMs?: number;
  readonly heldMs?: number;
  /** When a hold with `schedule` or `everyMs` ends: whether it completed its run. */
  readonly done?: boolean;
}

/** Events were missed: read the state again. */
export interface ResetEvent {
  readonly kind: "reset";
  readonly seq: number;
  readonly reason: string;
}
