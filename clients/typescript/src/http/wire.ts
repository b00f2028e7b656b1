/** Requests, and what their responses mean. */

import { checkName } from "../model/arguments.js";
import {
  AccessDeniedError,
  AlreadyDoneError,
  DeadlockError,
  LockBusyError,
  type LossReason,
  type Problem,
  RefusedError,
  WaitTimeoutError,
  WrongClusterError,
} from "../model/errors.js";

export type Fields = Record<string, unknown>;

/** Renewals and releases have their own connections and limits. */
export type Purpose = "renewal" | "release" | "other";

/** A POST if it has a body, else a GET. */
export interface Request {
  readonly path: string;
  readonly body?: Fields;
  readonly purpose?: Purpose;
  /** Whether it is a readiness check. */
  readonly isProbe?: boolean;
  /** When the first try of its call began, on the monotonic clock. */
  readonly callBegan?: number;
  /** For a tolerant run: how long ago its caller began to acquire, in whole milliseconds. */
  readonly elapsedMs?: number | undefined;
}

/** A request whose success `read` understands. It returns undefined for a response that is not the expected one. */
export interface Call<T> extends Request {
  read(response: Fields): T | undefined;
}

export interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly text: AsyncIterable<string> | Iterable<string>;
  /** Whether it is an error for a holder, from a remembered address that DNS has not confirmed. */
  readonly mayBeOtherCluster?: boolean;
}

/** Sends requests over HTTP or to the in-memory fake. It throws `Failure`, and disconnects when the signal aborts. */
export interface Transport {
  readonly endpoints: readonly string[];
  /** How many connections may be open at a time. */
  readonly socketsMax: number;
  /** Whether it is the in-memory fake, whose holders never crash. */
  readonly isFake?: boolean;
  /** The clock of `waitMs`, if it is not the client's. */
  readonly waitClock?: () => number;
  send(node: number, request: Request, signal: AbortSignal): Promise<Reply>;
  /**
   * Makes the next try reconnect to the endpoint's next address after a failure, because a load balancer often drops
   * many connections together.
   */
  reset?(node: number, purpose: Purpose, tryBegan: number, now: number): void;
  close(): void;
}

/** One request got no usable response. With `tls` and `foreign`, asking the same endpoint again will not help. */
export class Failure extends Error {
  constructor(
    message: string,
    readonly kind: "temporary" | "tls" | "foreign" = "temporary",
    readonly retryAfterMs = 0,
  ) {
    super(message);
  }
}

/** The request was not sent, because the endpoint's host name has not been resolved. */
export class LookupFailure extends Failure {}

export const RESPONSE_LENGTH_MAX = 64 << 20;

const REFUSALS = new Map<string, typeof RefusedError>([
  ["tls_failed", AccessDeniedError],
  ["held", LockBusyError],
  ["queue_full", LockBusyError],
  ["wait_timeout", WaitTimeoutError],
  ["deadlock", DeadlockError],
  ["already_done", AlreadyDoneError],
  ["unauthenticated", AccessDeniedError],
  ["forbidden", AccessDeniedError],
  ["wrong_cluster", WrongClusterError],
]);

const LOSSES = new Map<string, LossReason>([
  ["lease_expired", "expired"],
  ["lease_released", "released"],
  ["lease_forced", "forced"],
  ["not_holder", "not_holder"],
  ["session_expired", "session"],
  ["session_not_found", "session"],
  ["session_not_yours", "session"],
]);

/** Only a cluster that knows the hold or session responds with these codes. */
const PROOF_OF_CLUSTER = ["lease_expired", "lease_released", "lease_forced", "session_expired"];

/** The loss that an error proves, if any. */
export function lossOf(error: unknown): LossReason | undefined {
  return error instanceof RefusedError ? LOSSES.get(error.code) : undefined;
}

export function refusal(message: string, problem: Problem): RefusedError {
  return new (REFUSALS.get(problem.code) ?? RefusedError)(message, problem);
}

/** Returns the success, or throws `RefusedError` or `Failure`. */
export async function readReply<T>({ status, text, mayBeOtherCluster }: Reply, read: Call<T>["read"]): Promise<T> {
  let body = "";
  for await (const chunk of text) {
    body += chunk;
    if (body.length > RESPONSE_LENGTH_MAX) throw new Failure("the response is too large");
  }
  const response = parseObject(body);
  const success = status === 200 && response ? read(response) : undefined;
  if (success !== undefined) return success;
  const isTemporary = status >= 500 || status === 408 || status === 429;
  if (status === 200 || typeof response?.code !== "string") {
    throw new Failure(`not a valid Holdfast response: HTTP status ${status}`, isTemporary ? "temporary" : "foreign");
  }
  const message = `${response.detail ?? "Refused."} (${response.code})`;
  if (isTemporary) throw new Failure(message, "temporary", Number(response.retryAfterMs) || 0);
  if (mayBeOtherCluster && !PROOF_OF_CLUSTER.includes(response.code)) {
    throw new Failure(`the last known address may now belong to another cluster: ${message}`);
  }
  throw refusal(message, response as Problem);
}

/** Parses a JSON object, with its keys in camel case. */
export function parseObject(text: string): Fields | undefined {
  try {
    const value = camelCase(JSON.parse(text));
    return isObject(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

export function isObject(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** `metadata` and `value` belong to users, and stay as they are. */
function camelCase(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(camelCase);
  if (!isObject(value)) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [
      key.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase()),
      key === "metadata" || key === "value" ? item : camelCase(item),
    ]),
  );
}

export function withQuery(path: string, parameters: Record<string, string | number | undefined>): string {
  const query = new URLSearchParams();
  for (const [key, value] of Object.entries(parameters)) {
    if (value !== undefined && value !== "") query.set(key, String(value));
  }
  return String(query) ? `${path}?${query}` : path;
}

/** Proxies remove the path segments `.` and `..`, so these names go in the query. */
export function namedPath(collection: "locks" | "elections", name: string, action = ""): string {
  if (/^\.\.?$/.test(checkName(name))) return withQuery(`/v1/${collection}/-${action}`, { name });
  return `/v1/${collection}/${encodeURIComponent(name)}${action}`;
}
