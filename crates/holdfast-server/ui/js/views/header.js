// The top of every page: the navigation, the cluster's health, and the caller.

import { foreign, h, joined, t, tag } from '../dom.js';
import { address } from '../links.js';
import {
  canTryAllNodes,
  hasNoLeader,
  isHealthKnown,
  isLive,
  isReplaced,
  isUnreachable,
  mayRead,
  now,
  PAGES,
  removalReport,
  state,
} from '../state.js';
import { count, span } from '../text.js';
import { button } from './controls.js';
import { storeTag } from './redis.js';

/** Links keep the current search if their page supports it. */
export function navigationView() {
  const { find, prefix } = state;
  return Object.entries(PAGES).map(([page, title]) => {
    const href = address(['overview', 'locks', 'events'].includes(page) ? { page, find, prefix } : { page });
    return h('a', { href, 'aria-current': page === state.page ? 'page' : null }, title);
  });
}

/** A node without a leader cannot know whether the others are available. */
export function healthWord() {
  if (isUnreachable()) return 'unreachable';
  if (!isHealthKnown()) return state.cluster && 'unknown';
  return hasNoLeader() ? `no leader at node ${state.cluster.node_id}` : state.cluster?.health.status;
}

function unknownWords() {
  if (isReplaced()) return 'another cluster responds';
  if (!isUnreachable() && !removalReport()) return 'checking';
  const isSilent = canTryAllNodes() && state.unreadable.length === 0;
  return isSilent ? 'no node is responding' : 'this page cannot reach the cluster';
}

export function healthView() {
  const { cluster, status } = state;
  if (!cluster) return [];
  if (!isHealthKnown()) return [tag(isUnreachable() ? 'bad' : 'warn', '? unknown'), h('span.details', unknownWords())];
  const [tone, sign] = { ok: ['good', '✓'], degraded: ['warn', '!'] }[cluster.health.status] ?? ['bad', '✕'];
  const warnings = cluster.hints?.length ?? 0;
  const reachable = cluster.members.filter((member) => member.version !== null);
  const certificatesMs = status?.certificates_expire_in_ms;
  const verdict =
    tone === 'good' && warnings > 0
      ? tag('warn', `! ok, with ${count(warnings, 'warning')}`)
      : tag(tone, t`${sign} ${foreign(healthWord())}`);
  const store = storeTag();
  // The most important come first, because the header leaves out those that do not fit on its line.
  const details = joined([
    reachable.some(({ id }) => id === cluster.leader_id) && `leader: node ${cluster.leader_id}`,
    `${reachable.length} of ${cluster.members.length} reachable`,
    cluster.cluster_id && t`cluster ${foreign(cluster.cluster_id.slice(0, 8))}`,
    certificatesMs > 0 && `certificates expire in ${span(certificatesMs, 1)}`,
  ]);
  return [verdict, store && h('span.details', store), details.map((detail) => h('span.details', detail))];
}

export function freshnessView() {
  if (isLive())
    return [tag('good', '● live'), state.cluster && h('span.quiet.details', ` from node ${state.cluster.node_id}`)];
  if (state.permissions && !mayRead()) return [];
  if (state.currentAt === null) return tag('warn', state.failure ? 'out of date' : 'connecting');
  return tag('warn', state.isAgeKnown ? `${span(now() - state.currentAt)} old` : 'out of date');
}

export function callerView() {
  const { permissions, key } = state;
  if (!permissions || !(permissions.enforced || permissions.caller)) return [];
  const may =
    permissions.operate.length > 0 ? t`operate ${joined(permissions.operate.map(foreign), ', ')}` : 'view only';
  const who = permissions.caller && h('span', t`as ${h('b', foreign(permissions.caller))} (${may})`);
  if (key) return [who, button('Sign out', 'signOut')];
  // A key can add nothing to a certificate that may already operate every lock.
  if (!mayRead() || (permissions.caller && permissions.operate.includes('*'))) return [who];
  return [who, button(permissions.caller ? 'Use a key' : 'Sign in', 'signIn')];
}
