// The console: a client of the public HTTP API.
//
// Data flows one way. The connection and the user's actions change `state`, and `render` draws all of `state`.
// Every string from the API passes through `foreign`. Every timer is a duration from the API plus the monotonic clock.
//
// A new module also needs a line in the table of src/routes/console.rs.

import { ACTIONS, cancelTyping, followLink, searchSoon, submitEnding, submitKey, submitSearch } from './js/actions.js';
import { followCluster, noteBlocked, reconnect } from './js/connection.js';
import { byId } from './js/dom.js';
import { readAddress } from './js/links.js';
import { render } from './js/render.js';
import { state } from './js/state.js';
import { prepareCharts } from './js/views/charts.js';
import { renderEnding } from './js/views/end_form.js';

const controlOf = (event) => event.target.closest('[data-action], a');

function handleClick(event) {
  const target = controlOf(event);
  if (target) cancelTyping();
  if (target?.dataset.action) {
    ACTIONS[target.dataset.action](target.value);
    render();
  } else if (target?.href === location.href) {
    followLink();
  }
}

function handleKey(event) {
  if (event.key !== '/' || event.ctrlKey || event.metaKey || event.target.matches('input')) return;
  event.preventDefault();
  byId('find').focus();
}

function start() {
  const forms = { 'sign-in': submitKey, 'end-form': submitEnding, search: submitSearch };
  document.addEventListener('submit', (event) => {
    event.preventDefault();
    forms[event.target.id]();
  });

  byId('find').addEventListener('input', searchSoon);
  byId('end-form').addEventListener('input', renderEnding);
  byId('end-cancel').addEventListener('click', () => byId('end').close());
  byId('end').addEventListener('cancel', (event) => state.ending?.isSending && event.preventDefault());
  byId('end').addEventListener('close', () => byId('end').open || Object.assign(state, { ending: null }));
  document.addEventListener('securitypolicyviolation', noteBlocked);
  // A search that starts while the mouse button is down would remove the row under it.
  document.addEventListener('mousedown', (event) => controlOf(event) && cancelTyping());
  document.addEventListener('click', handleClick);
  document.addEventListener('keydown', handleKey);
  document.addEventListener('visibilitychange', reconnect);
  document.addEventListener('visibilitychange', render);
  window.addEventListener('hashchange', followLink);
  Object.assign(state, readAddress());
  byId('find').value = state.find;
  prepareCharts();
  setInterval(() => document.hidden || render(), 1000);
  render();
  followCluster();
}

start();
