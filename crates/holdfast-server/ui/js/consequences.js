// Explains what happens if a hold or a wait is ended.

import { foreign, h, t } from './dom.js';
import { isOverdue, isTake } from './liveness.js';
import { state } from './state.js';
import { count, exactSpan, holdsAndWaits, number, span, sum } from './text.js';
import { otherLocks } from './words.js';

const RENEWED_NAMED_MAX = 5;
export const ONE_WAIT = 'the wait';
const UNAWARE = 'Until then it may keep working, and only a store that checks fencing tokens will reject its writes.';
const SUCCESSION =
  'Waiters get each lock with a higher fence, but only after any lock-delay that its holder asked for.';

/** The waiters at the front of the queue that fit beside these holders, up to one that also needs other locks. */
function admitted({ limit, holders, queue }) {
  let permits = sum(holders.map((holder) => holder.permits ?? 0));
  let mode = holders[0]?.mode;
  const fitting = [];
  for (const waiter of queue) {
    permits += waiter.permits ?? 0;
    const fits = limit ? permits <= limit : !mode || (mode === 'shared' && waiter.mode === 'shared');
    if (!fits || (waiter.together_count && fitting.length > 0)) break;
    fitting.push(waiter);
    if (waiter.together_count) break;
    mode = waiter.mode;
  }
  return fitting;
}

/** Who gets a lock that is left with these holders and waiters. */
function successionWords(lock, delayMs) {
  if (lock.plain_key) return 'The Redis key still blocks the lock.';
  const [next, ...others] = admitted(lock);
  const when = delayMs > 0 ? `after a delay of ${exactSpan(delayMs)}` : 'immediately';
  if (next) {
    const subject = [h('b', foreign(next.owner)), others.length > 0 ? ` and ${others.length} more get` : ' gets'];
    const condition = next.together_count ? t`, if it can also acquire ${otherLocks(next)}` : '';
    return t`${subject} it ${when}, with a higher fence${condition}.`;
  }
  if (lock.holders.length === 0 && lock.redis_waiting) {
    return `The lock becomes free ${when}, and ${count(lock.redis_waiting, 'Redis client tries', 'Redis clients try')} again.`;
  }
  if (lock.holders.length === 0) return `There are no waiters, so the lock becomes free ${when}.`;
  const staying = count(lock.holders.length, 'holder remains', 'holders remain');
  const waiting = lock.queue.length > 0 && t`, so ${foreign(lock.queue[0].owner)} keeps waiting`;
  return t`${staying}${waiting}.${delayMs > 0 && ` No other client gets the lock for ${exactSpan(delayMs)}.`}`;
}

export function afterHold(lock, holder, age) {
  const holders = lock.holders.filter((other) => other !== holder);
  return successionWords({ ...lock, holders }, Math.max(holder.delay_ms ?? 0, (lock.delay_ms ?? 0) - age));
}

export function holdConsequences(lock, holder, age) {
  const owner = foreign(holder.owner);
  const told = isTake(holder)
    ? t`Its key is deleted. ${owner} does not find out until it extends or releases the lock.`
    : t`${owner} finds out at its next renewal, usually within ${exactSpan(holder.ttl_ms / 3)}.`;
  return [
    afterHold(lock, holder, age),
    !holder.releasing && t`${told} ${UNAWARE}`,
    isOverdue(holder) &&
      `Its renewal is overdue. If you do nothing, the lease expires in ${span(holder.expires_in_ms - age)}.`,
    holder.session && 'Its session stays open and keeps its other locks.',
    holder.together_count &&
      t`It also holds ${otherLocks(holder)}, acquired together with this lock. When it finds out, ${h('code', 'holdfast lock --also')} stops its job and releases all of them, and other clients may do the same.`,
    holder.period_ms && !holder.releasing && 'Its run does not count as done, so the job may run again in this period.',
    `Only the hold with fence ${holder.fence} ends. A newer hold is not affected.`,
  ];
}

/** How many waits an owner has, in words. The node lists only the front of a long queue. */
export function waitsOf({ queue, queue_length: total }, owner) {
  const listed = queue.filter((waiter) => waiter.owner === owner).length;
  if (total > queue.length) return `at least ${count(listed, 'wait')}`;
  return listed > 1 ? `all ${number(listed)} waits` : ONE_WAIT;
}

