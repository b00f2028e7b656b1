// Draws all of `state`.

import { byId, foreign, quiet, show } from './dom.js';
import { elapsed, isLive, mayRead, state } from './state.js';
import { attentionView, hintsView, lossesView, matchesView, totalsView } from './views/attention.js';
import { chartsNote, drawCharts, rangesView } from './views/charts.js';
import { placeholder } from './views/controls.js';
import { detailView, outcomeView } from './views/detail.js';
import { renderEnding } from './views/end_form.js';
import { eventChoicesView, eventsView, scopesView } from './views/events.js';
import { callerView, freshnessView, healthView, healthWord, navigationView } from './views/header.js';
import { membersView } from './views/members.js';
import { problemsView } from './views/problems.js';
import { redisView } from './views/redis.js';
import { sessionsView } from './views/sessions.js';
import { filtersView, listView, pagesView, treeView } from './views/table.js';

/** A view of one response in `state`, which may be missing or an error. */
const of = (field, view) => () => {
  const response = state[field];
  if (response?.refusal) return quiet(foreign(response.refusal));
  return response ? view(response, elapsed(response)) : placeholder();
};

/** The view of each element, by its id. Only those of the page that is shown are drawn. */
const VIEWS = {
  pages: navigationView,
  hints: () => [state.page !== 'detail' && outcomeView(), hintsView()],
  totals: of('overview', totalsView),
  attention: of('overview', attentionView),
  matches: () => state.overview?.totals && matchesView(state.overview, elapsed(state.overview)),
  ranges: rangesView,
  'charts-note': () => state.overview?.totals && chartsNote(state.overview),
  losses: of('overview', lossesView),
  detail: detailView,
  filters: filtersView,
  list: of('overview', listView),
  'list-pages': () => state.overview?.totals && pagesView(state.overview),
  tree: of('overview', treeView),
  sessions: of('sessions', sessionsView),
  redis: of('redis', redisView),
  members: membersView,
  'events-choice': eventChoicesView,
  scopes: scopesView,
  events: eventsView,
};

function renderPage() {
  for (const part of document.querySelectorAll('[data-page]')) part.hidden = part.dataset.page !== state.page;
  for (const [id, view] of Object.entries(VIEWS)) show(id, !byId(id).closest('[hidden]') && view());
  drawCharts(state.page === 'overview' && state.overview);
}

/** Screen readers are told of outcomes and of changes of health, not of each event. */
export const announce = (text) => show('announcement', foreign(text));

function renderTitle() {
  const health = healthWord();
  const title = health && !document.hidden ? `Holdfast: ${health}` : 'Holdfast';
  if (document.title === title) return;
  document.title = title;
  if (health) announce(`Health: ${health}.`);
}

export function render() {
  const focused = document.activeElement;
  if (isLive()) Object.assign(state, { currentAt: state.heardAt, currentId: state.cluster?.node_id, isAgeKnown: true });
  renderTitle();
  show('health', healthView());
  show('freshness', freshnessView());
  show('caller', callerView());
  show('problems', problemsView());
  byId('sign-in').hidden = !(state.isSigningIn || (state.permissions && !mayRead()));
  byId('certificate-help').hidden = location.protocol !== 'https:';
  byId('first-policy-help').hidden = state.permissions?.revision !== 0;
  for (const id of ['pages', 'board']) byId(id).hidden = !mayRead();
  byId('board').classList.toggle('stale', !isLive() && state.failure !== null);
  renderPage();
  if (state.ending) renderEnding();
  // A row that moves loses the focus.
  if (focused?.isConnected && focused !== document.activeElement) focused.focus({ preventScroll: true });
}
