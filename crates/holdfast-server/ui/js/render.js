// Draws all of `state`.

import { byId, foreign, quiet, show } from './dom.js';
import { elapsed, isLive, isUnreachable, mayRead, state } from './state.js';
import { attentionView, hintsView, totalsView } from './views/attention.js';
import { activityView } from './views/charts.js';
import { button, choice } from './views/controls.js';
import { detailView } from './views/detail.js';
import { renderEnding } from './views/end_form.js';
import { eventsView, scopesView } from './views/events.js';
import { callerView, freshnessView, healthView, problemsView } from './views/header.js';
import { membersView } from './views/members.js';
import { listView, pagesView, treeView } from './views/table.js';

/** The parts of the page that show the overview, by their ids. */
const OVERVIEW = { totals: totalsView, attention: attentionView, activity: activityView, tree: treeView, list: listView };

function renderBoard() {
  const { overview, list, order, eventFilter, paused } = state;
  show('hints', hintsView());
  show('scopes', scopesView());
  for (const [id, view] of Object.entries(OVERVIEW)) {
    const substitute = overview?.refusal ? foreign(overview.refusal) : 'Loading…';
    show(id, overview?.totals ? view(overview, elapsed(overview)) : quiet(substitute));
  }
  show('list-pages', overview?.totals && pagesView(overview));
  show('detail', detailView());
  show('members', membersView());
  show('list-choice',
    choice('Most contended first', 'rank', 'contention', list === 'locks' && order),
    choice('Sessions', 'rank', 'sessions', list));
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
  for (const id of ['sections', 'board']) byId(id).hidden = !mayRead();
  byId('board').classList.toggle('stale', !isLive() && state.failure !== null);
  if (mayRead()) renderBoard();
  else for (const id of [...Object.keys(OVERVIEW), 'hints', 'scopes', 'detail', 'members', 'list-pages', 'events']) show(id);
  if (state.ending) renderEnding();
  // A row that moves loses the focus.
  if (focused?.isConnected && focused !== document.activeElement) focused.focus({ preventScroll: true });
}
