/** The options of the client and its calls. Durations are milliseconds. */

import type { Json, Metadata } from "./answers.js";
import type { Session } from "./held.js";

export interface ClientOptions {
  /** All nodes, as a list or with commas. Default: `HOLDFAST_ENDPOINTS`, or `127.0.0.1:7101`. */
  endpoints?: string | readonly string[] | undefined;
  /** A folder with `ca.crt`, and optionally `tls.crt`, `tls.key` and `revoked.crl`. Default: `HOLDFAST_CERTS`. */
  certs?: string | undefined;
  /** Default: `HOLDFAST_API_KEY`. */
  apiKey?: string | undefined;
  /** It goes before `apiKey`. Default: `HOLDFAST_API_KEY_FILE`. */
  apiKeyFile?: string | undefined;
  /** How long a call is repeated without a usable answer. Default: 10 s. */
  timeoutMs?: number | undefined;
  /** How often a waiting request is sent again, so that no load balancer cuts it. Default: 25 s. */
  longPollMs?: number | undefined;
  /** The default `waitMs` of `lock` and `withLock`. Tries, jobs and campaigns keep their own. Default: 0. */
  waitMs?: number | undefined;
  /** An `http.Agent` that makes the connections, such as one for a proxy. `certs` still apply. You close it. */
  agent?: object | undefined;
  /** Hears of lost locks and failed releases. Default: `console`. */
  logger?: { warn(message: string): void } | undefined;
  /** Monotonic milliseconds. The default also counts while the machine is suspended. */
  clock?: (() => number) | undefined;
}

export interface CloseOptions {
  /** How long to wait for running work. Default: 5 s. */
  timeoutMs?: number | undefined;
}

export interface CallOptions {
  /** Cancels the call, which then throws the signal's reason. It does not end a hold that was granted. */
  signal?: AbortSignal | undefined;
}

export interface SessionOptions extends CallOptions {
  /** How long it outlives a crashed holder, 100 ms to 24 h. It does not limit the work. Default: 30 s. */
  ttlMs?: number | undefined;
  /** The public label, and the party in the search for deadlocks. Default: `HOST:PID#N`. */
  owner?: string | undefined;
}

export interface HoldOptions extends SessionOptions {
  /** How long to wait in the queue. 0 tries once, `Infinity` has no limit. Default: 0, in an election `Infinity`. */
  waitMs?: number | undefined;
  /** Keeps the hold, instead of `ttlMs`. */
  session?: Session | undefined;
  /** Nobody gets the lock for this long after a loss. */
  delayMs?: number | undefined;
  /** The lock stays taken for this long, even after a release. */
  minHoldMs?: number | undefined;
  /** The hold is lost after this long. */
  maxHoldMs?: number | undefined;
  /** The interval of a schedule. After a completed run, attempts in the same interval get `AlreadyDoneError`. */
  everyMs?: number | undefined;
  /** Takes the tolerance from `everyMs`. Choose it for callers without a common schedule, such as `setInterval`. */
  strict?: boolean | undefined;
  /** `held.signal` also aborts with `signal`, and `check()` then throws its reason. The lock stays until its release. */
  forwardSignal?: boolean | undefined;
}

/** How much of a lock to take. Default: all of it. */
export interface Share {
  /** Holds together with other readers. */
  shared?: boolean | undefined;
  /** The lock's number of permits. All its users name the same. */
  limit?: number | undefined;
  /** How many of the `limit` permits to take. Default: 1. */
  permits?: number | undefined;
}

export interface LockOptions extends HoldOptions, Share {
  /** Public JSON of at most 1024 bytes. */
  metadata?: Metadata | undefined;
}

/** One lock, or up to 64 that are taken all or none. */
export type Names = string | readonly (string | ({ name: string } & Share))[];

export interface CampaignOptions extends HoldOptions {
  /** The leader's public value: JSON of at most 1024 bytes. */
  value?: Json | undefined;
}

export interface ListOptions extends CallOptions {
  /** The `next` of the previous page. */
  after?: string | undefined;
  /** The size of a page, up to 1000. Default: 100. */
  limit?: number | undefined;
}

export interface WatchOptions extends CallOptions {
  /** Only events after this `seq`. Default: those after the loop has begun. */
  since?: number | undefined;
  /** Watches one name instead of a prefix. */
  exact?: boolean | undefined;
}
