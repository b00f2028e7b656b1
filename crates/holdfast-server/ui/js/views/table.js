// The table of locks, the list of sessions, and the tree of prefixes.

import { foreign, h, joined, quiet, row, tag } from '../dom.js';
import { lockLink, ownerLink, sessionLink } from '../links.js';
import { isNarrowed, LIST_MAX, state } from '../state.js';
import { count, exactSpan, number, span } from '../text.js';
import { liveness, summaryKinds, who } from '../words.js';
import { meter } from './charts.js';
import { button, table } from './controls.js';

const orDash = (amount, format = number) => (amount > 0 ? format(amount) : null);

function holderCell({ hold, holders, silent, delay_ms: delayMs }, age) {
  if (!hold) return h('span.quiet', delayMs ? `delayed for ${span(delayMs - age)}` : 'free');
  return [ownerLink(hold.owner), holders > 1 && ` and ${number(holders - 1)} more`, silent && [' ', tag('bad', 'silent')]];
}

/** The title of each column, its order in the API, and its cell. */
const COLUMNS = [
  ['Lock', 'name', (lock) => h('span.name', lockLink(lock.name), summaryKinds(lock))],
  ['Holder', null, holderCell],
  ['Held for', 'held', ({ hold }, age) => hold && span(hold.held_ms + age)],
  ['Waiting', 'waiting', (lock) => orDash(lock.waiting)],
  ['Refused', 'refused', (lock) => orDash(lock.refused)],
  ['Waited', 'waited', (lock, age) => orDash(lock.waited_ms + lock.waiting * age, exactSpan)],
  ['Lost', 'lost', (lock) => orDash(lock.lost)],
];

function heading([title, order]) {
  const isAscending = (order === 'name') !== state.isReversed;
  const isSorted = order === state.order;
  const label = [title, isSorted && h('span', { 'aria-hidden': true }, isAscending ? ' ↑' : ' ↓')];
  const direction = isAscending ? 'ascending' : 'descending';
  return h('th', { scope: 'col', 'aria-sort': isSorted ? direction : null }, order ? button(label, 'sort', order) : title);
}

function sessionsView({ sessions }, age) {
  const sessionRow = (session) => row(session.id,
    h('p.name', sessionLink(session.id), ' of ', who(session)),
    quiet(`holds ${count(session.held, 'lock')}, waits for ${session.waiting} · ${liveness(session, age).fact}`));
  return [
    isNarrowed() && quiet('The search and the prefix do not narrow this list.'),
    sessions.length > 0 ? h('ul.rows', sessions.map(sessionRow)) : quiet('No sessions.'),
  ];
}

export function listView({ locks, sessionList }, age) {
  if (sessionList) return sessionsView(sessionList, age);
  const rows = locks.map((lock) => [lock.name, COLUMNS.map(([title, , cell]) => [title, cell(lock, age)])]);
  return locks.length > 0 ? table('locks', COLUMNS.map(heading), rows, state.selected?.lock) : quiet('No locks.');
}

export function pagesView({ totals, locks, next, sessionList }) {
  const isCut = !sessionList && totals.locks > locks.length;
  const after = sessionList ? sessionList.next : next;
  return [
    isCut && `${number(locks.length)} of ${number(totals.locks)} locks `,
    isCut && state.order !== 'name' && state.limit < LIST_MAX && button('Show more', 'moreRows'),
    state.pages.length > 0 && button('Previous page', 'previousPage'),
    after && button('Next page', 'nextPage', after),
  ];
}

function prefixRow(prefix, label, totals, below) {
  const facts = totals && joined([
    `${number(totals.held)} held`,
    totals.waiting > 0 && h(totals.waiting > totals.standby ? 'span.warn' : 'span', `${number(totals.waiting)} waiting`),
    totals.refused > 0 && h('span.warn', `${number(totals.refused)} refused`),
    totals.lost > 0 && h('span.bad', `${number(totals.lost)} lost`),
  ]);
  const attributes = { 'aria-current': prefix === state.prefix ? 'true' : null, class: 'link' };
  return row(prefix, h('div.title', button(label, 'prefix', prefix, attributes), h('span.quiet', facts)), below);
}

/** The path from the root to the chosen prefix, and the children of that. */
export function treeView({ totals, prefixes, prefixes_total: total }) {
  const segments = state.prefix.match(/[^/:]*[/:]/g) ?? [];
  const childRow = ({ prefix, totals: own }) => prefixRow(
    prefix, foreign(prefix.slice(state.prefix.length)), own, meter(own.held / Math.max(1, totals.held), 'slim'));
  const level = (depth) => {
    const isLast = depth === segments.length;
    const children = h('ul', isLast ? prefixes.map(childRow) : level(depth + 1));
    const label = depth === 0 ? 'All locks' : foreign(segments[depth - 1]);
    return prefixRow(segments.slice(0, depth).join(''), label, isLast && totals, children);
  };
  return [h('ul.tree', level(0)), total > prefixes.length && h('p.more', `and ${number(total - prefixes.length)} more`)];
}
