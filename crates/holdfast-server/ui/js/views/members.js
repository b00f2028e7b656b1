// The members: their roles, disks, certificates and backups, and the size of their lock table.

import { foreign, h, joined, quiet } from '../dom.js';
import { state } from '../state.js';
import { bytes, number, span } from '../text.js';
import { meter, table } from './controls.js';

const TITLES = ['Node', 'Lag', 'Disk', 'Fsync', 'Certificates', 'Last backup'];
const TABLE_WARNING_PERCENT = 80;

function identity(member) {
  const role = { leader: 'leader', follower: 'follower', learner: 'learner (non-voting)' }[member.role];
  const own = state.cluster.leader_id === null ? 'reachable' : role;
  const words =
    member.version === null
      ? h('b.bad', 'not responding', member.last_seen_ms !== null && ` for ${span(member.last_seen_ms)}`)
      : (own ?? foreign(member.role));
  return [
    h('p', h('b', `Node ${member.id} `), words),
    quiet(joined([member.client_url ?? member.peer_addr, member.version].filter(Boolean).map(foreign))),
  ];
}

function lagOf(member) {
  const lag = state.lag.get(member.id) ?? [];
  const peak = Math.max(0, ...lag);
  return member.lag !== null && `${number(member.lag)}, peak ${number(peak)}`;
}

/** Disk, fsync time, certificates and last backup. */
function vitals(report) {
  if (!report) return Array.from({ length: 4 }, () => h('span.quiet', 'unknown'));
  const { certificates_expire_in_ms: expiresMs, last_backup_ms_ago: backupMs, backup_every_ms: everyMs } = report;
  const { disk_free_bytes: free, disk_total_bytes: total } = report;
  const warns = (subject) => report.warnings.some(({ name }) => name === subject);
  const warned = (subject, text) => h(warns(subject) ? 'b.warn' : 'span', text);
  const expiry = expiresMs > 0 ? `expire in ${span(expiresMs, 1)}` : 'expired';
  return [
    [
      warned('disk', `${bytes(free)} free of ${bytes(total)}`),
      total > 0 && meter(1 - free / total, warns('disk') ? 'warn' : ''),
    ],
    warned('syncs', `${(report.fsync_us / 1000).toFixed(1)}ms`),
    warned('certificates', expiresMs === null ? 'no TLS' : expiry),
    warned(
      'backups',
      joined([
        backupMs === null ? 'none' : `${span(backupMs, 1)} ago`,
        h('span.quiet', everyMs ? `every ${span(everyMs)}` : 'no schedule'),
      ]),
    ),
  ];
}

function tableMemory({ table_bytes: size, table_bytes_max: budget }) {
  if (!budget) return h('p.more', `Lock table: ${bytes(size)}, no memory budget`);
  const percent = Math.floor((size * 100) / budget);
  const isHigh = percent >= TABLE_WARNING_PERCENT;
  return h(
    'p.more',
    h(isHigh ? 'b.warn' : 'span', `Lock table: ${bytes(size)} of ${bytes(budget)} memory budget (${percent}%)`),
    meter(Math.min(1, size / budget), isHigh ? 'warn' : ''),
  );
}

export function membersView() {
  if (!state.cluster) return quiet('Loading…');
  const { members, term, cluster_version: version, upgrade } = state.cluster;
  const cells = (member) => [
    identity(member),
    lagOf(member),
    ...vitals(state.reports.find(({ id }) => id === member.id)),
  ];
  const columns = TITLES.map((title, at) => ({
    title,
    kind: ['Node', 'Disk'].includes(title) ? 'first' : '',
    cell: (row) => row.cells[at],
  }));
  const rows = members.map((member) => ({ id: member.id, cells: cells(member) }));
  return [
    table(columns, rows, ({ id }) => id),
    tableMemory(state.cluster),
    h(
      'p.more',
      joined([
        `Reported by node ${state.cluster.node_id}`,
        state.cluster.cluster_id && ['cluster ', foreign(state.cluster.cluster_id)],
        `term ${term}`,
        `cluster version ${version}`,
        upgrade && `upgrade to ${upgrade.to} pending`,
        ...(upgrade?.waits_for ?? []).map(foreign),
      ]),
    ),
  ];
}
