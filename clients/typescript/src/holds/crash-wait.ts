/**
 * Lets the retry of a crashed job run. The dead process still holds the lease, so a call that only tried once would skip
 * the job and report success.
 */

import type { Target } from "../calls/target.js";
import { LockBusyError, RefusedError } from "../model/errors.js";
import type { LockOptions } from "../model/options.js";
import type { Lease } from "./lease.js";
import { fencesOfCommands, leasesInScope } from "./parties.js";
import type { Registry } from "./registry.js";

const MARGIN_MS = 2000;
const WAIT_MAX_MS = 60_000;
/** The errors after which the lock counts as busy: the holder is alive, or the wait was not allowed. */
const STILL_BUSY = ["wait_timeout", "deadlock", "queue_full", "quota_full", "session_full"];

/** Tries the lock. If a run finds it held, it waits once, for as long as a crashed holder could block the lock. */
export async function acquireAfterCrash(registry: Registry, target: Target, options: LockOptions): Promise<Lease> {
  try {
    return await registry.acquire(target, options);
  } catch (busy) {
    const waitMs = busy instanceof LockBusyError ? crashWaitMs(registry, target, options, busy) : 0;
    if (!waitMs) throw busy;
    return registry.acquire({ ...target, waitMs, isCrashWait: true }, options).catch((error: unknown) => {
      throw error instanceof RefusedError && STILL_BUSY.includes(error.code) ? busy : error;
    });
  }
}

/** Returns 0 if the call must not wait. */
function crashWaitMs(registry: Registry, target: Target, options: LockOptions, busy: LockBusyError): number {
  const { holder, problem } = busy;
  if (!options.everyMs || options.minHoldMs || registry.cluster.transport.isFake) return 0;
  // A holder without a fence is a Redis key.
  if (holder && (!holder.fence || isOwnHold(registry, target.claims[0]?.name ?? "", holder.fence))) return 0;
  // The response does not include the holder's lock-delay, but the holder runs the same job with the same options.
  const blockedMs = Math.max(holder ? holder.expiresInMs + (options.delayMs ?? 0) : 0, Number(problem.delayMs ?? 0));
  return blockedMs + MARGIN_MS <= WAIT_MAX_MS ? blockedMs + MARGIN_MS : 0;
}

/** Compares fences instead of owners, because the crashed process may have had the same owner. */
function isOwnHold(registry: Registry, name: string, fence: number): boolean {
  const grants = [...registry.leases, ...leasesInScope()].flatMap((it) => it.granted.grants);
  return grants.some((it) => it.name === name && it.fence === fence) || fencesOfCommands(name).includes(fence);
}
