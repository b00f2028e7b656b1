// What the buttons and forms do.

import { Refusal, request } from './api.js';
import { moveScope, reconnect, useKey } from './connection.js';
import { byId, foreign, show } from './dom.js';
import { ENDINGS } from './endings.js';
import { address, readAddress } from './links.js';
import { readSoon } from './reads.js';
import { announce, render } from './render.js';
import { LIST_MAX, ROWS_MAX, state, TIMEOUT_MS } from './state.js';
import { endingCall, endingCommand, renderEnding } from './views/end_form.js';
import { allEvents } from './views/events.js';

/** The target is fixed here. Later reads change the consequences that are shown, and never the fence. */
function openEnding(kind, target) {
  state.ending = { kind, name: state.selected.lock, ...target, isSending: false };
  byId('reason').value = '';
  show('end-error');
  renderEnding();
  byId('end').showModal();
  byId('reason').focus();
}

/** Repeats the request until no holds remain. Returns the last response, with the counts of all responses added up. */
async function send({ path, query, body }, before = {}) {
  const response = await (await request(path, query, AbortSignal.timeout(TIMEOUT_MS), body)).json();
  const total = {
    ...response,
    released: response.released + (before.released ?? 0),
    left: response.left + (before.left ?? 0),
  };
  return response.remaining > 0 ? send({ path, query, body }, total) : total;
}

export async function submitEnding() {
  const { ending } = state;
  const call = endingCall();
  show('end-error', !call.body.reason && 'Enter a reason.');
  if (!call.body.reason) return;
  ending.isSending = true;
  render();
  try {
    const response = await send(call);
    if (state.ending !== ending) return;
    state.outcome = ENDINGS[ending.kind].outcome(ending, response);
    byId('end').close();
    byId('detail').focus();
    announce(state.outcome);
  } catch (error) {
    const isKnown = error instanceof Refusal && error.code !== 'unknown_outcome';
    const text = isKnown
      ? error.message
      : 'The request was not confirmed, but may have been applied. You can retry it.';
    if (state.ending === ending) show('end-error', foreign(text));
  }
  ending.isSending = false;
  readSoon();
  render();
}

export function submitKey() {
  const key = byId('key').value.trim();
  const isKey = /^(hfk_[!-~]+|eyJ[\w-]+\.[\w-]+\.[\w-]+)$/.test(key);
  byId('key').value = '';
  show('key-error', !isKey && 'That is not an API key or an identity token. They begin with hfk_ or eyJ.');
  if (isKey) useKey(key);
}

/** Shows the page that the URL selects. */
export function followLink() {
  const chosen = readAddress();
  const changes = (...names) => names.some((name) => chosen[name] !== state[name]);
  const isOtherSearch = changes('find', 'prefix');
  if (isOtherSearch) Object.assign(state, { seq: null, events: [], paused: null });
  if (isOtherSearch || changes('filter', 'page')) state.overview = null;
  if (changes('page')) Object.assign(state, { sessions: null, redis: null });
  if (changes('page') || chosen.selected) window.scrollTo(0, 0);
  Object.assign(state, chosen, { detail: null, outcome: null, ending: null, pages: [], limit: ROWS_MAX });
  byId('end').close();
  byId('find').value = state.find;
  if (moveScope(state.selected?.lock) || isOtherSearch) reconnect();
  readSoon();
  render();
  byId('detail').focus({ preventScroll: true });
}

/** Changes some choices of the page that is shown. */
function choose(choices) {
  history.pushState(null, '', address({ ...state, ...choices }));
  followLink();
}

export function openLink(hash) {
  if (new URL(hash, location.href).hash === location.hash) followLink();
  else location.hash = hash;
}

/** Typing a search adds only one entry to the browser's history. */
export function search() {
  const page = ['overview', 'events'].includes(state.page) ? state.page : 'locks';
  history[state.find ? 'replaceState' : 'pushState'](null, '', address({ ...state, page, find: byId('find').value }));
  followLink();
}

/** `navigator.clipboard` needs TLS or localhost. The copy event works everywhere. */
async function writeClipboard(text) {
  if (navigator.clipboard)
    return navigator.clipboard.writeText(text).then(
      () => true,
      () => false,
    );
  const write = (event) => {
    event.clipboardData.setData('text/plain', text);
    event.preventDefault();
  };
  document.addEventListener('copy', write);
  const isCopied = document.execCommand('copy');
  document.removeEventListener('copy', write);
  return isCopied;
}

function showPage(pages) {
  state.pages = pages;
  window.scrollTo(0, 0);
  readSoon();
}

export const ACTIONS = {
  endHold: (fence) =>
    openEnding(
      'hold',
      state.detail.lock.holders.find((holder) => holder.fence === Number(fence)),
    ),
  endWait: (owner) => openEnding('wait', { owner }),
  endOwner: () => openEnding('owner', { owner: state.selected.owner, seen: state.detail.holds }),
  endSession: () => openEnding('session', state.detail.session),
  expand: (id) => state.expanded.delete(id) || state.expanded.add(id),
  sort: (order) => choose({ order, reverse: order === state.order && !state.reverse ? 'true' : '' }),
  filter: (filter) => choose({ filter }),
  range: (range) => choose({ range }),
  nextPage: (after) => showPage([...new Set([...state.pages, after])]),
  previousPage: () => showPage(state.pages.slice(0, -1)),
  moreRows() {
    state.limit = Math.min(LIST_MAX, 4 * state.limit);
    readSoon();
  },
  prefix(prefix) {
    choose({ prefix });
    byId('tree').focus();
  },
  showAll() {
    choose({ prefix: '', find: '' });
    byId('find').focus();
  },
  eventFilter: (eventFilter) => Object.assign(state, { eventFilter }),
  pause: () => Object.assign(state, { paused: state.paused ? null : allEvents() }),
  signOut: () => useKey(null),
  signIn() {
    state.isSigningIn = !state.isSigningIn;
    render();
    byId('key').focus();
  },
  scope(scope) {
    Object.assign(state, { scope, seq: null, events: [], paused: null });
    reconnect();
  },
  async copy(what) {
    const link = `${state.node}/ui${location.hash}`;
    const isCopied = await writeClipboard(what === 'link' ? link : endingCommand());
    announce(isCopied ? `Copied the ${what}.` : 'The browser does not allow copying.');
    state.copied = isCopied ? what : null;
    setTimeout(() => Object.assign(state, { copied: null }), 2000);
    render();
  },
};
