// Describes locks, holders and events in sentences.

import { foreign, h, joined, present, t, tag } from './dom.js';
import { lockLink, ownerLink, sessionLink } from './links.js';
import { isTake } from './liveness.js';
import { count, exactSpan, number, span } from './text.js';

const CAUSES = new Map(
  Object.entries({
    released: 'released',
    expired: 'expired without a release',
    forced: 'forced',
    deleted: 'deleted by another Redis connection',
    abandoned: 'abandoned: its client disconnected',
    unclaimed: 'taken back: its node did not respond',
    handed_over: 'handed over to the next leader',
    session_expired: 'expired with its session',
    session_ended: 'released with its session',
    wait_timeout: 'its wait timed out',
    limit_changed: 'the limit was lowered',
    quota_full: 'the caller has reached its quota',
    wrong_cluster: 'the cluster no longer owns the name',
    already_done: 'the job already ran in this period',
  }),
);
const isLoss = (cause) => ['expired', 'session_expired', 'forced'].includes(cause);

export function endingWords(cause, { by, reason }) {
  return [
    h(isLoss(cause) ? 'span.bad' : 'span', CAUSES.get(cause) ?? foreign(cause)),
    by && t` by ${foreign(by)}: “${foreign(reason)}”`,
  ];
}

/** Whether a `once` hold completed its run. Other holds have no `done`. */
export const runWords = ({ done }) =>
  done !== undefined && (done ? tag('good', 'run completed') : tag('warn', 'run incomplete'));

export const who = ({ owner, caller }) => [h('b', foreign(owner)), caller && t` · caller ${foreign(caller)}`];

export function kindsOf(lock) {
  const attempts = [...lock.holders, ...lock.queue];
  return present([
    lock.holders.some(isTake) && 'Redis',
    lock.election && 'election',
    lock.limit && 'permits',
    lock.holders[0]?.mode === 'shared' && 'shared',
    attempts.some((attempt) => attempt.session) && 'session',
    attempts.some((attempt) => attempt.together_count) && 'multiple locks',
    (lock.done || attempts.some((attempt) => attempt.period_ms)) && 'once per period',
    lock.delay_ms > 0 && 'delay',
  ]).map((kind) => [' ', tag('quiet', kind)]);
}

/** The tags for a lock in a table, where only its summary is known. */
export function summaryKinds(lock) {
  const kinds = [
    lock.redis && 'Redis',
    lock.election && 'election',
    lock.limit && 'permits',
    lock.hold?.session && 'session',
    lock.delay_ms && 'delay',
  ];
  return kinds.filter(Boolean).map((kind) => [' ', tag('quiet', kind)]);
}

export function refusalWords(lock, age) {
  if (lock.last_refused_owner === null) return null;
  const times =
    lock.refused_during_hold > 0 && lock.refused_during_hold >= lock.refused
      ? `${count(lock.refused_during_hold, 'refusal')} during this hold`
      : `${count(lock.refused, 'refusal')} in the last hour`;
  return t`${times}; ${foreign(lock.last_refused_owner)} was refused ${span(lock.last_refused_ms_ago + age, 1)} ago`;
}

const isIpv6 = (text) => /^[\da-f:.]+$/i.test(text) && URL.canParse(`http:[${text}]`);

/** The `HOST` of a label `HOST:PID`, as the node finds it. The colons of an IPv6 address separate nothing. */
export function hostOf(owner) {
  const parts = owner.split(':');
  const starts = parts.map((_, at) => parts.slice(0, at + 1).join(':'));
  const withAddress = starts.findLast((start) => isIpv6(start.slice(parts[0].lastIndexOf('@') + 1)));
  return owner.match(/^[^:]*\[.*?\]/)?.[0] ?? withAddress ?? (parts[0] || owner);
}

/** Links to the holds of an owner, and to those of its host if the label is `HOST:PID`. */
export function ownerWords(owner) {
  const host = hostOf(owner);
  return t`All holds of ${ownerLink(owner)}${host !== owner && t`, or of the host ${ownerLink(host)}`}`;
}

