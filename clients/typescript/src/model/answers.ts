/** What the service tells about locks. The fields are those of the HTTP API, in camel case. */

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
  /** The numbers of its permits. Empty for other holds, and on older clusters. */
  readonly slots: readonly number[];
  /** It has released, and only its minimum hold keeps the lock taken. */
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
  /** The `after` of the next page, or null on the last one. */
  readonly next: string | null;
  /** Watch from here to miss no change. */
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
}

/** Events were missed: read the state again. */
export interface ResetEvent {
  readonly kind: "reset";
  readonly seq: number;
  readonly reason: string;
}
