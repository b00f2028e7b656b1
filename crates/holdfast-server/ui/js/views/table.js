// The table of locks, and the tree of prefixes.

import { foreign, h, joined, quiet, row, tag } from '../dom.js';
import { address, lockLink, ownerLink } from '../links.js';
import { FILTERS, LIST_MAX, state } from '../state.js';
import { number, span } from '../text.js';
import { summaryKinds } from '../words.js';
import { button, choice, countColumn, meter, pageButtons, table } from './controls.js';

function holderCell({ hold, holders, silent, delay_ms: delayMs, blocked_by_key: isBlocked }, age) {
  if (isBlocked) return 'blocked by a Redis key';
  if (!hold) return h('span.quiet', delayMs ? `delayed for ${span(delayMs - age)}` : 'free');
  // The summary names only the oldest holder, which need not be the overdue one.
  if (silent && holders > 1) return [`${number(holders)} holders `, tag('bad', 'at least 1 overdue')];
  return [
    ownerLink(hold.owner),
    holders > 1 && ` and ${number(holders - 1)} more`,
    silent && [' ', tag('bad', 'overdue')],
  ];
}

function expiryCell(lock, age) {
  // A node of 0.14.0, which the console can reach during an upgrade, sends only the expiry of `hold`.
  const leftMs = lock.expires_in_ms ?? lock.hold.expires_in_ms;
  return leftMs === null ? 'never' : span(leftMs - age);
}

const progressCell = ({ no_progress_ms: ms, stuck }) => ms >= 1000 && h(stuck ? 'b.bad' : 'span', span(ms));

/** `order` is the column's order in the API. The lock and the holder share the width that the other columns leave. */
export const lockColumns = (age) => [
  {
    title: 'Lock',
    order: 'name',
    cell: (lock) => h('span.name', lockLink(lock.name), summaryKinds(lock)),
  },
  { title: 'Holder', cell: (lock) => holderCell(lock, age) },
  { title: 'No progress', order: 'contention', kind: 'span', cell: progressCell },
  { ...countColumn('Waiting', 'waiting'), order: 'waiting' },
  { ...countColumn('Refused', 'refused'), order: 'refused' },
  { ...countColumn('Lost', 'lost'), order: 'lost' },
  { title: 'Held for', order: 'held', kind: 'time', cell: ({ hold }) => hold && span(hold.held_ms + age) },
  { title: 'Expires', order: 'expiry', kind: 'time', cell: (lock) => lock.hold && expiryCell(lock, age) },
];

function sortable(column) {
  const { title, order } = column;
  if (order !== state.order) return { ...column, heading: order && button(title, 'sort', order) };
  const isAscending = ['name', 'expiry'].includes(order) !== Boolean(state.reverse);
  const label = [title, h('span', { 'aria-hidden': true }, isAscending ? ' ↑' : ' ↓')];
  return { ...column, heading: button(label, 'sort', order), sort: isAscending ? 'ascending' : 'descending' };
}

export const filtersView = () =>
  Object.entries(FILTERS).map(([filter, label]) => choice(label, 'filter', filter, state.filter));

export function listView({ locks }, age) {
  return locks.length > 0
    ? table(lockColumns(age).map(sortable), locks, ({ name }) => name)
    : quiet(state.after ? 'No locks are left on this page. See the earlier pages.' : 'No matching locks.');
}

/** The first locks of an overview, and a link to the list with these choices if there are more. */
export function matchesTable({ locks, totals }, age, choices) {
  const all = h(
    'a',
    { href: address({ ...choices, page: 'locks' }) },
    `and ${number(totals.locks - locks.length)} more`,
  );
  return [table(lockColumns(age), locks, ({ name }) => name), totals.locks > locks.length && h('p.more', all)];
}

export function pagesView({ totals, locks, next }) {
  const isCut = totals.locks > locks.length;
  return [
    isCut && `${number(locks.length)} of ${number(totals.locks)} locks `,
    isCut && state.order !== 'name' && state.limit < LIST_MAX && button('Show more', 'moreRows'),
    pageButtons(next),
  ];
}

function prefixRow(prefix, label, totals, below) {
  const facts =
    totals &&
    joined([
      `${number(totals.held)} held`,
      totals.stuck > 0 && h('span.bad', `${number(totals.stuck)} stuck`),
      totals.overdue > 0 && h('span.bad', `${number(totals.overdue)} overdue`),
    ]);
  const attributes = { 'aria-current': prefix === state.prefix ? 'true' : null, class: 'link' };
  return row(prefix, h('div.title', button(label, 'prefix', prefix, attributes), h('span.quiet', facts)), below);
}

/** The path from the root to the chosen prefix, and that prefix's children. */
export function treeView({ totals, prefixes, prefixes_total: total }) {
  const segments = state.prefix.match(/[^/:]*[/:]/g) ?? [];
  const childRow = ({ prefix, totals: own }) =>
    prefixRow(
      prefix,
      foreign(prefix.slice(state.prefix.length)),
      own,
      meter(own.held / Math.max(1, totals.held), 'slim'),
    );
  const level = (depth) => {
    const isLast = depth === segments.length;
    const children = h('ul', isLast ? prefixes.map(childRow) : level(depth + 1));
    const label = depth === 0 ? 'All locks' : foreign(segments[depth - 1]);
    return prefixRow(segments.slice(0, depth).join(''), label, isLast && totals, children);
  };
  return [
    h('ul.tree', level(0)),
    total > prefixes.length && h('p.more', `and ${number(total - prefixes.length)} more`),
  ];
}
