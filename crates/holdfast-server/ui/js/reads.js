// Reads the overview and the details, and decides when to read them again.

import { get } from './api.js';
import { present } from './dom.js';
import { render } from './render.js';
import { hasNoLeader, now, READ_GAP_MS, ROWS, ROWS_MAX, state } from './state.js';
import { byUrgency } from './views/board.js';

const consistency = () => (hasNoLeader() ? 'stale' : null);
export const scopeQuery = () => (state.scope.endsWith('*') ? { prefix: state.scope.slice(0, -1) } : { name: state.scope });

/** The search narrows the scope. A search outside the scope is sent as it is, and the node says what may be read. */
const searchQuery = () => (state.scope.replace(/\*$/, '').startsWith(state.find) ? scopeQuery() : { prefix: state.find });

async function readOverview(signal) {
  const query = { ...searchQuery(), consistency: consistency() };
  const page = { limit: ROWS_MAX, after: state.pages.at(-1), consistency: consistency() };
  const lists = {
    held: ['/v1/locks', { ...query, order: 'held' }],
    name: ['/v1/locks', { ...query, ...page }],
    sessions: ['/v1/sessions', page],
  };
  const [waiting, activity, list] = await Promise.all([
    get('/v1/locks', { ...query, order: 'waiting' }, signal),
    get('/v1/activity', query, signal),
    get(...lists[state.list], signal),
  ]);
  return { waiting, activity, list };
}

async function readDetail({ lock: name, session }, signal) {
  const query = { consistency: consistency() };
  if (session) return { session: await get(`/v1/sessions/${session}`, query, signal) };
  const { lock, done, ...details } = await get('/v1/locks/-/details', { ...query, name }, signal);
  const holders = lock.holders.map((holder, at) => ({ ...details.holder_options[at], ...holder }));
  const queue = lock.queue.map((waiter, at) => ({ ...details.waiter_options[at], ...waiter }));
  // The history comes from the node's disk, so it is read again only when it can have changed.
  let history = state.detail?.history;
  if ((!history || reads.isHistoryOld) && !hasNoLeader()) {
    reads.isHistoryOld = false;
    history = await get('/v1/locks/-/history', { name, limit: ROWS_MAX }, signal);
  }
  return { lock: { ...lock, done, holders, queue }, history };
}

/** Stamps an answer with its time. A refusal that every node would give is shown in place of the answer. */
async function stamped(reading) {
  try {
    return { ...(await reading), at: now() };
  } catch (error) {
    if (![400, 403, 404].includes(error.status)) throw error;
    return { refusal: error.message };
  }
}

export async function readAll(signal) {
  state.overview = await stamped(readOverview(signal));
  const { waiting, activity } = state.overview;
  const worst = waiting && (byUrgency(waiting.locks)[0] ?? activity.losses[0]);
  if (worst) state.selected ??= { lock: worst.name };
  const { selected } = state;
  const detail = selected && (await stamped(readDetail(selected, signal)));
  if (selected === state.selected) state.detail = detail;
  render();
}

export const reads = { lastAt: 0, eventAt: -Infinity, isAsked: false, isHistoryOld: false, wake() {} };
export function readSoon() {
  reads.isAsked = true;
  reads.wake();
}

/** Resolves after the time, on abort, or on `reads.wake()`. */
export function pause(ms, signal) {
  return new Promise((resolve) => {
    const wake = () => {
      clearTimeout(timer);
      signal.removeEventListener('abort', wake);
      resolve();
    };
    const timer = setTimeout(wake, ms);
    signal.addEventListener('abort', wake);
    reads.wake = wake;
  });
}

/** Renewals and the end of a delay are no events. So the page reads again within a sixth of the shortest TTL it shows. */
function quietReadGap() {
  const { overview, detail } = state;
  const locks = present([overview?.waiting?.locks, overview?.list?.locks, detail?.lock]);
  const leases = present([locks.map((lock) => lock.holders.slice(0, ROWS)), overview?.list?.sessions, detail?.session]);
  const gaps = present([leases.map((lease) => lease.ttl_ms / 6), locks.map((lock) => lock.delay_ms)]);
  return Math.max(2 * READ_GAP_MS, Math.min(15_000, ...gaps));
}

export async function keepReading(signal) {
  while (!signal.aborted) {
    // A read shortly after an event may get a ranking from before it, so another read follows.
    const hasNews = reads.eventAt + READ_GAP_MS > reads.lastAt;
    const dueIn = reads.lastAt + (hasNews ? READ_GAP_MS : quietReadGap()) - now();
    if (dueIn > 0 && !reads.isAsked) {
      await pause(dueIn, signal);
    } else {
      Object.assign(reads, { lastAt: now(), isAsked: false });
      await readAll(signal);
    }
  }
}