/** The other locks of an attempt that acquires several together. The API leaves out those that the caller may not read. */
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
    attempt.together_count && t`together with ${otherLocks(attempt)}`,
    // With a cron schedule, `period_ms` is only the time that was left in the period.
    attempt.period_ms && 'runs once per period',
    attempt.delay_ms && `delay of ${exactSpan(attempt.delay_ms)} after a loss`,
    attempt.min_hold_ms && `minimum hold ${exactSpan(attempt.min_hold_ms)}`,
    attempt.max_left_ms && `maximum hold ends in ${span(attempt.max_left_ms - age)}`,
  ];
}

function holdingWords(lock, age) {
  if (lock.plain_key) {
    const leftMs = lock.plain_key.expires_in_ms;
    return `A Redis key with this name blocks the lock (${leftMs === null ? 'no TTL' : `${span(leftMs - age)} left`})`;
  }
  const [first] = lock.holders;
  if (lock.limit) return `${lock.permits_out} of ${lock.limit} permits are in use`;
  if (!first) return lock.delay_ms ? 'The lock has no holder' : 'The lock is free';
  if (first.mode === 'shared') return `The lock is shared by ${count(lock.holders.length, 'reader')}`;
  if (lock.election) return t`${foreign(first.owner)} leads this election (fence ${first.fence})`;
  return t`The lock is held by ${foreign(first.owner)} (fence ${first.fence})`;
}

/** The record of a completed run can outlast its period, and even the start of the next run. */
function doneWords({ owner, fence, done_ms_ago: agoMs, next_in_ms: nextMs }, age) {
  const ago = span(agoMs + age);
  return nextMs > age
    ? t`This period's run was completed by ${foreign(owner)} ${ago} ago. The next run may start in ${span(nextMs - age)}.`
    : t`The job was last done by ${foreign(owner)} (fence ${fence}), ${ago} ago.`;
}

/** Explains who holds the lock and what its waiters are waiting for. */
export function whyWords(lock, age) {
  const {
    done,
    queue: [next],
  } = lock;
  const waiting = joined(
    [
      next && t`${number(lock.queue_length)} waiting, and ${foreign(next.owner)} is next`,
      lock.redis_waiting && `${number(lock.redis_waiting)} waiting at the Redis port`,
    ],
    '; ',
  );
  return joined(
    [
      t`${holdingWords(lock, age)}; ${waiting.length > 0 ? waiting : 'no waiters'}.`,
      lock.plain_key && 'To remove the key, send DEL to the Redis port.',
      next?.permits && `The next waiter needs ${count(next.permits, 'permit')}.`,
      next?.mode === 'exclusive' &&
        lock.holders[0]?.mode === 'shared' &&
        'The next waiter is a writer, so all readers must finish first.',
      next?.together_count && t`The next waiter also needs ${otherLocks(next)}.`,
      lock.delay_ms &&
        `The holder that lost the lock asked for a delay, so it will not be granted for another ${span(lock.delay_ms - age)}.`,
      done && doneWords(done, age),
    ],
    ' ',
  );
}

export function eventWords(event) {
  if (event.name === undefined) return [tag('warn', foreign(event.event)), ' ', foreign(event.detail)];
  const isExplained = event.cause && (event.cause !== event.event || event.by);
  return [
    h(isLoss(event.cause) ? 'b.bad' : 'span', foreign(event.event.replace('_', ' '))),
    ' ',
    joined([
      lockLink(event.name),
      foreign(event.owner),
      slotWords(event),
      event.waited_ms && h('span.quiet', `waited ${exactSpan(event.waited_ms)}`),
      event.held_ms && h('span.quiet', `held ${exactSpan(event.held_ms)}`),
      isExplained && endingWords(event.cause, event),
      runWords(event),
    ]),
  ];
}
