// Buttons, tiles, meters, long lists and tables, which several views use.

import { foreign, h, quiet, t } from '../dom.js';
import { isUnreachable, ROWS, ROWS_MAX, state } from '../state.js';
import { number } from '../text.js';

/** A button that calls `ACTIONS[action](value)`. */
export function button(label, action, value = '', attributes = {}) {
  return h('button', { type: 'button', 'data-key': action, 'data-action': action, value, ...attributes }, label);
}

export const choice = (label, action, value, chosen) =>
  button(label, action, value, { 'aria-pressed': value === chosen });
export const copyButton = (what) => button(state.copied === what ? 'Copied' : `Copy ${what}`, 'copy', what);

/** Stands in for data that has not arrived, with the node's explanation if it gave one. */
export function placeholder() {
  const { readError } = state;
  if (!readError || isUnreachable()) return quiet('Loading…');
  return quiet(t`No data yet. ${foreign(readError.node)} responded: ${foreign(readError.message)}`);
}

/** The first rows of a list, how many more there are, and a button that shows up to 100. */
export const limited = (id, items, total, toRow) =>
  shortened(id, items, total, (shown) => h('ul.rows', shown.map(toRow)));

/** Like `limited`, but `draw` renders the rows. `isCut` means that there may be more than `total`. */
export function shortened(id, items, total, draw, isCut = false) {
  const isExpanded = state.expanded.has(id);
  const shown = items.slice(0, isExpanded ? 2 * ROWS_MAX : ROWS);
  const toggle = button(isExpanded ? 'Show fewer' : 'Show more', 'expand', id, { 'aria-expanded': isExpanded });
  const rest =
    (total > shown.length || isCut) &&
    `and ${isCut ? 'at least ' : ''}${number(Math.max(1, total - shown.length))} more `;
  return (
    shown.length > 0 && h('div', { 'data-key': id }, draw(shown), h('p.more', rest, items.length > ROWS && toggle))
  );
}

/**
 * A column has a `title` and a `cell` function, and may have a `kind` and a `heading`. Its kind sets its width, so no
 * content moves it. On a phone each cell shows its title.
 */
export function table(columns, items, keyOf) {
  const toHeading = ({ title, kind = '', heading, sort = null }) =>
    h(`th.${kind}`, { scope: 'col', 'aria-sort': sort }, heading ?? title);
  const toCell = ({ title, kind = '' }, content) =>
    h(`td.${kind}.${content ? '' : 'empty'}`, { 'data-label': title }, content);
  const toRow = (item) =>
    h(
      'tr',
      { 'data-key': keyOf(item) },
      columns.map((column) => toCell(column, column.cell(item))),
    );
  return h('table.list', h('thead', h('tr', columns.map(toHeading))), h('tbody', items.map(toRow)));
}

/** A column of counts, in which 0 is left out. */
export const countColumn = (title, field) => ({
  title,
  kind: 'number',
  cell: (item) => item[field] > 0 && number(item[field]),
});

export const pageButtons = (next) => [
  state.after && button(state.earlier.length > 0 ? 'Previous page' : 'First page', 'previousPage'),
  next && button('Next page', 'nextPage', next),
];

export function tile({ label, amount, note, tone = '', href = null }) {
  return h(
    href ? 'a.tile' : 'div.tile',
    { href },
    h('span.label', label),
    h(`b.amount.${tone}`, amount),
    h('span.quiet', note),
  );
}

/** A bar that is filled to a fraction between 0 and 1. It only repeats the numbers beside it. */
export function meter(share, style = '') {
  const attributes = { viewBox: '0 0 1 1', preserveAspectRatio: 'none', 'aria-hidden': true };
  return h(`svg.meter.${style}`, attributes, h('rect', { width: share.toFixed(3), height: 1 }));
}
