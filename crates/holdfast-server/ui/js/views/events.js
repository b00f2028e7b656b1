// The list of recent events.

import { foreign, h, quiet, t } from '../dom.js';
import {
  EVENTS_MAX,
  eventScopes,
  hasNoLeader,
  isEventOf,
  isLive,
  isNarrowed,
  now,
  shownSearch,
  state,
} from '../state.js';
import { moment, number, span } from '../text.js';
import { eventWords } from '../words.js';
import { button, choice } from './controls.js';

/** One stream follows one of the patterns that the caller may read. */
export function scopesView() {
  const scopes = eventScopes().map((pattern) => choice(foreign(pattern), 'scope', pattern, state.scope));
  return !state.permissions.read.includes('*') && h('div.buttons', h('span.quiet', 'Events for'), scopes);
}

export const eventChoicesView = () => [
  choice('All', 'eventFilter', 'all', state.eventFilter),
  choice('Cluster', 'eventFilter', 'cluster', state.eventFilter),
  button(state.paused ? 'Resume' : 'Pause', 'pause'),
];

export const allEvents = () => [...state.events, ...state.clusterEvents];

/** Says why the list has no lock events. The console knows only those of one pattern, up to a pause. */
function emptyWords() {
  const { isLoadingEvents, lookBack, paused, scope } = state;
  if (paused) return 'The list was paused before any lock events arrived.';
  if (isLoadingEvents) return 'Loading…';
  const pattern = scope !== '*' && t` for ${foreign(scope)}`;
  return isNarrowed() || lookBack ? t`No lock events were found${pattern}.` : t`No lock events yet${pattern}.`;
}

/** Says which lock events the list leaves out. `events` are those that it shows. */
function gapLines(events) {
  const { failure, isStreaming, lookBack } = state;
  const why = hasNoLeader() ? 'the node has no leader' : 'the console is not connected';
  const outage = failure && !isLive() && h('p.warn', `Events cannot be read while ${why}, so some may be missing.`);
  if (!isStreaming && state.seq === null) return outage || quiet('Loading…');
  if (state.eventFilter !== 'all') return outage;
  const since = lookBack?.unixMs && t`, back to ${moment(new Date(lookBack.unixMs).toISOString())}`;
  const extent =
    lookBack &&
    t`The console looked only at the cluster's last ${number(lookBack.events)} events${since}, and at those that followed.`;
  const older = t`${h('code', 'holdfast watch --since 0')} lists all that the cluster still has.`;
  return [
    outage,
    !outage && !events.some((event) => event.name) && quiet(emptyWords()),
    events.length >= EVENTS_MAX
      ? quiet(t`Only the newest ${EVENTS_MAX} are shown. ${older}`)
      : lookBack && quiet(extent, ' ', older),
  ];
}

export function eventsView() {
  const search = shownSearch();
  const events = (state.paused ?? allEvents()).filter(
    (event) => event.name === undefined || (state.eventFilter === 'all' && isEventOf(event, search)),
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
  return [gapLines(newest), newest.length > 0 && h('ul.rows', newest.map(toRow))];
}
