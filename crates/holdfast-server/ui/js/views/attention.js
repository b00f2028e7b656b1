// The top of the board: the search, the totals, and the locks that need attention.

import { foreign, h, joined, quiet, t, tag } from '../dom.js';
import { lockLink, ownerLink } from '../links.js';
import { countedMs, HOUR_MS, isLive, isNarrowed, LONG_WAIT_MS, state } from '../state.js';
import { count, number, period, span } from '../text.js';
import { summaryKinds, summaryWords } from '../words.js';
import { button, limited } from './controls.js';

export function hintsView() {
  const { find, prefix, overview, rights } = state;
  const narrowing = joined([prefix && t`start with ${h('b', foreign(prefix))}`, find && t`match ${h('b', foreign(find))}`], ' and ');
  return [
    overview?.restricted && quiet(t`This page covers only what you may read: ${joined(rights.read.map(foreign), ', ')}.`),
    isNarrowed() && h('p', t`Everything below is about the locks that ${narrowing}. `, button('Show all locks', 'showAll')),
    find && quiet(t`Press Enter to open the lock ${lockLink(find)}, or see what the owner ${ownerLink(find)} holds.`),
  ];
}

export function totalsView(overview) {
  const { totals, sessions } = overview;
  const tile = (label, amount, note, action, value, tone = '') => button(
    [h('span.label', label), h(`b.amount.${tone}`, number(amount)), h('span.quiet', note)], action, value, { class: 'tile' });
  const recently = countedMs(overview) < HOUR_MS ? `complete for ${span(countedMs(overview), 1)} only` : 'in the last hour';
  const standby = totals.standby > 0 ? `${number(totals.standby)} in elections` : 'now';
  return [
    tile('Held', totals.held, 'locks', 'rank', 'held'),
    tile('Waiting', totals.waiting, standby, 'rank', 'waiting', totals.waiting > totals.standby ? 'warn' : ''),
    tile('Refused', totals.refused, recently, 'rank', 'refused', totals.refused > 0 ? 'warn' : ''),
    tile('Lost', totals.lost, recently, 'rank', 'lost', totals.lost > 0 ? 'bad' : ''),
    tile('Sessions', sessions, 'open', 'rank', 'sessions'),
  ];
}

function namedRow(name, kinds, verdict, words) {
  return h('li', { 'data-key': name, 'aria-current': state.selected?.lock === name ? 'true' : null },
    h('div.title', h('span.name', lockLink(name), kinds), verdict),
    quiet(words));
}

function verdictOf(lock, age) {
  const waitMs = lock.longest_wait_ms + age;
  if (lock.silent) return tag('bad', 'holder silent');
  if (lock.waiting > 0) return tag(waitMs < LONG_WAIT_MS ? 'quiet' : 'warn', `waiting ${span(waitMs, 1)}`);
  return tag(lock.refused_during_hold > 0 ? 'warn' : 'quiet', `refused ${span(lock.last_refused_ms_ago + age, 1)} ago`);
}

function lossRow(loss, age) {
  return namedRow(loss.name, [], tag('bad', `lost ${span(loss.age_ms + age, 1)} ago`), joined([
    t`the ${loss.cause === 'expired' ? 'lease' : 'session'} of ${foreign(loss.owner)} expired`,
    loss.count > 1 && count(loss.count, 'loss', 'losses'),
    loss.state === 'free' ? 'free now' : 'held now',
  ]));
}

/** The line in place of an empty list. It is green only if the page has seen everything, and nothing has happened. */
function calmLine({ totals, complete, restricted, covers_ms: coversMs }) {
  if (isNarrowed() && totals.locks === 0) return quiet('No lock matches. The other locks are not shown.');
  const where = isNarrowed() || restricted ? `Of these ${count(totals.locks, 'lock')}, none has a waiter` : 'Nobody waits for a lock';
  const except = totals.standby > 0 ? `, except ${count(totals.standby, 'candidate')} of elections whose leaders renew` : '';
  const refusals = totals.refused > 0 ? `${count(totals.refused, 'refusal')} in the last hour` : `No refusal in the last ${period(coversMs)}`;
  const isClear = complete && !restricted && !isNarrowed() && isLive() && totals.refused + totals.lost === 0;
  return h(isClear ? 'p.good' : 'p.quiet', `${isClear ? '✓ ' : ''}${where}${except}. ${refusals}.`);
}

export function attentionView(overview, age) {
  const { totals, contended, losses, complete, covers_ms: coversMs } = overview;
  const lockRow = (lock) => namedRow(lock.name, summaryKinds(lock), verdictOf(lock, age), summaryWords(lock, age));
  return [
    limited('contended', contended, totals.contended, lockRow) || calmLine(overview),
    losses.length > 0 && h('h3', 'Lost holds'),
    limited('losses', losses, overview.losses_total, (loss) => lossRow(loss, age))
      || (complete && h('p.more', `No hold${isNarrowed() ? ' of these' : ''} was lost in the last hour.`)),
    !complete && h('p.more.warn', `These lists may lack refusals and losses from more than ${span(coversMs)} ago.`),
  ];
}
