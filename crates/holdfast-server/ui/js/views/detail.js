// The selected lock, session or owner.

import { writeJson } from '../api.js';
import { afterHold, connectionWords } from '../consequences.js';
import { foreign, h, INVISIBLE, joined, markOf, quiet, row, t, tag } from '../dom.js';
import { lockLink } from '../links.js';
import { isOnStandby, isOverdue, isTake, livenessLine, renewalWords } from '../liveness.js';
import { elapsed, hasNoLeader, mayOperate, state } from '../state.js';
import { count, exactSpan, holdsAndWaits, moment, span } from '../text.js';
import {
  endingWords,
  kindsOf,
  optionWords,
  ownerWords,
  refusalWords,
  runWords,
  slotWords,
  who,
  whyWords,
} from '../words.js';
import { button, copyButton, limited, placeholder } from './controls.js';
import { matchesTable } from './table.js';

const DANGEROUS = { 'aria-haspopup': 'dialog', class: 'danger' };

function endButton(lock, kind, value, owner) {
  const label = `End this ${kind} of ${owner.replace(INVISIBLE, markOf)}`;
  const attributes = { 'aria-label': label, 'aria-haspopup': 'dialog', class: kind === 'hold' ? 'danger' : null };
  return (
    mayOperate(lock.name) && button(`End this ${kind}…`, kind === 'hold' ? 'endHold' : 'endWait', value, attributes)
  );
}

function holderRow(lock, holder, age) {
  const metadata = writeJson(holder.metadata);
  return row(
    holder.fence,
    h('div.title', h('span', who(holder)), endButton(lock, 'hold', holder.fence, holder.owner)),
    livenessLine(holder, age),
    quiet(
      joined([
        t`held for ${span(holder.held_ms + age)}${holder.since && t`, since ${moment(holder.since)}`}`,
        `fence ${holder.fence}`,
        ...optionWords(holder, age),
      ]),
    ),
    !isTake(holder) &&
      !['{}', 'null'].includes(metadata) &&
      quiet(lock.election ? 'value ' : 'metadata ', h('code', foreign(metadata))),
    !hasNoLeader() && h('p', h('span.quiet', 'If you end this hold: '), afterHold(lock, holder, age)),
    quiet(ownerWords(holder.owner)),
  );
}

function waiterRow(lock, waiter, at, age) {
  const facts = joined([`for ${span(waiter.waiting_ms + age)}`, ...optionWords(waiter, age)]);
  return row(
    waiter.owner,
    h(
      'div.title',
      h(
        'span',
        h('span.quiet', `${at + 1}. `),
        who(waiter),
        ' ',
        h('span.quiet', facts),
        ' ',
        at === 0 && tag('quiet', 'next'),
        isOnStandby(lock, waiter) && [' ', tag('quiet', 'standby')],
      ),
      endButton(lock, 'wait', waiter.owner, waiter.owner),
    ),
  );
}

function redisWaiterRow(waiter, age) {
  return row(
    waiter.owner,
    who(waiter),
    ' ',
    h('span.quiet', t`${foreign(waiter.method)} for ${span(waiter.waiting_ms + age)}`),
  );
}

function pastRow(hold) {
  return row(
    hold.fence,
    h('p', who(hold), ' ', endingWords(hold.ended, hold), ' ', runWords(hold)),
    quiet(
      joined([`after ${exactSpan(hold.held_ms)}`, hold.at && moment(hold.at), `fence ${hold.fence}`, slotWords(hold)]),
    ),
  );
}

