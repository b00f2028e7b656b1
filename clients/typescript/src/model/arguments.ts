/** Validates arguments at runtime, because JavaScript callers have no type checker. */

import { inspect } from "node:util";

export const DAY_MS = 86_400_000;
const NAME_BYTES_MAX = 512;

/** A misspelt option would silently change what is locked, or for how long. */
export function checkKeys(options: object, known: readonly string[]): void {
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    throw new TypeError(`the options must be an object with any of the keys ${known.join(", ")}`);
  }
  const unknown = Object.entries(options).find(([key, value]) => value !== undefined && !known.includes(key));
  if (unknown) throw new TypeError(`there is no option ${unknown[0]} here; choose from ${known.join(", ")}`);
}

/** Rounds up to a whole number. */
export function inRange(field: string, value: unknown, least: number, most: number): number {
  if (typeof value === "number" && value >= least && value <= most) return Math.ceil(value);
  const message = `${field} must be a number from ${least} to ${most}, not ${inspect(value)}`;
  throw typeof value === "number" ? new RangeError(message) : new TypeError(message);
}

export function checkName(name: unknown): string {
  if (typeof name !== "string" || /[\p{Cc}\p{Cs}]/u.test(name)) {
    throw new TypeError(
      `a lock name must be a string of valid Unicode without control characters, not ${inspect(name)}`,
    );
  }
  const bytes = Buffer.byteLength(name);
  if (bytes < 1 || bytes > NAME_BYTES_MAX) {
    throw new RangeError(`a lock name must be 1 to ${NAME_BYTES_MAX} bytes, not ${bytes}`);
  }
  return name;
}

/** Only the cluster parses a schedule. */
export function checkSchedule(schedule: unknown): string {
  if (typeof schedule === "string" && schedule !== "") return schedule;
  throw new TypeError(
    `schedule must be a cron expression and a time zone, such as "0 4 * * * Europe/Berlin", not ${inspect(schedule)}`,
  );
}

/** The body of a generator would run after the release. */
export function checkJob(job: unknown): void {
  if (typeof job !== "function" || Object.prototype.toString.call(job).includes("Generator")) {
    throw new TypeError(`the job must be a plain or async function, not ${inspect(job)}`);
  }
}

/** Retries must send the same value, even if the caller changes its object meanwhile. */
export function copyJson(field: string, value: unknown): unknown {
  try {
    return value === undefined ? undefined : JSON.parse(JSON.stringify(value));
  } catch (cause) {
    throw new TypeError(`${field} must be JSON, not ${inspect(value)}`, { cause });
  }
}
