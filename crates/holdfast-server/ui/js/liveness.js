// When a hold or a session was renewed, and when its lease expires.

import { h } from './dom.js';
import { HOUR_MS, hasNoLeader, isLive, state } from './state.js';
import { exactSpan, span } from './text.js';

/** A TTL that is set this soon after a Redis lock was acquired is not a renewal, as with `SETNX` and `EXPIRE`. */
const FIRST_TTL_WITHIN_MS = 1000;
/** The longest TTL that the API reports for a Redis key. */
const TTL_MAX_MS = 24 * HOUR_MS;

export const isTake = (holder) => holder.metadata?.via === 'redis';
const silenceOf = (holder) => holder.ttl_ms - holder.expires_in_ms;
const hasExtended = (take) => take.ttl_ms < TTL_MAX_MS && take.held_ms - silenceOf(take) > FIRST_TTL_WITHIN_MS;

/** The maximum hold cuts the lease short, so the lease does not show when it was renewed. */
const isCutShort = (holder) => holder.max_left_ms <= holder.expires_in_ms;

/** Holdfast's clients renew after a third of the TTL. Redis clients do it by two thirds, or never. */
export function isOverdue(holder) {
  if (isTake(holder)) return hasExtended(holder) && holder.expires_in_ms < holder.ttl_ms / 4;
  return !holder.releasing && !isCutShort(holder) && holder.expires_in_ms < holder.ttl_ms / 2;
}

/** Whether a `once` waiter is behind a healthy `once` run. The node leaves such waiters out when it finds stuck locks. */
export function isOnStandby({ holders }, waiter) {
  const isHealthyRun = (holder) => holder.period_ms > 0 && !isOverdue(holder) && holder.held_ms <= holder.period_ms;
  return waiter.period_ms > 0 && holders.length > 0 && holders.every(isHealthyRun);
}

/** The last renewal of a hold or a session, and its expiry. */
export function liveness(holder, age) {
  const left = span(holder.expires_in_ms - age);
  const silence = silenceOf(holder);
  if (isTake(holder) && holder.metadata.expires === false) {
    return {
      tone: 'warn',
      fact: 'never expires',
      meaning: 'its Redis key has no TTL, so it stays locked if the holder dies',
    };
  }
  if (hasNoLeader() || (!isLive() && state.failure)) {
    return { tone: 'warn', fact: 'status unknown', meaning: `the lease had ${left} left in the last known state` };
  }
  if (holder.releasing) return { tone: 'quiet', fact: 'released', meaning: `its minimum hold ends in ${left}` };
  if (isCutShort(holder))
    return { tone: 'warn', fact: 'near its maximum hold', meaning: `the lease expires in ${left}` };
  if (isTake(holder) && !hasExtended(holder)) {
    return {
      tone: 'quiet',
      fact: `expires in ${left}`,
      meaning: 'most Redis clients never renew, so this does not show whether the holder is alive',
    };
  }
  if (isOverdue(holder)) {
    const fact = `overdue, not renewed for ${span(Math.min(silence + age, holder.ttl_ms))} of ${exactSpan(holder.ttl_ms)}`;
    return { tone: 'bad', fact, meaning: `the lease expires in ${left}` };
  }
  const unless = (ms) => `the lease expires in ${span(holder.expires_in_ms - ms)} unless it is renewed`;
  // A session does not show whether it was ever renewed. A hold does, if the renewal came after its grant.
  if (holder.held_ms === undefined)
    return { tone: 'quiet', fact: `opened or renewed ${span(silence + age)} ago`, meaning: unless(age) };
  if (silence >= holder.held_ms) return { tone: 'quiet', fact: 'not renewed yet', meaning: unless(age) };
  // A short lease is renewed several times between two reads.
  const sinceRead = age < holder.ttl_ms / 3 ? age : 0;
  return { tone: 'quiet', fact: `renewed ${span(silence + sinceRead)} ago`, meaning: unless(sinceRead) };
}

export function livenessLine(holder, age) {
  const { tone, fact, meaning } = liveness(holder, age);
  return h('p', h(`b.${tone}`, fact), `: ${meaning}`);
}

/** The renewal state that the node reports for one of an owner's holds. */
export function renewalWords({ renewal, renewed_ms_ago: agoMs }) {
  if (renewal === 'renewed') return h('b.good', `renewed ${span(agoMs)} ago`);
  if (renewal === 'overdue') return h('b.bad', 'overdue');
  return renewal === 'not_due' ? 'renewal not due yet' : 'renewal unknown';
}
