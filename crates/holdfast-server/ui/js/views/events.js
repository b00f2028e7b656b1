// The list of recent events.

import { foreign, h, quiet } from '../dom.js';
import { EVENTS_MAX, now, state } from '../state.js';
import { moment, span } from '../text.js';
import { eventWords } from '../words.js';
import { button, choice } from './controls.js';

/** One stream follows one of the patterns that the caller may read. */
export function scopesView() {
  const { read } = state.permissions;
  const scopes = read.map((pattern) => choice(foreign(pattern), 'scope', pattern, state.scope));
  return !read.includes('*') && h('div.buttons', h('span.quiet', 'Events for'), scopes);
}

export const eventChoicesView = () => [
  choice('All', 'eventFilter', 'all', state.eventFilter),
  choice('Cluster', 'eventFilter', 'cluster', state.eventFilter),
  button(state.paused ? 'Resume' : 'Pause', 'pause'),
];

export const allEvents = () => [...state.events, ...state.clusterEvents];

export function eventsView() {
  const events = (state.paused ?? allEvents()).filter(
    (event) => state.eventFilter === 'all' || event.name === undefined,
  );
  const newest = events
    .sort((a, b) => a.at - b.at)
    .slice(-EVENTS_MAX)
    .reverse();
  const toRow = (event) =>
    h(
      'li.event',
      { 'data-key': event.seq ?? event.detail },
      h('span.quiet', moment(new Date(event.unixMs).toISOString()), `, ${span(now() - event.at, 1)} ago`),
      h('span', eventWords(event)),
    );
  return newest.length > 0 ? h('ul.rows', newest.map(toRow)) : quiet('No events yet.');
}
