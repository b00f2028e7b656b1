/**
 * Lets the retry of a crashed job run. The dead process still holds the lease, so a call that only tried once would skip
 * the job and report success. The call therefore reads the lock until the holder has renewed its lease, which proves that
 * it is alive, or is gone. A holder renews early, so that the other machines find out soon.
 */

import { type Cluster, Retries } from "../calls/cluster.js";
import { getLock } from "../calls/queries.js";
import { isRun, type Target } from "../calls/target.js";
import type { Failure, Purpose } from "../http/wire.js";
import { LockBusyError } from "../model/errors.js";
import type { LockOptions } from "../model/options.js";
import type { Holder, LockInfo } from "../model/responses.js";
import { wait } from "../time/wait.js";
import { leaseOf } from "./handles.js";
import type { Lease } from "./lease.js";
import { fencesOfCommands, leasesInScope } from "./parties.js";
import type { Registry } from "./registry.js";

const MARGIN_MS = 2000;
const WAIT_MAX_MS = 60_000;
const PAUSE_MIN_MS = 100;
const PAUSE_MAX_MS = 2000;

/** Tries the lock. If a run finds it held, it tries once more, unless the holder turns out to be alive. */
export async function acquireAfterCrash(registry: Registry, wanted: Target, options: LockOptions): Promise<Lease> {
  const { cluster } = registry;
  const { session } = options;
  if (!isRun(wanted) || options.minHoldMs || cluster.transport.isFake) return registry.acquire(wanted, options);
  // No response includes a holder's lock-delay, but the holder runs the same job with the same options.
  const endsSoon = (leaseMs: number) => isShortEnough(leaseMs + (options.delayMs ?? 0));
  const target = { ...wanted, renewsEarly: !session && endsSoon(Number(wanted.fields.ttl_ms)) };
  const name = target.claims[0]?.name ?? "";
  try {
    return await registry.acquire(target, options);
  } catch (busy) {
    if (!(busy instanceof LockBusyError)) throw busy;
    const { holder } = busy;
    const delayMs = Number(busy.problem.delayMs ?? 0);
    if (!isShortEnough(delayMs)) throw busy;
    if (holder && (!endsSoon(holder.expiresInMs) || cannotHaveCrashed(registry, name, holder.fence))) throw busy;
    session?.check();
    const isAlive = await registry.run([options.signal, session && leaseOf(session).stopped], (signal) =>
      watchHolders(cluster, name, holder?.fence, endsSoon, signal),
    );
    if (isAlive && !delayMs) throw busy;
    return registry.acquire(target, options);
  }
}

function isShortEnough(blockedMs: number): boolean {
  return blockedMs + MARGIN_MS <= WAIT_MAX_MS;
}

/**
 * Whether the holder is a Redis key, whose fence is 0, or belongs to this process. It compares fences instead of owners,
 * because the crashed process may have had the same owner.
 */
function cannotHaveCrashed(registry: Registry, name: string, fence: number): boolean {
  const grants = [...registry.leases, ...leasesInScope()].flatMap((it) => it.granted.grants);
  const isOwn = grants.some((it) => it.name === name && it.fence === fence) || fencesOfCommands(name).includes(fence);
  return !fence || isOwn;
}

/**
 * Waits until each holder that is worth waiting for has renewed or is gone, and any lock-delay has ended. Returns true if
 * there were such holders and all are alive. It has no time limit, because a lease stands still during an outage.
 */
async function watchHolders(
  cluster: Cluster,
  name: string,
  blocker: number | undefined,
  endsSoon: (leaseMs: number) => boolean,
  signal: AbortSignal,
): Promise<boolean> {
  const { clock } = cluster;
  const began = clock();
  const read = async (): Promise<LockInfo & { delayMs?: number }> =>
    (await cluster.call(getLock(name), signal, new RetriesWhileRateLimited(cluster))).value;
  let lock = await read();
  const watched = new Set(lock.holders.filter((it) => endsSoon(it.expiresInMs)).map((it) => it.fence));
  if (blocker) watched.add(blocker);
  const renewals = new Renewals();
  for (;;) {
    const present = lock.holders.filter((it) => watched.has(it.fence));
    for (const holder of present) renewals.observe(holder);
    if (!lock.delayMs && present.every((it) => renewals.fences.has(it.fence))) {
      return watched.size > 0 && present.length === watched.size;
    }
    const pauseMs = Math.min(Math.max((clock() - began) / 4, PAUSE_MIN_MS), PAUSE_MAX_MS);
    await wait(clock, { until: clock() + pauseMs, signal });
    lock = await read();
  }
}

/** Detects renewals in successive reads of a lock. */
class Renewals {
  /** The holders that have renewed. */
  readonly fences = new Set<number>();
  /** When each holder's lease ends, counted from its grant. */
  readonly #ends = new Map<number, number>();

  observe({ fence, heldMs, expiresInMs }: Holder): void {
    // The sum also grows while an expired hold waits for its removal.
    if (expiresInMs === 0) return;
    const end = heldMs + expiresInMs;
    if (end > (this.#ends.get(fence) ?? Infinity)) this.fences.add(fence);
    this.#ends.set(fence, end);
  }
}

/** Restarts the timeout after each `rate_limited`, which shows that the cluster is reachable. */
class RetriesWhileRateLimited extends Retries {
  constructor(readonly cluster: Cluster) {
    super(cluster);
  }

  override note(node: number, failure: Failure, purpose?: Purpose, tryBegan?: number): void {
    super.note(node, failure, purpose, tryBegan);
    const { clock, settings } = this.cluster;
    if (failure.retryAfterMs) this.until = clock() + failure.retryAfterMs + settings.timeoutMs;
  }
}
