/** Decides whether a job completes its run by returning. A repeated run is better than a lost one. */

import type { Lease } from "./lease.js";
import { leasesInScope } from "./parties.js";

/** A job that can have seen the signal to stop may have done only half of its work. */
export function completesByReturn(lease: Lease): boolean {
  if (lease.requests.target.fields.once === undefined) return false;
  const isWatched = [lease, lease.session, ...leasesInScope()].some((it) => it?.canSeeSignal);
  if (!lease.signal.aborted || !isWatched) return true;
  const isLost = lease.loss && lease.loss.reason !== "closed";
  if (!isLost && !lease.isReleasing) {
    lease.cluster.settings.warn(
      `the job under ${lease.label} returned after it was told to stop, so its run is not completed and will be ` +
        "repeated. If it has done all its work, end it with: await held.release({ done: true })",
    );
  }
  return false;
}

/** The caller has taken something that will tell it of a loss without a further question. */
export function noteListener(lease: Lease): void {
  for (const it of [lease, ...leasesInScope()]) it.canSeeSignal = true;
}

/** The caller learns that one of these holds has signalled, or that its client is closed. */
export function noteAnswer(...leases: Lease[]): void {
  for (const it of [...leases, ...leasesInScope()]) it.canSeeSignal ||= it.signal.aborted;
}
