// Reads the overview and the details, and decides when to read them again.

import { get } from './api.js';
import { fragment } from './links.js';
import { render } from './render.js';
import {
  hasNoLeader,
  isNarrowed,
  LIST_MAX,
  now,
  RANGES_MS,
  READ_GAP_MS,
  ROWS,
  ROWS_MAX,
  state,
  trimmed,
} from './state.js';

const consistency = () => (hasNoLeader() ? 'stale' : null);
export const scopeQuery = () =>
  state.scope.endsWith('*') ? { prefix: state.scope.slice(0, -1) } : { name: state.scope };

/** Reads the overview for a search. Spaces around the search are ignored if nothing matches with them. */
async function readMatches(search, query, signal) {
  const overview = await get('/v1/overview', { ...query, search, consistency: consistency() }, signal);
  const isTrimmed = overview.totals.locks === 0 && search !== trimmed(search);
  return isTrimmed ? readMatches(trimmed(search), query, signal) : { ...overview, search };
}

/** The node counts and ranks. The console computes no verdict from the rows that it has. */
function readOverview(signal) {
  const { prefix, find, holder, order, reverse, limit, after, filter } = state;
  const list = { owner: holder, order, reverse, limit, after, ...(filter && { [filter]: true }) };
  const summary = { limit: isNarrowed() ? ROWS : 1, step_ms: RANGES_MS[state.range] / 60 };
  return readMatches(find, { ...(state.page === 'locks' ? list : summary), prefix }, signal);
}

const isInUse = (summary) =>
  summary && (summary.holders + summary.waiting > 0 || summary.delay_ms > 0 || summary.blocked_by_key);

/** How many locks an owner holds or waits for, at least. It can have several holds and waits on one lock. */
async function countLocksOf(owner, signal) {
  const query = { owner, consistency: consistency() };
  // The lists can be cut short. The overview is complete, but counts only the locks that are held.
  const [{ holds, waits }, { totals }] = await Promise.all([
    get('/v1/holds', { ...query, limit: LIST_MAX }, signal),
    get('/v1/overview', { ...query, limit: 1 }, signal),
  ]);
  return Math.max(new Set([...holds, ...waits].map(({ name }) => name)).size, totals.locks);
}

/** The URL of the lock in use with exactly this name, or of the owner with this name if nothing else matches. */
export async function findExact(text, signal) {
  const { search, totals } = await readMatches(text, { limit: 1 }, signal);
  const query = { limit: 1, consistency: consistency() };
  const { locks } = await stamped(get('/v1/overview', { ...query, name: search }, signal));
  if (isInUse(locks?.[0])) return fragment('lock', search);
  return totals.locks > 0 && (await countLocksOf(search, signal)) >= totals.locks && fragment('owner', search);
}

/** The node does not say whether a session that it cannot find has ever existed, but the console may have shown it. */
async function readSession(id, query, signal) {
  const wasOpen = Boolean(state.detail?.session || state.detail?.wasOpen);
  try {
    return { session: await get(`/v1/sessions/${id}`, query, signal) };
  } catch (error) {
    if (error.code !== 'session_not_found') throw error;
    const hidden = state.permissions.read.includes('*') ? '' : ', or it has no lock that you have permission to read';
    const text = wasOpen ? 'This session has expired or was closed' : 'No open session has this id';
    return { wasOpen, refusal: `${text}${hidden}.` };
  }
}

/** If a lock or an owner is unknown, the user may have typed only a part of its name, so the matches are read too. */
async function readDetail({ lock: name, session, owner }, signal) {
  const query = { consistency: consistency() };
  const matches = () => !state.outcome && stamped(readMatches(name ?? owner, { limit: ROWS }, signal));
  if (session) return readSession(session, query, signal);
  if (owner) {
    const holds = await get('/v1/holds', { ...query, owner }, signal);
    return { holds, matches: holds.holds_total + holds.waits_total === 0 && (await matches()) };
  }
  const [
    { lock, done, ...details },
    {
      locks: [summary],
    },
  ] = await Promise.all(['/v1/locks/-/details', '/v1/overview'].map((path) => get(path, { ...query, name }, signal)));
  const holders = lock.holders.map((holder, at) => ({ ...details.holder_options[at], ...holder }));
  const queue = lock.queue.map((waiter, at) => ({ ...details.waiter_options[at], ...waiter }));
  // The history comes from the node's disk, so it is read again only when it can have changed.
  let history = state.detail?.history;
  if (!history || reads.isHistoryOld) {
    reads.isHistoryOld = false;
    history = await get('/v1/locks/-/history', { ...query, name, limit: ROWS_MAX }, signal);
  }
  return {
    lock: { ...lock, done, holders, queue, election: summary?.election },
    history,
    summary,
    matches: !summary && !done && history.endings.length === 0 && (await matches()),
  };
}

/** Timestamps a response. An error that every node would return is shown instead of causing a failover. */
async function stamped(reading) {
  try {
    const response = await reading;
    return { ...response, at: now() - (response.age_ms ?? 0) };
  } catch (error) {
    if (![400, 403, 404].includes(error.status)) throw error;
    return { refusal: error.message };
  }
}

/** What each page reads: the field of `state`, and the request. */
const READS = {
  overview: ['overview', readOverview],
  locks: ['overview', readOverview],
  detail: ['detail', (signal) => readDetail(state.selected, signal)],
  sessions: [
    'sessions',
    (signal) => get('/v1/sessions', { limit: ROWS_MAX, after: state.after, consistency: consistency() }, signal),
  ],
  redis: ['redis', (signal) => get('/v1/redis/overview', { prefix: state.keys, consistency: consistency() }, signal)],
};

export async function readAll(signal) {
  const asked = reads.requests;
  const [field, read] = READS[state.page] ?? [];
  const [{ nodes }, response] = await Promise.all([
    stamped(get('/v1/cluster/nodes', {}, signal)),
    read && stamped(read(signal)),
  ]);
  Object.assign(state, { reports: nodes ?? [], readError: null });
  if (hasNoLeader() && state.cluster.node_id !== state.currentId) state.isAgeKnown = false;
  // The user may have asked for something else meanwhile.
  if (asked !== reads.requests) reads.isHistoryOld = true;
  else if (field) state[field] = response;
  render();
}

export const reads = { requests: 0, lastAt: 0, eventAt: -Infinity, isAsked: false, isHistoryOld: false, wake() {} };
export function readSoon() {
  reads.requests += 1;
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

export async function keepReading(signal) {
  while (!signal.aborted) {
    // A read shortly after an event may get a ranking from before it, so another read follows.
    const hasNews = reads.eventAt + READ_GAP_MS > reads.lastAt;
    const dueIn = reads.lastAt + (hasNews ? 1 : 2) * READ_GAP_MS - now();
    if (dueIn > 0 && !reads.isAsked) {
      await pause(dueIn, signal);
    } else {
      Object.assign(reads, { lastAt: now(), isAsked: false });
      await readAll(signal);
    }
  }
}
