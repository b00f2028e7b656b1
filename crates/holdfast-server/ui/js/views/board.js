// The overview: contended locks, activity, members, lists and events.

import { foreign, h, joined, quiet, row, t, tag } from '../dom.js';
import { lockLink, sessionLink } from '../links.js';
import { EVENTS_MAX, LAG_SAMPLES, LONG_WAIT_MS, now, state } from '../state.js';
import { count, exactSpan, number, span, sum } from '../text.js';
import { eventWords, isElection, isSilent, kindsOf, liveness, summaryWords, who } from '../words.js';
import { button, chart, choice, limited } from './controls.js';

export function scopesView() {
  const { read } = state.rights;
  const scopes = read.map((pattern) => choice(foreign(pattern), 'scope', pattern, state.scope));
  return [
    !read.includes('*') && h('div.buttons', h('span.quiet', 'You may read'), scopes),
    state.find && quiet(t`Press Enter to open ${lockLink(state.find)}, also if it is free.`),
  ];
}

function namedRow(name, kinds, verdict, words) {
  return h('li', { 'data-key': name, 'aria-current': state.selected?.lock === name ? 'true' : null },
    h('div.title', h('span.name', lockLink(name), kinds), verdict),
    quiet(words));
}

function lockRow(lock, age) {
  const waitMs = lock.queue.length > 0 && !isElection(lock) ? lock.queue[0].waiting_ms + age : null;
  const waiting = waitMs !== null && tag(waitMs < LONG_WAIT_MS ? 'quiet' : 'warn', `waiting ${span(waitMs, 1)}`);
  const verdict = lock.holders.some(isSilent) ? tag('bad', 'holder silent') : waiting;
  return namedRow(lock.name, kindsOf(lock), verdict, summaryWords(lock, age));
}

function lossRow(loss, age) {
  return namedRow(loss.name, [], tag('bad', `lost ${span(loss.age_ms + age, 1)} ago`), joined([
    t`the ${loss.cause === 'expired' ? 'lease' : 'session'} of ${foreign(loss.owner)} expired`,
    loss.count > 1 && count(loss.count, 'loss', 'losses'),
    loss.state === 'free' ? 'free now' : 'held now',
  ]));
}

/** Candidates wait as long as their leader lives, so a healthy election comes last. */
export function byUrgency(locks) {
  const isCalm = (lock) => Boolean(isElection(lock)) && !lock.holders.some(isSilent);
  return locks.toSorted((a, b) => isCalm(a) - isCalm(b));
}

export function attentionView({ waiting, activity }, age) {
  const period = activity.covers_ms < 3_600_000 ? span(activity.covers_ms, 1) : 'hour';
  return [
    limited('waiting', byUrgency(waiting.locks), waiting.total, (lock) => lockRow(lock, age))
      || h('p.good', '✓ Nobody waits for a lock.'),
    limited('losses', activity.losses, activity.losses_total, (loss) => lossRow(loss, age))
      || h('p.more', `No hold was lost in the last ${period}.`),
  ];
}

export function activityView({ activity }) {
  const step = span(activity.step_ms);
  const figure = (values, noun, tone, more) => {
    const [total, peak] = [count(sum(values), noun), Math.max(0, ...values)];
    const label = `${total}, at most ${number(peak)} in ${step}`;
    return h('figure',
      h('figcaption.title', h('span', h('b', total), more), h('span.axis', `peak ${number(peak)} in ${step}`)),
      chart(values, values.length, peak, label, tone));
  };
  const chartMs = activity.grants.length * activity.step_ms;
  const longest = activity.longest_wait_ms > 0 && ` · the longest until a grant ${exactSpan(activity.longest_wait_ms)}`;
  return [
    figure(activity.grants, 'grant', ''),
    figure(activity.waits, 'wait', 'warn', longest),
    h('p.title.axis', h('span', `${span(chartMs)} ago`), h('span', 'now')),
    activity.covers_ms < chartMs && quiet(`The events that the cluster keeps reach back ${span(activity.covers_ms)}.`),
  ];
}

function memberRow(member) {
  const lag = state.lag.get(member.id) ?? [];
  const peak = Math.max(0, ...lag);
  const role = { leader: 'leads', follower: 'follows', learner: 'learns, without a vote' }[member.role];
  const words = member.version === null
    ? h('b.bad', 'does not answer', member.last_seen_ms !== null && ` for ${span(member.last_seen_ms)}`)
    : [role ?? foreign(member.role), member.role !== 'leader' && member.lag !== null && `, ${number(member.lag)} behind`];
  const label = `Lag of node ${member.id}: at most ${count(peak, 'log entry', 'log entries')}`;
  return row(member.id, h('div.member',
    h('div',
      h('p', h('b', `Node ${member.id} `), words),
      quiet(joined([member.client_url ?? member.peer_addr, member.version].filter(Boolean).map(foreign)))),
    h('div', chart(lag, LAG_SAMPLES, Math.max(10, peak), label), h('p.axis', `lag: peak ${number(peak)}`))));
}

export function membersView() {
  if (!state.cluster) return quiet('Loading…');
  const { members, term, cluster_version: version, upgrade } = state.cluster;
  return [h('ul.rows', members.map(memberRow)), h('p.more', joined([
    `Term ${term}`,
    `cluster version ${version}`,
    upgrade && `upgrade to ${upgrade.to} pending`,
    ...(upgrade?.waits_for ?? []).map(foreign),
  ]))];
}

export function listView({ list }, age) {
  const sessionRow = (session) => row(session.id,
    h('p.name', sessionLink(session.id), ' of ', who(session)),
    quiet(`holds ${count(session.held, 'lock')}, waits for ${session.waiting} · ${liveness(session, age).fact}`));
  const [items, toRow] = list.sessions ? [list.sessions, sessionRow] : [list.locks, (lock) => lockRow(lock, age)];
  return items.length > 0 ? h('ul.rows', items.map(toRow)) : quiet(list.sessions ? 'No sessions.' : 'No locks.');
}

export function pagesView({ total, locks, next }) {
  return [
    total > locks?.length && `${locks.length} of ${number(total)} held locks; ${number(total - locks.length)} more`,
    state.pages.length > 0 && button('Previous page', 'previousPage'),
    next && button('Next page', 'nextPage', next),
  ];
}

export const allEvents = () => [...state.events, ...state.clusterEvents];

export function eventsView() {
  const events = (state.paused ?? allEvents()).filter((event) => state.eventFilter === 'all' || event.name === undefined);
  const newest = events.sort((a, b) => a.at - b.at).slice(-EVENTS_MAX).reverse();
  const toRow = (event) => h('li.event', { 'data-key': event.seq ?? event.detail },
    h('span.quiet', `${span(now() - event.at, 1)} ago`),
    h('span', eventWords(event)));
  return newest.length > 0 ? h('ul.rows', newest.map(toRow)) : quiet('No events yet.');
}
