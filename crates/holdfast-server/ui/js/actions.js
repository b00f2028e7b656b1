// What the buttons and forms do.

import { Refusal, request } from './api.js';
import { moveScope, reconnect, useKey } from './connection.js';
import { byId, show } from './dom.js';
import { ENDINGS } from './endings.js';
import { address, readAddress } from './links.js';
import { findExact, readSoon } from './reads.js';
import { announce, render } from './render.js';
import { FIRST_PAGE, LIST_MAX, noEvents, state, TIMEOUT_MS } from './state.js';
import { holdsAndWaits } from './text.js';
import { endingCall, endingCommand, renderEnding } from './views/end_form.js';
import { allEvents } from './views/events.js';

/** The target is fixed here. Later reads change the consequences that are shown, and never the fence. */
function openEnding(kind, target) {
  state.ending = { kind, name: state.selected.lock, ...target, isSending: false, ended: { released: 0, left: 0 } };
  const [dialog, reason] = [byId('end'), byId('reason')];
  reason.value = '';
  renderEnding();
  dialog.showModal();
  dialog.scrollTop = 0;
  // The warnings must stay in view. A browser scrolls to the focus, and does so again when a touch keyboard opens.
  const isInView = reason.getBoundingClientRect().bottom <= dialog.getBoundingClientRect().bottom;
  (isInView && !matchMedia('(pointer: coarse)').matches ? reason : byId('end-title')).focus();
}

/** Repeats the request until no holds remain, and adds up the counts in `ending.ended`, which outlasts a failure. */
async function send(ending, { path, query, body }) {
  do {
    const response = await (await request(path, query, AbortSignal.timeout(TIMEOUT_MS), body)).json();
    const { released, left } = ending.ended;
    ending.ended = { ...response, released: released + (response.released ?? 0), left: left + (response.left ?? 0) };
  } while (ending.ended.remaining > 0);
}

/** Sends the request of the form, and describes its result. */
async function end(ending, call) {
  try {
    await send(ending, call);
    return { tone: 'good', text: ENDINGS[ending.kind].outcome(ending, ending.ended) };
  } catch (error) {
    const isKnown = error instanceof Refusal && ![undefined, 'unknown_outcome', 'internal'].includes(error.code);
    ending.isUncounted ||= !isKnown;
    const { released, left } = ending.ended;
    const progress = released + left > 0 && `${holdsAndWaits(released, left)} ended before a request failed.`;
    const why = isKnown ? error.message : 'The request was not confirmed, but may have been applied.';
    return { tone: 'warn', text: progress ? `${progress} ${why}` : why, isUnconfirmed: !isKnown };
  }
}

/** Scrolls to the end of the form, where the error does not cover the fields. */
function showError(ending, error) {
  Object.assign(ending, { error });
  renderEnding();
  byId('end').scrollTop = byId('end').scrollHeight;
}

/** A request cannot be taken back, so its result is shown even if the user has left the form. */
export async function submitEnding() {
  const { ending, key } = state;
  const call = endingCall();
  if (ending.isSending) return;
  if (!call.body.reason) return showError(ending, { text: 'Enter a reason.' });
  Object.assign(ending, { error: null, isSending: true });
  render();
  const outcome = await end(ending, call);
  ending.isSending = false;
  if (state.ending === ending && outcome.tone !== 'good') {
    showError(ending, outcome);
  } else if (state.key === key) {
    if (state.ending === ending) {
      byId('end').close();
      byId('detail').focus();
      // The result appears at the top of the page, which can be far above the button.
      window.scrollTo(0, 0);
    }
    state.outcome = outcome;
    announce(outcome.text);
  }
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

/** How long the search waits for more typing. */
const TYPING_MS = 250;
let typing;

export function searchSoon() {
  clearTimeout(typing);
  typing = setTimeout(search, TYPING_MS);
}

/** Drops the text that has not been searched for yet, so that its search cannot undo what the user does next. */
export function cancelTyping() {
  clearTimeout(typing);
  byId('find').value = state.find;
}

/** The text in the search field. A name can have spaces around it, but never a tab, as one copied from a table has. */
function typedText() {
  const { value } = byId('find');
  return /\p{Cc}/u.test(value) ? value.trim() : value;
}

/** Shows the page that the URL selects. */
export function followLink() {
  const chosen = readAddress();
  const changes = (...names) => names.some((name) => chosen[name] !== state[name]);
  const isOtherSearch = changes('find', 'prefix');
  if (isOtherSearch) Object.assign(state, noEvents());
  if (isOtherSearch || changes('filter', 'holder', 'page')) state.overview = null;
  if (changes('page')) Object.assign(state, { sessions: null, redis: null });
  if (changes('page', 'after') || chosen.selected) window.scrollTo(0, 0);
  Object.assign(state, chosen, { detail: null, outcome: null, ending: null });
  byId('end').close();
  cancelTyping();
  if (moveScope(state.selected?.lock) || isOtherSearch) reconnect();
  readSoon();
  render();
  byId('detail').focus({ preventScroll: true });
}

/** Changes some choices of the page that is shown. A list starts again at its beginning, unless the choices say otherwise. */
function choose(choices, earlier = [], method = 'pushState') {
  history[method]({ earlier }, '', address({ ...state, ...FIRST_PAGE, ...choices }));
  followLink();
}

/** Typing a search adds only one entry to the browser's history. */
function showMatches(page, choices) {
  const method = state.find && page === state.page ? 'replaceState' : 'pushState';
  choose({ ...choices, page, find: typedText() }, [], method);
}

const search = () => showMatches(['overview', 'events'].includes(state.page) ? state.page : 'locks');

/** Shows all matches, and then opens the lock or the owner with exactly that name, unless the user has moved on. */
export async function submitSearch() {
  if (!typedText()) return state.find ? search() : cancelTyping();
  showMatches(state.page === 'events' ? 'events' : 'locks', { filter: '', prefix: '', holder: '' });
  const [{ find }, { hash }] = [state, location];
  // If this fails, the matches stay on the screen, and their own read reports the problem.
  const exact = await findExact(find, AbortSignal.timeout(TIMEOUT_MS)).catch(() => null);
  if (exact && location.hash === hash && byId('find').value === find) location.hash = exact;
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
  nextPage: (after) => after !== state.after && choose({ after, limit: state.limit }, [...state.earlier, state.after]),
  previousPage: () => choose({ after: state.earlier.at(-1), limit: state.limit }, state.earlier.slice(0, -1)),
  moreRows: () => choose({ limit: Math.min(LIST_MAX, 4 * state.limit) }, [], 'replaceState'),
  prefix(prefix) {
    choose({ prefix });
    byId('tree').focus();
  },
  showAll() {
    choose({ prefix: '', find: '', holder: '', filter: '' });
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
    Object.assign(state, { scope }, noEvents());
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
