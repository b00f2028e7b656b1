// Buttons, long lists and tables, which several views use.

import { h } from '../dom.js';
import { ROWS, ROWS_MAX, state } from '../state.js';
import { number } from '../text.js';

/** A button that calls `ACTIONS[action](value)`. */
export function button(label, action, value = '', attributes = {}) {
  return h('button', { type: 'button', 'data-key': action, 'data-action': action, value, ...attributes }, label);
}

export const choice = (label, action, value, chosen) => button(label, action, value, { 'aria-pressed': value === chosen });
export const copyButton = (what) => button(state.copied === what ? 'Copied' : `Copy ${what}`, 'copy', what);

/** The first rows of a list, how many more there are, and a button that shows up to 100. */
export function limited(id, items, total, toRow) {
  const isExpanded = state.expanded.has(id);
  const shown = items.slice(0, isExpanded ? 2 * ROWS_MAX : ROWS);
  const toggle = button(isExpanded ? 'Show fewer' : 'Show more', 'expand', id, { 'aria-expanded': isExpanded });
  const rest = total > shown.length && `and ${number(total - shown.length)} more `;
  return shown.length > 0 && h('div', { 'data-key': id },
    h('ul.rows', shown.map(toRow)),
    h('p.more', rest, items.length > ROWS && toggle));
}

/** A row is its key and its cells, and a cell its title and its content. On a phone each cell shows its title. */
export function table(name, headings, rows, currentKey) {
  const cell = ([title, content]) => h(content ? 'td' : 'td.empty', { 'data-label': title }, content);
  const toRow = ([key, cells]) => h('tr', { 'data-key': key, 'aria-current': key === currentKey ? 'true' : null }, cells.map(cell));
  return h(`table.${name}`, h('thead', h('tr', headings)), h('tbody', rows.map(toRow)));
}
