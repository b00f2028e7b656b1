// Describes locks, holders and events in sentences.

import { foreign, h, joined, present, t, tag } from './dom.js';
import { lockLink, ownerLink, sessionLink } from './links.js';
import { LONG_WAIT_MS } from './state.js';
import { count, exactSpan, number, span } from './text.js';

const CAUSES = new Map(Object.entries({
  released: 'released',
  expired: 'expired: its lease ran out',
  forced: 'forced',
  deleted: 'deleted by another Redis connection',
  abandoned: 'abandoned: its client disconnected',
  unclaimed: 'taken back: its node did not answer',
  handed_over: 'handed over to the next leader',
  session_expired: 'expired with its session',
  session_ended: 'released with its session',
  wait_timeout: 'its wait timed out',
  limit_changed: 'the limit was lowered',
  quota_full: 'the quota of its caller is full',
  wrong_cluster: 'the cluster no longer owns the name',
  already_done: 'the run of this period is done',
}));
const isLoss = (cause) => ['expired', 'session_expired', 'forced'].includes(cause);

export function endingWords(cause, { by, reason }) {
  return [
    h(isLoss(cause) ? 'span.bad' : 'span', CAUSES.get(cause) ?? foreign(cause)),
    by && t` by ${foreign(by)}: “${foreign(reason)}”`,
  ];
}

export const who = ({ owner, caller }) => [h('b', foreign(owner)), caller && t` · caller ${foreign(caller)}`];

/** An election is stored as a lock. Only a campaign can set a value that is no JSON object, or proclaim a new one. */
export function isElection({ holders: [leader] }) {
  if (!leader) return false;
  const { metadata, proclaimed } = leader;
  return proclaimed || metadata === null || typeof metadata !== 'object' || Array.isArray(metadata);
}

export function kindsOf(lock) {
  const attempts = [...lock.holders, ...lock.queue];
  return present([
    isElection(lock) && 'election',
    lock.limit && 'permits',
    lock.holders[0]?.mode === 'shared' && 'shared',
    attempts.some((attempt) => attempt.session) && 'session',
    attempts.some((attempt) => attempt.together_count) && 'many at once',
    (lock.done || attempts.some((attempt) => attempt.period_ms)) && 'once per period',
    lock.delay_ms > 0 && 'delay',
  ]).map((kind) => [' ', tag('quiet', kind)]);
}

/** The maximum hold cuts the lease short, so the lease does not show when it was renewed. */
const isCutShort = (holder) => holder.max_left_ms <= holder.expires_in_ms;

/** Clients renew after a third of the TTL. After half of it, a renewal is overdue. */
export const isSilent = (holder) => !holder.releasing && !isCutShort(holder) && holder.expires_in_ms < holder.ttl_ms / 2;

/** Whether a holder or a session is alive: the fact, and what follows from it. */
export function liveness(holder, age) {
  const left = span(holder.expires_in_ms - age);
  const silence = holder.ttl_ms - holder.expires_in_ms;
  if (holder.metadata?.via === 'redis' && holder.metadata.expires === false) {
    return { tone: 'warn', fact: 'never expires', meaning: 'its Redis key has no TTL' };
  }
  if (holder.releasing) return { tone: 'quiet', fact: 'released', meaning: `its minimum hold ends in ${left}` };
  if (isCutShort(holder)) return { tone: 'warn', fact: 'near its maximum hold', meaning: `it ends in ${left}` };
  if (isSilent(holder)) {
    const fact = `silent for ${span(Math.min(silence + age, holder.ttl_ms))} of ${exactSpan(holder.ttl_ms)}`;
    return { tone: 'bad', fact, meaning: `free in ${left} by itself` };
  }
  const unless = `free in ${left} by itself unless it renews`;
  // A session does not show whether it was ever renewed. A hold does, if the renewal came after its grant.
  if (holder.held_ms === undefined) return { tone: 'quiet', fact: `opened or renewed ${span(silence + age)} ago`, meaning: unless };
  if (silence >= holder.held_ms) return { tone: 'quiet', fact: 'not renewed yet', meaning: unless };
  // A short lease is renewed several times between two reads.
  const ago = span(age < holder.ttl_ms / 3 ? silence + age : silence);
  if (silence >= LONG_WAIT_MS) return { tone: 'quiet', fact: `renewed ${ago} ago`, meaning: unless };
  return { tone: 'good', fact: `renewed ${ago} ago`, meaning: 'it lives, though its work may hang' };
}

export function livenessLine(holder, age) {
  const { tone, fact, meaning } = liveness(holder, age);
  return h('p', h(`b.${tone}`, fact), `: ${meaning}`);
}

/** The kinds that a summary of the overview shows. */
export function summaryKinds(lock) {
  const kinds = [lock.election && 'election', lock.limit && 'permits', lock.hold?.session && 'session', lock.delay_ms && 'delay'];
  return kinds.filter(Boolean).map((kind) => [' ', tag('quiet', kind)]);
}

export function refusalWords(lock, age) {
  if (lock.last_refused_owner === null) return null;
  const times = lock.refused_during_hold > 0 && lock.refused_during_hold >= lock.refused
    ? `${count(lock.refused_during_hold, 'refusal')} during this hold`
    : `${count(lock.refused, 'refusal')} in the last hour`;
  return t`${times}; ${foreign(lock.last_refused_owner)} was refused ${span(lock.last_refused_ms_ago + age, 1)} ago`;
}

