// The top of the page: the cluster's health, the caller, and problems.

import { Refusal } from '../api.js';
import { foreign, h, joined, t, tag } from '../dom.js';
import { hasNoLeader, isLive, isUnreachable, mayRead, now, state } from '../state.js';
import { span } from '../text.js';
import { button } from './controls.js';

export function healthView() {
  const { cluster, status } = state;
  if (!cluster) return [];
  if (isUnreachable()) return [tag('bad', '? unknown'), ' no node answers'];
  const [tone, sign] = { ok: ['good', '✓'], degraded: ['warn', '!'] }[cluster.health.status] ?? ['bad', '✕'];
  const answering = cluster.members.filter((member) => member.version !== null);
  const certificatesMs = status?.certificates_expire_in_ms;
  return [tag(tone, t`${sign} ${foreign(cluster.health.status)}`), ' ', joined([
    cluster.cluster_id && t`cluster ${foreign(cluster.cluster_id.slice(0, 8))}`,
    hasNoLeader() ? 'no leader' : `node ${cluster.leader_id} leads`,
    `${answering.length} of ${cluster.members.length} answer`,
    certificatesMs > 0 && `certificates end in ${span(certificatesMs, 1)}`,
  ])];
}

export function freshnessView() {
  if (isLive()) return [tag('good', '● live'), state.cluster && h('span.quiet', ` from node ${state.cluster.node_id}`)];
  if (state.rights && !mayRead()) return [];
  if (state.currentAt === null) return tag('warn', state.failure ? 'not current' : 'connecting');
  return tag('warn', `${span(now() - state.currentAt)} old`);
}

export function callerView() {
  const { rights, key } = state;
  if (!rights || !(rights.enforced || rights.caller)) return [];
  const may = rights.operate.length > 0 ? t`operate ${joined(rights.operate.map(foreign), ', ')}` : 'view only';
  return [
    rights.caller && t`as ${h('b', foreign(rights.caller))} (${may}) `,
    key ? button('Sign out', 'signOut') : mayRead() && button('Sign in', 'signIn'),
  ];
}

export function problemsView() {
  const { cluster, status, failure, rights } = state;
  if (isUnreachable()) {
    const links = state.nodes.map((node) => h('a', { href: `${node}/ui${location.hash}` }, foreign(node)));
    return h('p.banner.bad', t`No node answers, so this page is not current. It keeps trying ${joined(links, ', ')}.`);
  }
  const lines = [
    hasNoLeader() && 'There is no leader. Nothing is granted and no lease ends. This is the last state that one node knows.',
    failure instanceof Refusal && !hasNoLeader() && foreign(failure.message),
    rights?.caller && !mayRead() && t`${foreign(rights.caller)} may not read any lock.`,
    ...(cluster?.health.reasons ?? []).map(foreign),
    ...(status?.warnings ?? []).map(({ detail }) => t`Node ${status.cluster.node_id}: ${foreign(detail)}`),
  ].filter(Boolean);
  return lines.length > 0 && h(`div.banner.${hasNoLeader() ? 'bad' : 'warn'}`, lines.map((line) => h('p', line)));
}
