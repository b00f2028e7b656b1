// Buttons, long lists and charts, which several views use.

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

/** A bar chart with `slots` bars. The last value is at the right edge. */
export function chart(values, slots, top, label, tone = '') {
  const bar = (value, at) => `M${slots - values.length + at} 100v-${Math.max(4, (100 * value) / top)}h.8V100z`;
  const bars = values.map((value, at) => (value > 0 ? bar(value, at) : '')).join('');
  const attributes = { viewBox: `0 0 ${slots} 100`, preserveAspectRatio: 'none', role: 'img', 'aria-label': label };
  return h(`svg.chart.${tone}`, attributes, h('path', { d: bars }));
}
