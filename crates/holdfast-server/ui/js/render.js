// Draws all of `state`.

import { byId, foreign, quiet, show } from './dom.js';
import { elapsed, isLive, isUnreachable, mayRead, state } from './state.js';
import {
  activityView, attentionView, eventsView, listView, membersView, pagesView, scopesView,
} from './views/board.js';
import { button, choice } from './views/controls.js';
import { detailView } from './views/detail.js';
import { renderEnding } from './views/end_form.js';
import { callerView, freshnessView, healthView, problemsView } from './views/header.js';

function renderBoard() {
  const { overview, list, eventFilter, paused } = state;
  show('scopes', scopesView());
  for (const [id, view] of [['attention', attentionView], ['activity', activityView], ['list', listView]]) {
    const substitute = overview?.refusal ? foreign(overview.refusal) : 'Loading…';
    show(id, overview?.waiting ? view(overview, elapsed(overview)) : quiet(substitute));
  }
  show('list-pages', overview?.list && pagesView(overview.list));
  show('detail', detailView());
  show('members', membersView());
  show('list-choice',
    choice('Longest held', 'list', 'held', list),
    choice('By name', 'list', 'name', list),
    choice('Sessions', 'list', 'sessions', list));
  show('events-choice',
    choice('All', 'eventFilter', 'all', eventFilter),
    choice('Cluster', 'eventFilter', 'cluster', eventFilter),
    button(paused ? 'Resume' : 'Pause', 'pause'));
  show('events', eventsView());
}

/** Screen readers are told of outcomes and of changes of health, not of each event. */
export const announce = (text) => show('announcement', foreign(text));

function renderTitle() {
  const health = isUnreachable() ? 'unreachable' : state.cluster?.health.status;
  const title = health && !document.hidden ? `Holdfast: ${health}` : 'Holdfast';
  if (document.title === title) return;
  document.title = title;
  if (health) announce(`The cluster is ${health}.`);
}

export function render() {
  const focused = document.activeElement;
  if (isLive()) state.currentAt = state.heardAt;
  renderTitle();
  show('health', healthView());
  show('freshness', freshnessView());
  show('caller', callerView());
  show('problems', problemsView());
  byId('sign-in').hidden = !(state.isSigningIn || (state.rights && !mayRead()));
  byId('board').hidden = !mayRead();
  byId('board').classList.toggle('stale', !isLive() && state.failure !== null);
  if (mayRead()) renderBoard();
  else for (const id of ['scopes', 'attention', 'detail', 'activity', 'members', 'list', 'events']) show(id);
  if (state.ending) renderEnding();
  // A row that moves loses the focus.
  if (focused?.isConnected && focused !== document.activeElement) focused.focus({ preventScroll: true });
}
