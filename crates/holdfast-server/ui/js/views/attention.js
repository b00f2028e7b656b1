// The overview: the totals, the locks and hosts that need attention, and the holds that have expired.

import { foreign, h, joined, quiet, t } from '../dom.js';
import { address, lockLink, ownerLink } from '../links.js';
import { countedMs, HOUR_MS, isLive, isNarrowed, shownSearch, state } from '../state.js';
import { count, number, span, sum } from '../text.js';
import { hostOf } from '../words.js';
import { button, shortened, table, tile } from './controls.js';
import { lockColumns, matchesTable } from './table.js';

export function hintsView() {
  const { page, prefix, holder, permissions } = state;
  const find = shownSearch();
  const narrowing = joined(
    [
      prefix && t`start with ${h('b', foreign(prefix))}`,
      find && t`match ${h('b', foreign(find))}`,
      holder && t`are held by ${h('b', foreign(holder))}`,
    ],
    ' and ',
  );
  return [
    !permissions.read.includes('*') &&
      quiet(t`Showing only locks that you have permission to read: ${joined(permissions.read.map(foreign), ', ')}.`),
    isNarrowed() && h('p', t`Showing only locks that ${narrowing}. `, button('Show all locks', 'showAll')),
    find &&
      quiet(
        page !== 'events' && 'Free locks are only found by their full name. ',
        t`Look up this exact name: the lock ${lockLink(find)}, even if it is free, or the owner ${ownerLink(find)}.`,
      ),
  ];
}

export function totalsView(overview) {
  const { totals } = overview;
  const total = (label, amount, note, choices, tone) =>
    tile({
      label,
      amount: number(amount),
      note,
      tone: amount > 0 ? tone : '',
      href: address({ ...state, page: 'locks', ...choices }),
    });
  const recently =
    countedMs(overview) < HOUR_MS ? `complete for last ${span(countedMs(overview), 1)}` : 'in the last hour';
  const locks = totals.held === 1 ? 'lock' : 'locks';
  const clients = totals.waiting === 1 ? 'client' : 'clients';
  const held = totals.never_expiring > 0 ? `${number(totals.never_expiring)} without a TTL` : locks;
  const standby = totals.standby > 0 ? `${number(totals.standby)} on standby` : clients;
  return [
    total('Held', totals.held, held, { order: 'held' }),
    total('Waiting', totals.waiting, standby, { filter: 'waiting', order: 'waiting' }),
    total('Stuck', totals.stuck, 'without progress', { filter: 'stuck', order: 'contention' }, 'bad'),
    total('Overdue', totals.overdue, 'not renewed', { filter: 'overdue' }, 'bad'),
    total('Refused', totals.refused, recently, { order: 'refused' }),
    total('Lost', totals.lost, recently, { order: 'lost' }, 'warn'),
  ];
}

/** The line in place of an empty list. It is green only if the console is live and sees all locks. */
function calmLine({ totals, restricted, stale }) {
  if (stale) return quiet('In the last known state, no lock was stuck and no renewal was overdue.');
  if (isNarrowed() && totals.locks === 0) return quiet('No lock matches. The other locks are not shown.');
  if (isNarrowed() || restricted) return quiet(`${count(totals.locks, 'lock')} checked: none is stuck or overdue.`);
  return h(isLive() ? 'p.good' : 'p.quiet', '✓ No lock is stuck, and no renewal is overdue.');
}

const otherOverdueLocks = ({ host }) =>
  t` and ${h('a', { href: address({ page: 'locks', holder: host, filter: 'overdue' }) }, 'others')}`;

/** The API cannot select locks by the host that lost them, and a search for `worker-1` also finds `worker-10`. */
function otherLostLocks({ host, lost }, first, losses) {
  const names = losses.filter(({ name, owner }) => name !== first && hostOf(owner) === host).map(({ name }) => name);
  const id = `lost by ${host}`;
  const isExpanded = state.expanded.has(id);
  const toggle = (label) => button(label, 'expand', id, { 'aria-expanded': isExpanded, class: 'link' });
  const rest = lost - 1 - names.length;
  const more = rest > 0 && ` and ${number(rest)} more`;
  if (names.length === 0) return more;
  return isExpanded
    ? [names.map((name) => [', ', lockLink(name)]), more, ' ', toggle('Show fewer')]
    : [' and ', toggle('others')];
}

/**
 * One row for each host whose count in `field` is above 0. `others` renders a host's locks after its first one. `isCut`
 * means that the node has left out some hosts.
 */
function hostsTable(hosts, field, others, columns, isCut) {
  const rows = hosts.filter((host) => host[field] > 0);
  const locks = (host) => {
    // A node of 0.12.0, which the console can reach during an upgrade, sends only `first_lock`.
    const name = host[`first_${field}_lock`] ?? host.first_lock;
    return [lockLink(name), host[field] > 1 && others(host, name)];
  };
  const first = [
    { title: 'Host', kind: 'first', cell: ({ host }) => h('span.name', ownerLink(host)) },
    { title: 'Locks', cell: locks },
  ];
  return shortened(
    field,
    rows,
    rows.length,
    (shown) => table([...first, ...columns], shown, ({ host }) => host),
    isCut,
  );
}

export function attentionView(overview, age) {
  const stuck = overview.contended.filter((lock) => lock.stuck);
  const columns = lockColumns(age).filter(({ order }) => order !== 'lost');
  const locks = shortened('stuck', stuck, overview.totals.stuck, (shown) => table(columns, shown, ({ name }) => name));
  const hosts = hostsTable(
    overview.hosts,
    'overdue',
    otherOverdueLocks,
    [
      { title: 'Overdue', kind: 'span', cell: (host) => h('b.bad', count(host.overdue, 'hold')) },
      { title: 'Expiring in', kind: 'span', cell: (host) => span(host.expires_in_ms - age) },
    ],
    overview.totals.overdue > sum(overview.hosts.map((host) => host.overdue)),
  );
  return locks || hosts ? [locks, hosts] : calmLine(overview);
}

/** A search also finds locks that need no attention. */
export function matchesView(overview, age) {
  const { find, prefix } = state;
  return (
    isNarrowed() &&
    overview.locks.length > 0 &&
    h(
      'section.card',
      { 'aria-label': 'Matching locks' },
      h('h2', 'Matching locks'),
      matchesTable(overview, age, { find, prefix }),
    )
  );
}

/** The node remembers only the last host that lost each lock, so a host's row counts locks and not losses. */
export function lossesView(
  { totals, hosts, hosts_total: total, losses, losses_total: lockTotal, complete, covers_ms: coversMs },
  age,
) {
  const locks = { title: 'Last to lose', kind: 'span', cell: (host) => count(host.lost, 'lock') };
  const last = { title: 'Latest loss', kind: 'span', cell: (host) => `${span(host.lost_ms_ago + age, 1)} ago` };
  return [
    quiet(
      totals.lost === 0
        ? 'None.'
        : `${count(totals.lost, 'hold')} expired. Each lock is counted once, for the host that lost it last.`,
    ),
    hostsTable(
      hosts,
      'lost',
      (host, first) => otherLostLocks(host, first, losses),
      [locks, last],
      total > hosts.length && lockTotal > sum(hosts.map((host) => host.lost)),
    ),
    total > hosts.length &&
      h('p.more', `${count(total - hosts.length, 'more host has', 'more hosts have')} overdue or lost holds.`),
    !complete && h('p.more.warn', `This list may be missing losses from more than ${span(coversMs)} ago.`),
  ];
}