function lockView({ lock, history, summary, matches }, age) {
  const refusals = summary && refusalWords(summary, age);
  const { holders, queue } = lock;
  const [holding, waiting] = lock.election
    ? ['Leader', 'Candidates']
    : [holders.length > 1 ? 'Holders' : 'Holder', 'Waiting'];
  const overdueFirst = holders.toSorted((a, b) => isOverdue(b) - isOverdue(a));
  const stuck = summary?.stuck && h('b.bad', `No progress for ${span(summary.no_progress_ms)}. `);
  const endings = history?.endings ?? [];
  const noHistory = matches
    ? 'No holds are recorded under this exact name. Free locks are only found by their full name, including any prefix.'
    : 'No earlier holds are recorded.';
  return [
    h('p.why', { 'data-key': 'why' }, stuck, whyWords(lock, age), refusals && t` ${refusals}.`),
    holders.length > 0 && h('h3', holding),
    limited('holders', overdueFirst, holders.length, (holder) => holderRow(lock, holder, age)),
    queue.length > 0 && h('h3', waiting),
    limited('queue', queue, lock.queue_length, (waiter, at) => waiterRow(lock, waiter, at, age)),
    lock.redis_waiting > 0 && h('h3', 'Waiting at the Redis port'),
    limited('redis', lock.redis_waiters ?? [], lock.redis_waiting, (waiter) => redisWaiterRow(waiter, age)),
    h('h3', 'History'),
    limited('history', endings, endings.length, pastRow) || quiet(noHistory),
    history?.next && quiet(t`${h('code', 'holdfast history')} lists older holds.`),
  ];
}

function sessionView({ session }, age) {
  const locks = [...session.holds, ...session.waits];
  const mayEnd =
    state.permissions.operate.includes('*') || (locks.length > 0 && !session.hidden && locks.every(mayOperate));
  const names = (title, list) =>
    list.length > 0 && [h('h3', title), limited(title, list, list.length, (name) => row(name, lockLink(name)))];
  return [
    h('p.why', t`${who(session)} keeps these locks with one renewal. When the session ends, they are all released.`),
    livenessLine(session, age),
    names('Holds', session.holds),
    names('Waiting for', session.waits),
    session.hidden > 0 && quiet(`You do not have permission to read ${count(session.hidden, 'more lock')}.`),
    quiet(ownerWords(session.owner)),
    mayEnd && h('p', button('End this session…', 'endSession', '', DANGEROUS)),
  ];
}

function ownerView({ holds: all }) {
  const { holds, waits, holds_total: held, waits_total: waiting } = all;
  const { owner } = state.selected;
  const toRow = ({ name, owner: label, fence, ...hold }) =>
    row(
      `${name} ${fence ?? label}`,
      h(
        'div.title',
        h('span.name', lockLink(name)),
        h('span.quiet', joined([foreign(label), fence && `fence ${fence}`, fence && renewalWords(hold)])),
      ),
    );
  const mayEnd = [...holds, ...waits].some(({ name }) => mayOperate(name));
  const among = state.permissions.read.includes('*') ? '' : ', among the locks that you can read';
  return [
    h('p.why', t`${foreign(owner)} has ${holdsAndWaits(held, waiting)} in queues${among}. ${connectionWords(all)}`),
    mayEnd && h('p', button('End all holds and waits…', 'endOwner', '', DANGEROUS)),
    held > 0 && h('h3', 'Holds'),
    limited('owned', holds, held, toRow),
    waiting > 0 && h('h3', 'Waiting for'),
    limited('awaited', waits, waiting, toRow),
  ];
}

export const outcomeView = () => state.outcome && h(`p.banner.${state.outcome.tone}`, foreign(state.outcome.text));

export function detailView() {
  const { selected, detail, outcome } = state;
  const title = (...text) => h('h2', { id: 'detail-title' }, text);

  const hasMatches = detail?.matches?.totals?.locks > 0;
  const [[kind, value]] = Object.entries(selected);
  const name = [{ session: 'Session ', owner: 'Owner ' }[kind], foreign(value)];
  return [
    h('div.title', title(name, detail?.lock && kindsOf(detail.lock)), copyButton('link')),
    outcomeView(),
    !detail && placeholder(),
    detail?.refusal && !outcome && h('p.banner.warn', foreign(detail.refusal)),
    hasMatches && [
      h(
        'p.banner.warn',
        t`No ${kind} with exactly this name is in use. These locks match ${foreign(detail.matches.search)}:`,
      ),
      matchesTable(detail.matches, elapsed(detail), { find: detail.matches.search }),
    ],
    detail?.lock && !hasMatches && lockView(detail, elapsed(detail)),
    detail?.holds && !hasMatches && ownerView(detail),
    detail?.session && sessionView(detail, elapsed(detail)),
  ];
}
