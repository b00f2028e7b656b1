// What the buttons and forms do.

import { Refusal, request } from './api.js';
import { moveScope, reconnect, useKey } from './connection.js';
import { byId, foreign, show } from './dom.js';
import { fragment, linked } from './links.js';
import { readSoon } from './reads.js';
import { announce, render } from './render.js';
import { state, TIMEOUT_MS } from './state.js';
import { allEvents } from './views/board.js';
import { endingCall, endingCommand, renderEnding } from './views/end_form.js';

/** The target is fixed here. Later reads change the consequences that are shown, and never the fence. */
function openEnding({ fence, owner }) {
  state.ending = { name: state.detail.lock.name, fence, owner, isSending: false };
  byId('reason').value = '';
  show('end-error');
  renderEnding();
  byId('end').showModal();
  byId('reason').focus();
}

export async function submitEnding() {
  const { ending } = state;
  const { verb, name, body } = endingCall();
  show('end-error', !body.reason && 'Give a reason.');
  if (!body.reason) return;
  ending.isSending = true;
  render();
  try {
    await request(`/v1/locks/-/${verb}`, { name }, AbortSignal.timeout(TIMEOUT_MS), body);
    if (state.ending !== ending) return;
    state.outcome = `You ended the ${ending.fence ? `hold with fence ${ending.fence}` : `wait of ${ending.owner}`}.`;
    byId('end').close();
    byId('detail').focus();
    announce(state.outcome);
  } catch (error) {
    const isKnown = error instanceof Refusal && error.code !== 'unknown_outcome';
    const text = isKnown ? error.message : 'No answer came, so it may or may not have ended. You can try again.';
    if (state.ending === ending) show('end-error', foreign(text));
  }
  ending.isSending = false;
  readSoon();
  render();
}

export function submitKey() {
  const key = byId('key').value.trim();
  const isKey = /^hfk_[!-~]+$/.test(key);
  byId('key').value = '';
  show('key-error', !isKey && 'That is not an API key. A key begins with hfk_.');
  if (isKey) useKey(key);
}

export function followLink() {
  byId('end').close();
  Object.assign(state, { selected: linked(), detail: null, outcome: null, ending: null });
  if (moveScope(state.selected?.lock)) reconnect();
  readSoon();
  render();
  byId('detail').focus({ preventScroll: true });
  byId('detail-title')?.scrollIntoView({ block: 'center' });
}

export function openLink(hash) {
  if (new URL(hash, location.href).hash === location.hash) followLink();
  else location.hash = hash;
}

export function search() {
  Object.assign(state, { find: byId('find').value, pages: [], seq: null, events: [], paused: null });
  if (moveScope(state.find) || !linked()) Object.assign(state, { selected: null, detail: null, outcome: null });
  reconnect();
}

/** `navigator.clipboard` needs TLS or localhost. The copy event works everywhere. */
async function writeClipboard(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text).then(() => true, () => false);
  const write = (event) => {
    event.clipboardData.setData('text/plain', text);
    event.preventDefault();
  };
  document.addEventListener('copy', write);
  const isCopied = document.execCommand('copy');
  document.removeEventListener('copy', write);
  return isCopied;
}

function showList(list, pages) {
  Object.assign(state, { list, pages });
  byId('list').scrollTop = 0;
  readSoon();
}

export const ACTIONS = {
  endHold: (fence) => openEnding(state.detail.lock.holders.find((holder) => holder.fence === Number(fence))),
  endWait: (owner) => openEnding({ owner }),
  expand: (id) => state.expanded.delete(id) || state.expanded.add(id),
  list: (list) => showList(list, []),
  nextPage: (after) => showList(state.list, [...new Set([...state.pages, after])]),
  previousPage: () => showList(state.list, state.pages.slice(0, -1)),
  eventFilter: (eventFilter) => Object.assign(state, { eventFilter }),
  pause: () => Object.assign(state, { paused: state.paused ? null : allEvents() }),
  signOut: () => useKey(null),
  signIn() {
    state.isSigningIn = !state.isSigningIn;
    render();
    byId('key').focus();
  },
  scope(scope) {
    Object.assign(state, { scope, selected: null, detail: null });
    byId('find').value = '';
    search();
  },
  async copy(what) {
    const link = `${state.node}/ui${fragment(...Object.entries(state.selected)[0])}`;
    const isCopied = await writeClipboard(what === 'link' ? link : endingCommand());
    announce(isCopied ? `The ${what} is copied.` : 'The browser does not allow copying.');
    state.copied = isCopied ? what : null;
    setTimeout(() => Object.assign(state, { copied: null }), 2000);
    render();
  },
};