/** Describes a summary of the overview. */
export function summaryWords(lock, age) {
  const { hold, holders } = lock;
  const waiting = lock.election ? count(lock.waiting, 'candidate') : `${number(lock.waiting)} waiting`;
  return joined([
    lock.delay_ms && `granted to nobody for ${span(lock.delay_ms - age)} after a loss`,
    lock.limit && `${lock.permits_out} of ${lock.limit} permits out`,
    holders === 1 && t`${lock.election ? 'led' : 'held'} ${span(hold.held_ms + age)} by ${foreign(hold.owner)}`,
    holders > 1 && `${count(holders, 'holder')}, the longest for ${span(hold.held_ms + age)}`,
    !hold && !lock.delay_ms && (lock.waiting > 0 ? 'kept free for a waiter that needs many at once' : 'free now'),
    lock.waiting > 0 && `${waiting}, the first for ${span(lock.longest_wait_ms + age)}`,
    refusalWords(lock, age),
  ]);
}

/** Links to all that an owner holds, and its host if the label is `HOST:PID`. */
export function ownerWords(owner) {
  const host = owner.match(/^(\[.*\]|[^:]+):/)?.[1];
  return t`All holds of ${ownerLink(owner)}${host && t`, or of the host ${ownerLink(host)}`}`;
}

/** The other locks of an attempt at many at once. The API leaves out those that the caller may not read. */
export function otherLocks({ together_with: names = [], together_count: total }) {
  return joined([...names.map(lockLink), total > names.length && count(total - names.length, 'other lock')], ', ');
}

/** The slots of a hold, as `slot 2` or `slots 0-2, 5`. */
export function slotWords({ slots }) {
  if (!slots) return null;
  const firsts = slots.filter((slot, at) => slots[at - 1] !== slot - 1);
  const lasts = slots.filter((slot, at) => slots[at + 1] !== slot + 1);
  const ranges = firsts.map((first, at) => (first === lasts[at] ? first : `${first}-${lasts[at]}`));
  return `${slots.length === 1 ? 'slot' : 'slots'} ${ranges.join(', ')}`;
}

export function optionWords(attempt, age) {
  return [
    attempt.mode === 'shared' && 'shared',
    attempt.permits && count(attempt.permits, 'permit'),
    slotWords(attempt),
    attempt.session && t`in ${sessionLink(attempt.session)}`,
    attempt.together_count && t`at once with ${otherLocks(attempt)}`,
    attempt.period_ms && `runs once per ${exactSpan(attempt.period_ms)}`,
    attempt.delay_ms && `delay of ${exactSpan(attempt.delay_ms)} after a loss`,
    attempt.min_hold_ms && `minimum hold ${exactSpan(attempt.min_hold_ms)}`,
    attempt.max_left_ms && `maximum hold ends in ${span(attempt.max_left_ms - age)}`,
  ];
}

function holdingWords(lock) {
  const [first] = lock.holders;
  if (lock.limit) return `${lock.permits_out} of ${lock.limit} permits are out`;
  if (!first) return 'The lock is free';
  if (first.mode === 'shared') return `The lock is shared by ${count(lock.holders.length, 'reader')}`;
  if (isElection(lock)) return t`${foreign(first.owner)} leads this election (fence ${first.fence})`;
  return t`The lock is held by ${foreign(first.owner)} (fence ${first.fence})`;
}

/** Why the lock does not go on. */
export function whyWords(lock, age) {
  const { done, queue: [next] } = lock;
  const waiting = next ? t`${number(lock.queue_length)} waiting, and ${foreign(next.owner)} is next` : 'nobody waits';
  return joined([
    t`${holdingWords(lock)}; ${waiting}.`,
    next?.permits && `It needs ${count(next.permits, 'permit')}.`,
    next?.mode === 'exclusive' && lock.holders[0]?.mode === 'shared' && 'It writes, so all readers must finish first.',
    next?.together_count && t`It takes many locks at once and also needs ${otherLocks(next)}.`,
    lock.delay_ms && `A lost holder had asked for a delay: nobody gets the lock for ${span(lock.delay_ms - age)}.`,
    done && t`The run of this period was done by ${foreign(done.owner)} ${span(done.done_ms_ago + age)} ago.`,
    done && `The next run may start in ${span(done.next_in_ms - age)}.`,
  ], ' ');
}

export function eventWords(event) {
  if (event.name === undefined) return [tag('warn', foreign(event.event)), ' ', foreign(event.detail)];
  const isExplained = event.cause && (event.cause !== event.event || event.by);
  return [
    h(isLoss(event.cause) ? 'b.bad' : 'span', foreign(event.event.replace('_', ' '))), ' ',
    joined([
      lockLink(event.name),
      foreign(event.owner),
      slotWords(event),
      event.waited_ms && h('span.quiet', `waited ${exactSpan(event.waited_ms)}`),
      event.held_ms && h('span.quiet', `held ${exactSpan(event.held_ms)}`),
      isExplained && endingWords(event.cause, event),
    ]),
  ];
}