export function waitConsequences(lock, owner, age) {
  const waits = waitsOf(lock, owner);
  const many = lock.queue.find((waiter) => waiter.owner === owner && waiter.together_count);
  const queue = lock.queue.filter((waiter) => waiter.owner !== owner);
  const isQueueKnown = queue.length > 0 || lock.queue.length === lock.queue_length;
  return [
    waits !== ONE_WAIT && [
      h('b.bad', `This ends ${waits}`),
      ' of this owner. Different clients can have the same owner.',
    ],
    t`Every wait of ${foreign(owner)} for this lock fails immediately with the error lease_forced. The client can retry.`,
    many && t`It also stops waiting for ${otherLocks(many)}.`,
    isQueueKnown && successionWords({ ...lock, queue }, (lock.delay_ms ?? 0) - age),
  ];
}

/** How many Redis connections an owner stands for. */
export function connectionWords({ redis_takers: takers, redis_connections: open }) {
  const warning = Math.max(takers, open) > 1 ? ' Behind a load balancer or NAT, they may come from many hosts.' : '';
  return (
    takers > 0 &&
    `This covers the holds of ${count(takers, 'Redis connection')}. The owner has ${count(open, 'open connection')}.${warning}`
  );
}

/** One crashed process does not show that its host is dead, and a past renewal does not show that it is alive. */
function livingWords({ holds, holds_total: total, renewed_total: renewed, overdue_total: overdue }) {
  const advice =
    'This may affect a running process. To end only the holds of a dead process, open the page of its exact owner.';
  if (renewed === 0) {
    return total > overdue && `${count(total - overdue, 'hold is', 'holds are')} not known to be overdue. ${advice}`;
  }
  const named = holds
    .filter((hold) => hold.renewal === 'renewed')
    .sort((a, b) => a.renewed_ms_ago - b.renewed_ms_ago)
    .slice(0, RENEWED_NAMED_MAX);
  const names = named.map(
    (hold, at) =>
      t`${at === 0 ? ':' : ','} ${foreign(hold.name)} by ${foreign(hold.owner)} (last renewed ${span(hold.renewed_ms_ago)} ago)`,
  );
  const fact = h('b.bad', `${count(renewed, 'hold was renewed and is', 'holds were renewed and are')} not overdue`);
  return t`${fact}${names}${named.length > 0 && renewed > named.length && ' and others'}. ${advice}`;
}

/** Holds that were granted after the form was opened do not end. The node lists only the first of many holds. */
function endedWords(seen, { holds, holds_total: total, waits_total: waits, max_fence: newest }) {
  const newer = holds.filter(({ fence }) => fence > seen.max_fence).length;
  const isExact = holds.length === total || newest <= seen.max_fence;
  return `${isExact ? '' : 'Up to '}${holdsAndWaits(Math.min(seen.holds_total, total - newer), waits)} will end.`;
}

/** `seen` is what the owner had when the form was opened, and `current` what it has now. */
export function ownerConsequences(owner, seen, current) {
  const labels = [...new Set([...seen.holds, ...seen.waits].map((attempt) => attempt.owner))];
  return [
    owner === 'redis@upstream' &&
      'This also deletes ordinary data that the take-over copied, and a later hand-back deletes it from Redis too.',
    livingWords(current),
    `${endedWords(seen, current)} ${SUCCESSION}`,
    labels.some((label) => label !== owner) && t`This covers every owner that starts with “${foreign(`${owner}:`)}”.`,
    connectionWords(seen),
    `A holder that is still running finds out when it renews or releases. ${UNAWARE}`,
    'Its sessions stay open, and it may acquire locks again.',
    !state.permissions.operate.includes('*') && 'Locks for which you do not have the operate permission are skipped.',
    seen.max_fence && `Only holds up to fence ${seen.max_fence} end. A newer hold is not affected.`,
  ];
}

export function sessionConsequences(session, age) {
  const owner = foreign(session.owner);
  return [
    `${holdsAndWaits(session.holds.length, session.waits.length)} will end immediately, along with any that the session adds before you confirm.`,
    SUCCESSION,
    t`${owner} finds out at its next renewal, usually within ${exactSpan(session.ttl_ms / 3)}. ${UNAWARE}`,
    isOverdue(session) &&
      `Its renewal is overdue. If you do nothing, it expires in ${span(session.expires_in_ms - age)}.`,
  ];
}
