// The top of the page: the cluster's health, the caller, and problems.

import { Refusal } from '../api.js';
import { foreign, h, joined, t, tag } from '../dom.js';
import { hasNoLeader, isLive, isUnreachable, mayRead, now, state } from '../state.js';
import { count, span } from '../text.js';
import { button } from './controls.js';

/** The warnings of all members. Those of the node in use also come with its events. */
function nodeWarnings() {
  const { reports, status } = state;
  const own = status && { id: status.cluster.node_id, warnings: status.warnings };
  const all = own && !reports.some(({ id }) => id === own.id) ? [own, ...reports] : reports;
  return all.flatMap(({ id, warnings }) => warnings.map(({ detail }) => t`Node ${id}: ${foreign(detail)}`));
}

export function healthView() {
  const { cluster, status } = state;
  if (!cluster) return [];
  if (isUnreachable()) return [tag('bad', '? unknown'), ' no node answers'];
  const [tone, sign] = { ok: ['good', '✓'], degraded: ['warn', '!'] }[cluster.health.status] ?? ['bad', '✕'];
  const warnings = nodeWarnings().length;
  const answering = cluster.members.filter((member) => member.version !== null);
  const certificatesMs = status?.certificates_expire_in_ms;
  const verdict = tone === 'good' && warnings > 0
    ? tag('warn', `! ok, with ${count(warnings, 'warning')}`)
    : tag(tone, t`${sign} ${foreign(cluster.health.status)}`);
  return [verdict, ' ', joined([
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

const code = (text) => h('code', text);
const next = (text) => h('p', h('b', 'What to do: '), text);

/** What to do about members that do not answer, or about a missing leader. */
function advice({ members }) {
  const silent = members.filter((member) => member.version === null).map((member) => member.id);
  const nodes = silent.map((id) => `node ${id}`).join(' and ');
  if (!hasNoLeader()) {
    return silent.length > 0 && next(t`start ${nodes} again. If it is lost for good, run ${code(`holdfast cluster remove ${silent[0]}`)} and add a new node.`);
  }
  if (silent.length === 0) return next('wait a few seconds for the election. If no node wins, read their logs, and check the network between their peer ports.');
  const majority = Math.floor(members.filter((member) => member.voter).length / 2) + 1;
  return next(t`start ${nodes} again, or repair the network: a leader needs ${majority} voters. Only if they are lost for good, see ${code('holdfast recover --help')}.`);
}

export function problemsView() {
  const { cluster, failure, rights } = state;
  if (isUnreachable()) {
    const links = state.nodes.map((node) => h('a', { href: `${node}/ui${location.hash}` }, foreign(node)));
    return h('div.banner.bad',
      h('p', t`No node answers, so this page is not current. It keeps trying ${joined(links, ', ')}.`),
      next(t`run ${code('holdfast cluster status')} on a node. If that answers, check the network of this browser. If not, start the nodes.`));
  }
  const lines = [
    hasNoLeader() && 'There is no leader. Nothing is granted and no lease ends. This is the last state that one node knows.',
    failure instanceof Refusal && !hasNoLeader() && foreign(failure.message),
    rights?.caller && !mayRead() && t`${foreign(rights.caller)} may not read any lock. Ask an administrator for ${code('read')} in the access policy.`,
    ...(cluster?.health.reasons ?? []).map(foreign),
    ...nodeWarnings(),
  ].filter(Boolean);
  return lines.length > 0 && h(`div.banner.${hasNoLeader() ? 'bad' : 'warn'}`, lines.map((line) => h('p', line)), cluster && advice(cluster));
}
