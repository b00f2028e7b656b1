/** The options of the client and its calls. Durations are milliseconds. */

import type { Session } from "./held.js";
import type { Json, Metadata } from "./responses.js";

export interface ClientOptions {
  /**
   * All nodes, as an array or a comma-separated string. Default: `HOLDFAST_ENDPOINTS`, or `127.0.0.1:7101`. Without a
   * scheme, an endpoint uses HTTPS if there are certificates, or if there is an API key and the host is not loopback.
   */
  endpoints?: string | readonly string[] | undefined;
  /** A directory with `ca.crt`, and optionally `tls.crt`, `tls.key` and `revoked.crl`. Default: `HOLDFAST_CERTS`. */
  certs?: string | undefined;
  /** Default: `HOLDFAST_API_KEY`. */
  apiKey?: string | undefined;
  /** A file containing the API key. Overrides `apiKey`. Default: `HOLDFAST_API_KEY_FILE`. */
  apiKeyFile?: string | undefined;
  /**
   * How long to retry a request before throwing `UnreachableError`. Default: 10 s. Campaigns without `waitMs` retry six
   * times as long. So do watches, observers and unlimited waits, once they have reached the cluster.
   */
  timeoutMs?: number | undefined;
  /** How often a waiting request is sent again. Keep it below your load balancer's idle timeout. Default: 25 s. */
  longPollMs?: number | undefined;
  /** The default `waitMs` for `lock` and `withLock`. Other methods ignore it. */
  waitMs?: number | undefined;
  /**
   * A custom `http.Agent`, such as `new HttpsProxyAgent(url, { keepAlive: true })`. `certs` still applies. Renewals
   * share its connections with waiters, so its `maxSockets` must be at least 8. The client does not destroy the agent.
   */
  agent?: object | undefined;
  /** Receives warnings, such as lost locks and failed releases. Its own errors are ignored. Default: `console`. */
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
  /** The lease duration, from 100 ms to 24 h. The client renews it, so your work may take longer. Default: 30 s. */
  ttlMs?: number | undefined;
  /** The holder's public label, which also identifies it for deadlock detection. Default: `HOST:PID#N`. */
  owner?: string | undefined;
}

export interface HoldOptions extends SessionOptions {
  /**
   * How long to wait in the queue. 0 tries once, `Infinity` has no limit. Default: 0, in an election `Infinity`. With
   * `schedule` or `everyMs`, the default is to wait for a crashed holder, as `Client.once` describes. `tryLock` always
   * defaults to 0.
   */
  waitMs?: number | undefined;
  /** Uses this session's lease instead of `ttlMs`. */
  session?: Session | undefined;
  /** How long the lock stays unavailable after this hold expires or is revoked. */
  delayMs?: number | undefined;
  /** The lock stays taken for this long, even after a release. */
  minHoldMs?: number | undefined;
  /** The hold is lost after this long. */
  maxHoldMs?: number | undefined;
  /** A job's interval. After a completed run, attempts in the same interval get `AlreadyDoneError`. */
  everyMs?: number | undefined;
  /** Disables the jitter tolerance of `everyMs`. Use it when callers share no schedule, as with `setInterval`. */
  strict?: boolean | undefined;
  /** Also aborts `held.signal` when `signal` aborts, so `check()` throws its reason. Does not release the lock. */
  forwardSignal?: boolean | undefined;
}

/** How much of a lock to take. Default: all of it. */
export interface Share {
  /** Acquires a shared (read) lock. */
  shared?: boolean | undefined;
  /** The lock's total number of permits. All clients must specify the same limit, or set `anyLimit`. */
  limit?: number | undefined;
  /** Accepts the current limit of a lock that is in use, if `permits` fit. Use it while you roll out a new `limit`. */
  anyLimit?: boolean | undefined;
  /** How many of the `limit` permits to take. Default: 1. */
  permits?: number | undefined;
}

export interface LockOptions extends HoldOptions, Share {
  /** Public JSON of at most 1024 bytes. */
  metadata?: Metadata | undefined;
  /**
   * When a job is due, as a cron expression and a time zone such as `"0 4 * * * Europe/Berlin"`, instead of `everyMs`.
   * After a completed run, attempts in the same period get `AlreadyDoneError`. Only the cluster parses the schedule, so
   * a mistake causes a `RefusedError` at the first call.
   */
  schedule?: string | undefined;
}

/**
 * One lock, or up to 64 locks that are acquired atomically. A call for several locks does not accept `session`,
 * `metadata`, `delayMs`, `schedule`, `everyMs`, `minHoldMs` or `maxHoldMs`.
 */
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
