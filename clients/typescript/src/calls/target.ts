/** Validates what the caller wants to acquire: locks, a leadership or a session. */

import type { Fields } from "../http/wire.js";
import { checkKeys, checkName, checkSchedule, copyJson, DAY_MS, inRange } from "../model/arguments.js";
import type { Problem } from "../model/errors.js";
import type { CampaignOptions, LockOptions, Names, Share } from "../model/options.js";
import { schedulePeriod } from "../time/clock.js";

const LOCKS_MAX = 64;
const PERMITS_MAX = 1_000_000;
const TTL_DEFAULT_MS = 30_000;
const SHARE = ["shared", "limit", "permits"];
const LEASE = ["ttlMs", "owner", "signal"];
const HOLD = [...LEASE, "waitMs", "session", "delayMs", "minHoldMs", "maxHoldMs", "everyMs", "strict", "forwardSignal"];
const OPTIONS = {
  lock: [...HOLD, ...SHARE, "anyLimit", "metadata", "schedule"],
  many: [...LEASE, ...SHARE, "anyLimit", "waitMs", "forwardSignal"],
  election: [...HOLD, "value"],
  session: LEASE,
};

/** One lock of a request, in the format of the HTTP API. */
export interface Claim {
  readonly name: string;
  readonly mode?: "shared";
  readonly limit?: number;
  readonly permits?: number;
}

export interface Target {
  readonly kind: keyof typeof OPTIONS;
  readonly claims: readonly Claim[];
  /** The rest of the request's body. */
  readonly fields: Fields;
  readonly waitMs: number;
  /** The locks whose current limit the caller accepts. */
  readonly anyLimit?: readonly string[];
  /** For a tolerant run: when the caller began to acquire, on the client's clock. Its period counts from then. */
  readonly calledAt?: number | undefined;
  /** Whether other machines may be waiting for a renewal, as proof that the holder is alive. */
  readonly renewsEarly?: boolean;
}

export function lockTarget(names: Names, options: LockOptions): Target {
  return Array.isArray(names) ? parseTarget("many", names, options) : parseTarget("lock", [checkName(names)], options);
}

export function parseTarget(
  kind: Target["kind"],
  names: Exclude<Names, string>,
  options: LockOptions & CampaignOptions,
): Target {
  checkKeys(options, OPTIONS[kind]);
  const claims = names.map((it) => {
    if (typeof it !== "object" || it === null) return parseClaim(it, options);
    checkKeys(it, ["name", ...SHARE, "anyLimit"]);
    return parseClaim(it.name, SHARE.some((key) => key in it) ? it : options);
  });
  if (kind === "many") inRange("the number of locks", claims.length, 1, LOCKS_MAX);
  if (new Set(claims.map((it) => it.name)).size < claims.length) throw new TypeError("specify each lock only once");
  if (options.session && options.ttlMs !== undefined) {
    throw new TypeError("a lock in a session uses the session's lease; do not set ttlMs");
  }
  const span = (field: keyof LockOptions, least: number, most: number) =>
    options[field] === undefined ? undefined : inRange(field, options[field], least, most);
  const everyMs = span("everyMs", 1, 366 * DAY_MS);
  const schedule = options.schedule === undefined ? undefined : checkSchedule(options.schedule);
  if (schedule && everyMs) throw new TypeError("set either schedule or everyMs, not both");
  if (schedule && options.strict) throw new TypeError("strict only applies to everyMs; do not set it with a schedule");
  if (options.strict && !everyMs) throw new TypeError("strict needs an interval; set everyMs too");
  const fields = {
    ttl_ms: options.session ? undefined : (span("ttlMs", 100, DAY_MS) ?? TTL_DEFAULT_MS),
    delay_ms: span("delayMs", 0, 300_000),
    min_hold_ms: span("minHoldMs", 0, DAY_MS),
    max_hold_ms: span("maxHoldMs", 100, 366 * DAY_MS),
    once: everyMs && { period_ms: options.strict ? everyMs : schedulePeriod(everyMs) },
    schedule,
    metadata: copyJson("metadata", options.metadata),
    value: copyJson("value", options.value),
  };
  const waitMs = span("waitMs", 0, Infinity) ?? (kind === "election" ? Infinity : 0);
  const anyLimit = names
    .map((it) => (typeof it === "string" ? { name: it } : it))
    .filter((it) => it.anyLimit ?? options.anyLimit)
    .map((it) => it.name);
  return { kind, claims, fields, waitMs, anyLimit };
}

/** Whether the hold is the run of a job. */
export function isRun({ fields }: Target): boolean {
  return fields.schedule !== undefined || fields.once !== undefined;
}

/** Returns the target with the limit that a `limit_conflict` reports, or undefined if the caller does not accept it. */
export function underCurrentLimit(target: Target, { code, name, limit }: Problem): Target | undefined {
  const claim = target.claims.find((it) => name === undefined || it.name === name);
  if (code !== "limit_conflict" || !claim?.permits || !target.anyLimit?.includes(claim.name)) return undefined;
  if (typeof limit !== "number" || limit < claim.permits || limit === claim.limit) return undefined;
  return { ...target, claims: target.claims.map((it) => (it === claim ? { ...it, limit } : it)) };
}

function parseClaim(given: unknown, { shared, limit, permits }: Share): Claim {
  const name = checkName(given);
  if (limit === undefined && permits === undefined) return shared ? { name, mode: "shared" } : { name };
  if (shared) throw new TypeError("set either shared or permits, not both");
  const most = inRange("limit", limit, 1, PERMITS_MAX);
  const taken = inRange("permits", permits ?? 1, 1, most);
  if (most !== limit || taken !== (permits ?? 1)) throw new RangeError("limit and permits must be whole numbers");
  return { name, limit, permits: taken };
}

/** Describes the target for use in messages. */
export function labelOf({ kind, claims }: Target): string {
  return kind === "session" ? "the session" : `lock ${claims.map((it) => JSON.stringify(it.name)).join(", ")}`;
}
