// The operators' page: a client of the public HTTP API.
//
// Data flows one way. The connection and the user's actions change `state`, and `render` draws all of `state`.
// The sections are: state, elements, words, views, the form that ends a hold or a wait, requests, connection, actions.
//
// Every text from the API passes through `foreign`. Every time is a span from the API plus the monotonic clock.

// ---- State ----

const ROWS = 10;
const ROWS_MAX = 50;
const EVENTS_MAX = 200;
/** How many past events a search looks through. */
const EVENTS_SEARCHED = 5000;
const LAG_SAMPLES = 120;
/** A wait of this length is highlighted. */
const LONG_WAIT_MS = 60_000;
/** Events cause at most one read in this time. A node also caches its rankings for this long. */
const READ_GAP_MS = 1000;
/** A node sends its status once a second. After this silence the page is not live. */
const LIVE_MS = 3000;
/** A node answers within 5 s. After this silence the page tries the next node. */
const TIMEOUT_MS = 6000;

const now = () => performance.now();

/** What was read from the API. It is dropped when the caller changes. */
const noData = () => ({
  rights: null,
  cluster: null,
  status: null,
  lag: new Map(),
  overview: null,
  detail: null,
  /** The last lock event that has arrived. */
  seq: null,
  events: [],
  clusterEvents: [],
  /** The events that stay on the screen while the list is paused. */
  paused: null,
});

const state = {
  ...noData(),
  key: null,
  isSigningIn: false,
  /** The origin of the node in use, and those of all known nodes. */
  node: location.origin,
  nodes: [location.origin],
  isStreaming: false,
  /** When a node last answered, and when the data was last known to be current. */
  heardAt: -Infinity,
  currentAt: null,
  failure: null,
  /** The readable name or prefix that is shown, written as in the access text. */
  scope: '*',
  find: '',
  list: 'held',
  /** The `after` of each page of the list up to the one that is shown. */
  pages: [],
  eventFilter: 'all',
  /** `{lock}` or `{session}`. */
  selected: null,
  expanded: new Set(),
  /** The hold or wait that the form is about to end. */
  ending: null,
  outcome: null,
  copied: null,
};

const matches = (pattern, name) => (pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern);
const mayOperate = (name) => state.rights?.operate.some((pattern) => matches(pattern, name));
const mayRead = () => state.rights?.read.length > 0;
const hasNoLeader = () => state.cluster?.leader_id === null;
const isLive = () => state.isStreaming && now() - state.heardAt < LIVE_MS && !hasNoLeader();
const isUnreachable = () => !state.isStreaming && state.failure !== null && now() - state.heardAt > TIMEOUT_MS;

/** How far the spans of an answer have run on. They stop while the page is not live. */
const elapsed = (answer) => Math.max(0, (state.currentAt ?? 0) - answer.at);

// ---- Elements ----

const byId = (id) => document.getElementById(id);
const present = (parts) => parts.flat(Infinity).filter((part) => part || part === 0);
const joined = (parts, separator = ' · ') => parts.filter(Boolean).map((part, at) => [at > 0 && separator, part]);

/** A template tag for sentences that contain elements. */
const t = (texts, ...values) => texts.map((text, at) => [text, values[at]]);

/** Makes an element from `tag.class.class`, optional attributes, and children. Strings become text nodes. */
function h(selector, ...children) {
  const [tag, ...classes] = selector.split('.');
  const isSvg = tag === 'svg' || tag === 'path';
  const element = document.createElementNS((isSvg ? byId('logo') : document.body).namespaceURI, tag);
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  if (classes.length > 0) element.classList.add(...classes.filter(Boolean));
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== null) element.setAttribute(name, value);
  }
  element.append(...present(children));
  return element;
}

/** Characters that cannot be seen, that look like a space, or that change the direction of text. */
const INVISIBLE = /(?! )[\p{Cc}\p{Cf}\p{Z}\p{Default_Ignorable_Code_Point}]/gu;
const MARKED = new RegExp(`(^ | $|${INVISIBLE.source})`, 'u');
const markOf = (character) => `U+${character.codePointAt(0).toString(16).toUpperCase().padStart(4, '0')}`;

/** Shows somebody else's text: isolated from its neighbours, with marks for invisible characters and outer spaces. */
function foreign(text) {
  const parts = String(text).split(MARKED);
  return h('bdi', parts.map((part, at) => (at % 2 ? h('span.mark', markOf(part)) : part)));
}

/** Makes the children of `old` equal to those of `next`. Equal nodes stay, and with them focus and selection. */
function patch(old, next) {
  const identities = (parent) => {
    const seen = new Map();
    return [...parent.childNodes].map((node) => {
      const kind = `${node.nodeName} ${node.dataset?.key}`;
      seen.set(kind, (seen.get(kind) ?? 0) + 1);
      return [`${seen.get(kind)} ${kind}`, node];
    });
  };
  const [before, after] = [new Map(identities(old)), new Map(identities(next))];
  for (const [identity, node] of before) {
    if (!after.has(identity)) node.remove();
  }
  let cursor = old.firstChild;
  for (const [identity, wanted] of after) {
    const node = before.get(identity) ?? wanted;
    if (!node.isEqualNode(wanted)) patchNode(node, wanted);
    if (node === cursor) cursor = cursor.nextSibling;
    else old.insertBefore(node, cursor);
  }
}

function patchNode(node, wanted) {
  if (node.nodeType === Node.TEXT_NODE) {
    node.data = wanted.data;
    return;
  }
  for (const name of node.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) node.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  patch(node, wanted);
}

const show = (id, ...children) => patch(byId(id), h('div', children));
const tag = (tone, text) => h(`span.tag.${tone}`, text);
const quiet = (...text) => h('p.quiet', text);
const row = (key, ...children) => h('li', { 'data-key': key }, children);
const fragment = (kind, value) => `#${kind}=${encodeURIComponent(value)}`;
const lockLink = (name) => h('a', { href: fragment('lock', name) }, foreign(name));
const sessionLink = (id) => h('a', { href: fragment('session', id) }, 'session ', foreign(id));

/** A button that calls `ACTIONS[action](value)`. */
function button(label, action, value = '', attributes = {}) {
  return h('button', { type: 'button', 'data-key': action, 'data-action': action, value, ...attributes }, label);
}

const choice = (label, action, value, chosen) => button(label, action, value, { 'aria-pressed': value === chosen });
const copyButton = (what) => button(state.copied === what ? 'Copied' : `Copy ${what}`, 'copy', what);

/** The first rows of a list, how many more there are, and a button that shows up to 100. */
function limited(id, items, total, toRow) {
  const isExpanded = state.expanded.has(id);
  const shown = items.slice(0, isExpanded ? 2 * ROWS_MAX : ROWS);
  const toggle = button(isExpanded ? 'Show fewer' : 'Show more', 'expand', id, { 'aria-expanded': isExpanded });
  const rest = total > shown.length && `and ${number(total - shown.length)} more `;
  return shown.length > 0 && h('div', { 'data-key': id },
    h('ul.rows', shown.map(toRow)),
    h('p.more', rest, items.length > ROWS && toggle));
}

/** A bar chart with `slots` bars. The last value is at the right edge. */
function chart(values, slots, top, label, tone = '') {
  const bar = (value, at) => `M${slots - values.length + at} 100v-${Math.max(4, (100 * value) / top)}h.8V100z`;
  const bars = values.map((value, at) => (value > 0 ? bar(value, at) : '')).join('');
  const attributes = { viewBox: `0 0 ${slots} 100`, preserveAspectRatio: 'none', role: 'img', 'aria-label': label };
  return h(`svg.chart.${tone}`, attributes, h('path', { d: bars }));
}

// ---- Words ----

const number = new Intl.NumberFormat('en').format;
const count = (amount, singular, plural = `${singular}s`) => `${number(amount)} ${amount === 1 ? singular : plural}`;
const sum = (values) => values.reduce((total, value) => total + value, 0);
const DATE = new Intl.DateTimeFormat('en-GB', {
  day: 'numeric', month: 'short', hour: '2-digit', minute: '2-digit', second: '2-digit', timeZoneName: 'short',
});

/** A time of the leader's wall clock, in the reader's time zone. */
const moment = (rfc3339) => h('time', { datetime: rfc3339 }, DATE.format(new Date(rfc3339)));

/** A duration in its largest units: "2 h 11 min". */
function span(ms, units = 2) {
  const s = Math.max(0, Math.floor(ms / 1000));
  const parts = [[s / 86_400, 'd'], [(s / 3600) % 24, 'h'], [(s / 60) % 60, 'min'], [s % 60, 's']];
  const first = parts.findIndex(([amount]) => amount >= 1);
  const shown = parts.slice(first, first + units).filter(([amount]) => amount >= 1);
  return shown.map(([amount, unit]) => `${Math.floor(amount)} ${unit}`).join(' ') || '0 s';
}

const exactSpan = (ms) => (ms < 1000 ? `${Math.round(ms)} ms` : span(ms));

const CAUSES = new Map(Object.entries({
  released: 'released',
  expired: 'expired: its lease ran out',
  forced: 'forced',
  abandoned: 'abandoned: its client disconnected',
  unclaimed: 'taken back: its node did not answer',
  handed_over: 'handed over to the next leader',
  session_expired: 'expired with its session',
  session_ended: 'released with its session',
  wait_timeout: 'its wait timed out',
  limit_changed: 'the limit was lowered',
  quota_full: 'the quota of its caller is full',
  already_done: 'the run of this period is done',
}));
const isLoss = (cause) => ['expired', 'session_expired', 'forced'].includes(cause);

function endingWords(cause, { by, reason }) {
  return [
    h(isLoss(cause) ? 'span.bad' : 'span', CAUSES.get(cause) ?? foreign(cause)),
    by && t` by ${foreign(by)}: “${foreign(reason)}”`,
  ];
}

const who = ({ owner, caller }) => [h('b', foreign(owner)), caller && t` · caller ${foreign(caller)}`];

/** An election is stored as a lock. Only a campaign can set a value that is no JSON object, or proclaim a new one. */
function isElection({ holders: [leader] }) {
  if (!leader) return false;
  const { metadata, proclaimed } = leader;
  return proclaimed || metadata === null || typeof metadata !== 'object' || Array.isArray(metadata);
}

function kindsOf(lock) {
  const attempts = [...lock.holders, ...lock.queue];
  return present([
    isElection(lock) && 'election',
    lock.limit && 'permits',
    lock.holders[0]?.mode === 'shared' && 'shared',
    attempts.some((attempt) => attempt.session) && 'session',
    attempts.some((attempt) => attempt.together_count) && 'many at once',
    (lock.done || attempts.some((attempt) => attempt.period_ms)) && 'once per period',
    lock.delay_ms > 0 && 'delay',
  ]).map((kind) => [' ', tag('quiet', kind)]);
}

/** The longest hold cuts the lease short, so the lease does not show when it was renewed. */
const isCutShort = (holder) => holder.max_left_ms <= holder.expires_in_ms;

/** Clients renew after a third of the TTL. After half of it, a renewal is overdue. */
const isSilent = (holder) => !holder.releasing && !isCutShort(holder) && holder.expires_in_ms < holder.ttl_ms / 2;

/** Whether a holder or a session is alive: the fact, and what follows from it. */
function liveness(holder, age) {
  const left = span(holder.expires_in_ms - age);
  const silence = holder.ttl_ms - holder.expires_in_ms;
  if (holder.releasing) return { tone: 'quiet', fact: 'released', meaning: `its least hold ends in ${left}` };
  if (isCutShort(holder)) return { tone: 'warn', fact: 'near its longest hold', meaning: `it ends in ${left}` };
  if (isSilent(holder)) {
    const fact = `silent for ${span(Math.min(silence + age, holder.ttl_ms))} of ${exactSpan(holder.ttl_ms)}`;
    return { tone: 'bad', fact, meaning: `free in ${left} by itself` };
  }
  if (!holder.session && silence >= holder.held_ms) {
    return { tone: 'quiet', fact: 'not renewed yet', meaning: `free in ${left} by itself unless it renews` };
  }
  // A short lease is renewed several times between two reads.
  const ago = span(age < holder.ttl_ms / 3 ? silence + age : silence);
  return { tone: 'good', fact: `renewed ${ago} ago`, meaning: 'it lives, though its work may hang' };
}

function livenessLine(holder, age) {
  const { tone, fact, meaning } = liveness(holder, age);
  return h('p', h(`b.${tone}`, fact), `: ${meaning}`);
}

function summaryWords(lock, age) {
  const [first] = lock.holders;
  const heldFor = first && span(lock.holders.reduce((most, holder) => Math.max(most, holder.held_ms), 0) + age);
  const verb = isElection(lock) ? 'led' : 'held';
  const waiting = isElection(lock) ? count(lock.queue_length, 'candidate') : `${number(lock.queue_length)} waiting`;
  return joined([
    lock.delay_ms && `granted to nobody for ${span(lock.delay_ms - age)} after a loss`,
    lock.limit && `${lock.permits_out} of ${lock.limit} permits out`,
    lock.holders.length === 1 && t`${verb} ${heldFor} by ${foreign(first.owner)}, ${liveness(first, age).fact}`,
    lock.holders.length > 1 && `${count(lock.holders.length, 'holder')}, the longest for ${heldFor}`,
    !first && !lock.delay_ms && (lock.queue_length > 0 ? 'kept free for a waiter that needs many at once' : 'free'),
    lock.queue.length > 0 && `${waiting}, the first for ${span(lock.queue[0].waiting_ms + age)}`,
  ]);
}

/** The other locks of an attempt at many at once. The API leaves out those that the caller may not read. */
function otherLocks({ together_with: names = [], together_count: total }) {
  return joined([...names.map(lockLink), total > names.length && count(total - names.length, 'other lock')], ', ');
}

function optionWords(attempt, age) {
  return [
    attempt.mode === 'shared' && 'shared',
    attempt.permits && count(attempt.permits, 'permit'),
    attempt.session && t`in ${sessionLink(attempt.session)}`,
    attempt.together_count && t`at once with ${otherLocks(attempt)}`,
    attempt.period_ms && `runs once per ${exactSpan(attempt.period_ms)}`,
    attempt.delay_ms && `delay of ${exactSpan(attempt.delay_ms)} after a loss`,
    attempt.min_hold_ms && `least hold ${exactSpan(attempt.min_hold_ms)}`,
    attempt.max_left_ms && `longest hold ends in ${span(attempt.max_left_ms - age)}`,
  ];
}

function holdingWords(lock) {
  const [first] = lock.holders;
  if (lock.limit) return `${lock.permits_out} of ${lock.limit} permits are out`;
  if (!first) return 'The lock is free';
  if (first.mode === 'shared') return `The lock is shared by ${count(lock.holders.length, 'reader')}`;
  if (isElection(lock)) return t`${foreign(first.owner)} leads this election (fence ${first.fence})`;
  return t`The lock is held by ${foreign(first.owner)} (fence ${first.fence})`;
}

/** Why the lock does not go on. */
function whyWords(lock, age) {
  const { done, queue: [next] } = lock;
  const waiting = next ? t`${number(lock.queue_length)} waiting, and ${foreign(next.owner)} is next` : 'nobody waits';
  return joined([
    t`${holdingWords(lock)}; ${waiting}.`,
    next?.permits && `It needs ${count(next.permits, 'permit')}.`,
    next?.mode === 'exclusive' && lock.holders[0]?.mode === 'shared' && 'It writes, so all readers must finish first.',
    next?.together_count && t`It takes many locks at once and also needs ${otherLocks(next)}.`,
    lock.delay_ms && `A lost holder had asked for a delay: nobody gets the lock for ${span(lock.delay_ms - age)}.`,
    done && t`The run of this period was done by ${foreign(done.owner)} ${span(done.done_ms_ago + age)} ago.`,
    done && `The next run may start in ${span(done.next_in_ms - age)}.`,
  ], ' ');
}

/** The waiters at the front of the queue that fit beside these holders, up to one that also needs other locks. */
function admitted({ limit, holders, queue }) {
  let permits = sum(holders.map((holder) => holder.permits ?? 0));
  let mode = holders[0]?.mode;
  const fitting = [];
  for (const waiter of queue) {
    permits += waiter.permits ?? 0;
    const fits = limit ? permits <= limit : !mode || (mode === 'shared' && waiter.mode === 'shared');
    if (!fits || (waiter.together_count && fitting.length > 0)) break;
    fitting.push(waiter);
    if (waiter.together_count) break;
    mode = waiter.mode;
  }
  return fitting;
}

/** Who gets a lock that is left with these holders and waiters. */
function successionWords(lock, delayMs) {
  const [next, ...others] = admitted(lock);
  const when = delayMs > 0 ? `after a delay of ${exactSpan(delayMs)}` : 'at once';
  if (next) {
    const subject = [h('b', foreign(next.owner)), others.length > 0 ? ` and ${others.length} more get` : ' gets'];
    const condition = next.together_count ? t`, if it can also have ${otherLocks(next)}` : '';
    return t`${subject} it ${when}, with a higher fence${condition}.`;
  }
  if (lock.holders.length === 0) return `Nobody waits, so the lock is free ${when}.`;
  const staying = count(lock.holders.length, 'holder stays', 'holders stay');
  const waiting = lock.queue.length > 0 && t`, so ${foreign(lock.queue[0].owner)} still waits`;
  return t`${staying}${waiting}.${delayMs > 0 && ` Nobody else gets the lock for ${exactSpan(delayMs)}.`}`;
}

function afterHold(lock, holder, age) {
  const holders = lock.holders.filter((other) => other !== holder);
  return successionWords({ ...lock, holders }, Math.max(holder.delay_ms ?? 0, (lock.delay_ms ?? 0) - age));
}

function holdConsequences(lock, holder, age) {
  const owner = foreign(holder.owner);
  const told = t`${owner} is told at its next renewal, usually within ${exactSpan(holder.ttl_ms / 3)}.`;
  return [
    afterHold(lock, holder, age),
    !holder.releasing && t`${told} Until then it may go on working, and only a store that checks fences stops it.`,
    isSilent(holder) && `The holder is silent. If you do nothing, the hold ends in ${span(holder.expires_in_ms - age)}.`,
    holder.session && 'Its session and the other locks of the session stay.',
    holder.together_count && t`It keeps the locks that it took with this one: ${otherLocks(holder)}.`,
    holder.period_ms && !holder.releasing && 'Its run does not count as done, so the job may run again in this period.',
    `Only the hold with fence ${holder.fence} ends. A newer hold is never hit.`,
  ];
}

function waitConsequences(lock, owner, age) {
  const many = lock.queue.find((waiter) => waiter.owner === owner && waiter.together_count);
  const queue = lock.queue.filter((waiter) => waiter.owner !== owner);
  const isQueueKnown = queue.length > 0 || lock.queue.length === lock.queue_length;
  return [
    t`Every wait of ${foreign(owner)} for this lock ends at once with the error lease_forced. It may ask again.`,
    many && t`It also stops waiting for ${otherLocks(many)}.`,
    isQueueKnown && successionWords({ ...lock, queue }, (lock.delay_ms ?? 0) - age),
  ];
}

function eventWords(event) {
  if (event.name === undefined) return [tag('warn', foreign(event.event)), ' ', foreign(event.detail)];
  const isExplained = event.cause && (event.cause !== event.event || event.by);
  return [
    h(isLoss(event.cause) ? 'b.bad' : 'span', foreign(event.event.replace('_', ' '))), ' ',
    joined([
      lockLink(event.name),
      foreign(event.owner),
      event.waited_ms && h('span.quiet', `waited ${exactSpan(event.waited_ms)}`),
      event.held_ms && h('span.quiet', `held ${exactSpan(event.held_ms)}`),
      isExplained && endingWords(event.cause, event),
    ]),
  ];
}

// ---- Views ----

function healthView() {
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

function freshnessView() {
  if (isLive()) return [tag('good', '● live'), state.cluster && h('span.quiet', ` from node ${state.cluster.node_id}`)];
  if (state.rights && !mayRead()) return [];
  if (state.currentAt === null) return tag('warn', state.failure ? 'not current' : 'connecting');
  return tag('warn', `${span(now() - state.currentAt)} old`);
}

function callerView() {
  const { rights, key } = state;
  if (!rights || !(rights.enforced || rights.caller)) return [];
  const may = rights.operate.length > 0 ? t`operate ${joined(rights.operate.map(foreign), ', ')}` : 'view only';
  return [
    rights.caller && t`as ${h('b', foreign(rights.caller))} (${may}) `,
    key ? button('Sign out', 'signOut') : mayRead() && button('Sign in', 'signIn'),
  ];
}

function problemsView() {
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

function scopesView() {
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
function byUrgency(locks) {
  const isCalm = (lock) => Boolean(isElection(lock)) && !lock.holders.some(isSilent);
  return locks.toSorted((a, b) => isCalm(a) - isCalm(b));
}

function attentionView({ waiting, activity }, age) {
  const period = activity.covers_ms < 3_600_000 ? span(activity.covers_ms, 1) : 'hour';
  return [
    limited('waiting', byUrgency(waiting.locks), waiting.total, (lock) => lockRow(lock, age))
      || h('p.good', '✓ Nobody waits for a lock.'),
    limited('losses', activity.losses, activity.losses_total, (loss) => lossRow(loss, age))
      || h('p.more', `No hold was lost in the last ${period}.`),
  ];
}

function activityView({ activity }) {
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

function membersView() {
  if (!state.cluster) return quiet('Loading…');
  const { members, term, cluster_version: version, upgrade } = state.cluster;
  return [h('ul.rows', members.map(memberRow)), h('p.more', joined([
    `Term ${term}`,
    `cluster version ${version}`,
    upgrade && `upgrade to ${upgrade.to} pending`,
    ...(upgrade?.waits_for ?? []).map(foreign),
  ]))];
}

function listView({ list }, age) {
  const sessionRow = (session) => row(session.id,
    h('p.name', sessionLink(session.id), ' of ', who(session)),
    quiet(`holds ${count(session.held, 'lock')}, waits for ${session.waiting} · ${liveness(session, age).fact}`));
  const [items, toRow] = list.sessions ? [list.sessions, sessionRow] : [list.locks, (lock) => lockRow(lock, age)];
  return items.length > 0 ? h('ul.rows', items.map(toRow)) : quiet(list.sessions ? 'No sessions.' : 'No locks.');
}

function pagesView({ total, locks, next }) {
  return [
    total > locks?.length && `${locks.length} of ${number(total)} held locks; ${number(total - locks.length)} more`,
    state.pages.length > 0 && button('Previous page', 'previousPage'),
    next && button('Next page', 'nextPage', next),
  ];
}

const allEvents = () => [...state.events, ...state.clusterEvents];

function eventsView() {
  const events = (state.paused ?? allEvents()).filter((event) => state.eventFilter === 'all' || event.name === undefined);
  const newest = events.sort((a, b) => a.at - b.at).slice(-EVENTS_MAX).reverse();
  const toRow = (event) => h('li.event', { 'data-key': event.seq ?? event.detail },
    h('span.quiet', `${span(now() - event.at, 1)} ago`),
    h('span', eventWords(event)));
  return newest.length > 0 ? h('ul.rows', newest.map(toRow)) : quiet('No events yet.');
}

function endButton(lock, kind, value, owner) {
  const label = `End this ${kind} of ${owner.replace(INVISIBLE, markOf)}`;
  const attributes = { 'aria-label': label, 'aria-haspopup': 'dialog', class: kind === 'hold' ? 'danger' : null };
  return mayOperate(lock.name) && button(`End this ${kind}…`, kind === 'hold' ? 'endHold' : 'endWait', value, attributes);
}

function holderRow(lock, holder, age) {
  const metadata = writeJson(holder.metadata);
  return row(holder.fence,
    h('div.title', h('span', who(holder)), endButton(lock, 'hold', holder.fence, holder.owner)),
    livenessLine(holder, age),
    quiet(joined([
      t`held for ${span(holder.held_ms + age)}${holder.since && t`, since ${moment(holder.since)}`}`,
      `fence ${holder.fence}`,
      ...optionWords(holder, age),
    ])),
    !['{}', 'null'].includes(metadata) && quiet(isElection(lock) ? 'value ' : 'metadata ', h('code', foreign(metadata))),
    h('p', h('span.quiet', 'If it is ended: '), afterHold(lock, holder, age)));
}

function waiterRow(lock, waiter, at, age) {
  const facts = joined([`for ${span(waiter.waiting_ms + age)}`, ...optionWords(waiter, age)]);
  return row(waiter.owner, h('div.title',
    h('span', h('span.quiet', `${at + 1}. `), who(waiter), ' ', h('span.quiet', facts), ' ', at === 0 && tag('quiet', 'next')),
    endButton(lock, 'wait', waiter.owner, waiter.owner)));
}

function pastRow(hold) {
  return row(hold.fence,
    h('p', who(hold), ' ', endingWords(hold.ended, hold)),
    quiet(joined([`after ${exactSpan(hold.held_ms)}`, hold.at && moment(hold.at), `fence ${hold.fence}`])));
}

function lockView({ lock, history }, age) {
  const { holders, queue } = lock;
  const [holding, waiting] = isElection(lock) ? ['Leader', 'Candidates'] : [holders.length > 1 ? 'Holders' : 'Holder', 'Waiting'];
  const silentFirst = holders.toSorted((a, b) => isSilent(b) - isSilent(a));
  const endings = history?.endings ?? [];
  return [
    h('p.why', { 'data-key': 'why' }, whyWords(lock, age)),
    holders.length > 0 && h('h3', holding),
    limited('holders', silentFirst, holders.length, (holder) => holderRow(lock, holder, age)),
    queue.length > 0 && h('h3', waiting),
    limited('queue', queue, lock.queue_length, (waiter, at) => waiterRow(lock, waiter, at, age)),
    h('h3', 'History'),
    limited('history', endings, endings.length, pastRow)
      || quiet(history ? 'No earlier hold is known.' : 'The history needs a leader.'),
    history?.next && quiet(t`${h('code', 'holdfast history')} lists older holds.`),
  ];
}

function sessionView({ session }, age) {
  const names = (title, list) => list.length > 0 && [
    h('h3', title),
    limited(title, list, list.length, (name) => row(name, lockLink(name))),
  ];
  return [
    h('p.why', t`${who(session)} keeps these locks with one renewal. When the session ends, all are free at once.`),
    livenessLine(session, age),
    names('Holds', session.holds),
    names('Waits for', session.waits),
    session.hidden > 0 && quiet(`You may not read ${count(session.hidden, 'more lock')}.`),
  ];
}

function detailView() {
  const { selected, detail, outcome } = state;
  const title = (...text) => h('h2', { id: 'detail-title' }, text);
  if (!selected) return [title('Details'), quiet('Choose a lock to see who holds it, who waits, and how earlier holds ended.')];
  const name = selected.session ? t`Session ${foreign(selected.session)}` : foreign(selected.lock);
  return [
    h('div.title', title(name, detail?.lock && kindsOf(detail.lock)), copyButton('link')),
    outcome && h('p.banner.good', foreign(outcome)),
    !detail && quiet('Loading…'),
    detail?.refusal && h('p.banner.warn', foreign(detail.refusal)),
    detail?.lock && lockView(detail, elapsed(detail)),
    detail?.session && sessionView(detail, elapsed(detail)),
  ];
}

function renderBoard() {
  const { overview, list, eventFilter, paused } = state;
  show('scopes', scopesView());
  for (const [id, view] of [['attention', attentionView], ['activity', activityView], ['list', listView]]) {
    const substitute = overview?.refusal ? foreign(overview.refusal) : 'Loading…';
    show(id, overview?.waiting ? view(overview, elapsed(overview)) : quiet(substitute));
  }
  show('list-pages', overview?.list && pagesView(overview.list));
  show('detail', detailView());
  show('members', membersView());
  show('list-choice',
    choice('Longest held', 'list', 'held', list),
    choice('By name', 'list', 'name', list),
    choice('Sessions', 'list', 'sessions', list));
  show('events-choice',
    choice('All', 'eventFilter', 'all', eventFilter),
    choice('Cluster', 'eventFilter', 'cluster', eventFilter),
    button(paused ? 'Resume' : 'Pause', 'pause'));
  show('events', eventsView());
}

/** Screen readers are told of outcomes and of changes of health, not of each event. */
const announce = (text) => show('announcement', foreign(text));

function renderTitle() {
  const health = isUnreachable() ? 'unreachable' : state.cluster?.health.status;
  const title = health && !document.hidden ? `Holdfast: ${health}` : 'Holdfast';
  if (document.title === title) return;
  document.title = title;
  if (health) announce(`The cluster is ${health}.`);
}

function render() {
  const focused = document.activeElement;
  if (isLive()) state.currentAt = state.heardAt;
  renderTitle();
  show('health', healthView());
  show('freshness', freshnessView());
  show('caller', callerView());
  show('problems', problemsView());
  byId('sign-in').hidden = !(state.isSigningIn || (state.rights && !mayRead()));
  byId('board').hidden = !mayRead();
  byId('board').classList.toggle('stale', !isLive() && state.failure !== null);
  if (mayRead()) renderBoard();
  else ['scopes', 'attention', 'detail', 'activity', 'members', 'list', 'events'].forEach((id) => show(id));
  if (state.ending) renderEnding();
  // A row that moves loses the focus.
  if (focused?.isConnected && focused !== document.activeElement) focused.focus({ preventScroll: true });
}

// ---- Ending a hold or a wait ----

/** Quotes a word for sh, bash, zsh and fish. Invisible characters are spelled out, so the command is what it looks like. */
function shellWord(text) {
  if (/^[\w/.:-]+$/.test(text)) return text;
  const octal = (character) => [...new TextEncoder().encode(character)].map((byte) => `\\${byte.toString(8)}`).join('');
  // Backslashes go outside the quotes, because fish reads them as escapes inside.
  const escaped = text.replace(/['\\]/g, (character) => `'\\${character}'`);
  return `'${escaped.replace(INVISIBLE, (character) => `'"$(printf '${octal(character)}')"'`)}'`;
}

/** The form as a call. The fields of the body and the options of the command have the same names. */
function endingCall() {
  const { name, fence, owner } = state.ending;
  const by = state.rights?.caller ? '' : byId('by').value.trim();
  const body = { ...(fence ? { fence } : { owner }), reason: byId('reason').value.trim(), ...(by && { by }) };
  return { verb: fence ? 'force-release' : 'force-leave', name, body };
}

function endingCommand() {
  const { verb, name, body } = endingCall();
  const option = ([flag, value]) => `--${flag}${String(value).startsWith('-') ? '=' : ' '}${shellWord(String(value))}`;
  const options = Object.entries({ ...body, endpoints: state.node }).map(option);
  const words = name.startsWith('-') ? [...options, '--', shellWord(name)] : [shellWord(name), ...options];
  return ['holdfast', verb, ...words].join(' ');
}

/** What the form would do now; null if its hold or wait is over. */
function endingConsequences() {
  const { ending: { fence, owner }, detail } = state;
  const holder = detail?.lock?.holders.find((candidate) => candidate.fence === fence);
  if (holder) return holdConsequences(detail.lock, holder, elapsed(detail));
  const isWaiting = !fence && detail?.lock?.queue.some((waiter) => waiter.owner === owner);
  return isWaiting ? waitConsequences(detail.lock, owner, elapsed(detail)) : null;
}

function renderEnding() {
  const { name, fence, owner, isSending } = state.ending;
  const kind = fence ? 'hold' : 'wait';
  const consequences = endingConsequences();
  show('end-title', t`End the ${kind} of ${foreign(owner)} ${fence ? 'on' : 'for'} ${foreign(name)}?`);
  show('end-consequences',
    !isLive() && h('p.banner.warn', 'The page is not current. The queue may have changed.'),
    consequences
      ? h('ul', consequences.filter(Boolean).map((line) => h('li', line)))
      : h('p.banner.warn', { role: 'alert' }, `This ${kind} has already ended.`));
  show('command', endingCommand());
  show('end-copy', copyButton('command'));
  show('end-confirm', `End the ${kind}`);
  byId('end-confirm').disabled = isSending || !consequences;
  byId('by-field').hidden = Boolean(state.rights?.caller);
}

/** The target is fixed here. Later reads change the consequences that are shown, and never the fence. */
function openEnding({ fence, owner }) {
  state.ending = { name: state.detail.lock.name, fence, owner, isSending: false };
  byId('reason').value = '';
  show('end-error');
  renderEnding();
  byId('end').showModal();
  byId('reason').focus();
}

async function submitEnding() {
  const { ending } = state;
  const { verb, name, body } = endingCall();
  show('end-error', !body.reason && 'Give a reason.');
  if (!body.reason) return;
  ending.isSending = true;
  render();
  try {
    await request(`/v1/locks/-/${verb}`, { name }, AbortSignal.timeout(TIMEOUT_MS), body);
    if (state.ending !== ending) return;
    state.outcome = `You ended the ${ending.fence ? `hold with fence ${ending.fence}` : `wait of ${ending.owner}`}.`;
    byId('end').close();
    byId('detail').focus();
    announce(state.outcome);
  } catch (error) {
    const isKnown = error instanceof Refusal && error.code !== 'unknown_outcome';
    const text = isKnown ? error.message : 'No answer came, so it may or may not have ended. You can try again.';
    if (state.ending === ending) show('end-error', foreign(text));
  }
  ending.isSending = false;
  readSoon();
  render();
}

// ---- Requests ----

/** An error that a node has answered with. */
class Refusal extends Error {
  constructor(status, problem) {
    super(problem.detail ?? `The node answered with status ${status}.`);
    this.status = status;
    this.code = problem.code;
  }
}

/** Keeps all digits of integers beyond 2^53, such as ids in metadata. */
function readJson(text) {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  const isLarge = (value, source) => !Number.isSafeInteger(value) && /^-?\d+$/.test(source);
  return JSON.parse(text, (_, value, context) => (isLarge(value, context?.source) ? BigInt(context.source) : value));
}

const writeJson = (data) => JSON.stringify(data, (_, value) => (typeof value === 'bigint' ? JSON.rawJSON(value) : value));

/** Sends a request to the node in use. Lock names go in the query: browsers resolve `..` in a path. */
async function request(path, query, signal, body) {
  const url = new URL(path, state.node);
  url.search = new URLSearchParams(Object.entries(query).filter(([, value]) => value || value === 0));
  const response = await fetch(url, {
    method: body ? 'POST' : 'GET',
    headers: {
      ...(state.key && { authorization: `Bearer ${state.key}` }),
      ...(body && { 'content-type': 'application/json' }),
    },
    body: body && JSON.stringify(body),
    // The browser's client certificate counts as a credential.
    credentials: 'include',
    cache: 'no-store',
    redirect: 'error',
    signal,
  });
  if (response.status === 429) {
    // The caller's rate limit has refused it, so nothing was done. The signal ends the repeats.
    await new Promise((resolve) => setTimeout(resolve, READ_GAP_MS));
    return request(path, query, signal, body);
  }
  if (!response.ok) throw new Refusal(response.status, await response.json().catch(() => ({})));
  return response;
}

async function get(path, query, signal) {
  const response = await request(path, query, AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]));
  if (!state.isStreaming) state.heardAt = now();
  return readJson(await response.text());
}

const consistency = () => (hasNoLeader() ? 'stale' : null);
const scopeQuery = () => (state.scope.endsWith('*') ? { prefix: state.scope.slice(0, -1) } : { name: state.scope });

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

async function readAll(signal) {
  state.overview = await stamped(readOverview(signal));
  const { waiting, activity } = state.overview;
  const worst = waiting && (byUrgency(waiting.locks)[0] ?? activity.losses[0]);
  if (worst) state.selected ??= { lock: worst.name };
  const { selected } = state;
  const detail = selected && (await stamped(readDetail(selected, signal)));
  if (selected === state.selected) state.detail = detail;
  render();
}

// ---- Connection ----

const reads = { lastAt: 0, eventAt: -Infinity, isAsked: false, isHistoryOld: false, wake() {} };
let connection = new AbortController();
const RECONNECT = new Error('The page asks for other data.');

const reconnect = () => connection.abort(RECONNECT);

function readSoon() {
  reads.isAsked = true;
  reads.wake();
}

/** Resolves after the time, on abort, or on `reads.wake()`. */
function pause(ms, signal) {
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

async function keepReading(signal) {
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

function noteCluster(cluster, pageUrls) {
  const known = state.cluster?.cluster_id;
  if (known && cluster.cluster_id && cluster.cluster_id !== known) {
    if (state.node !== location.origin) throw new Error('The node belongs to another cluster.');
    Object.assign(state, noData());
    throw RECONNECT;
  }
  state.cluster = cluster;
  for (const { id, lag } of cluster.members) {
    state.lag.set(id, [...(state.lag.get(id) ?? []), lag ?? 0].slice(-LAG_SAMPLES));
  }
  // A key that was entered over TLS never goes to a plain address.
  const isUsable = (url) => URL.canParse(url) && [location.protocol, 'https:'].includes(new URL(url).protocol);
  const urls = pageUrls ?? (state.currentAt === null ? cluster.members.map((member) => member.client_url) : state.nodes);
  state.nodes = [...new Set([location.origin, ...urls.filter(isUsable).map((url) => new URL(url).origin)])];
}

function noteStatus(status) {
  if (status.access_revision > state.rights.revision) throw RECONNECT;
  if (state.status?.cluster.leader_id === null && status.cluster.leader_id === null) throw new Error('The node knows no leader.');
  state.status = status;
  noteCluster(status.cluster, status.page_urls);
}

function keep(events, event) {
  // Network delay must not change the order.
  events.push({ ...event, at: Math.max(now() - (event.age_ms ?? 0), events.at(-1)?.at ?? -Infinity) });
  if (events.length > EVENTS_MAX) events.shift();
}

function noteLockEvent(event) {
  const isReset = event.event === 'reset';
  if (isReset && state.seq !== null) keep(state.events, { ...event, detail: `Events are missing: ${event.reason}.` });
  if (!isReset && event.name.startsWith(state.find)) keep(state.events, event);
  if (isReset || event.name === state.selected?.lock) reads.isHistoryOld = true;
  state.seq = event.seq;
  reads.eventAt = now();
  reads.wake();
}

function noteEvent(event) {
  if (event.event === 'status') noteStatus(event);
  else if (event.seq === undefined) keep(state.clusterEvents, event);
  else noteLockEvent(event);
}

/** Reads server-sent events with `fetch`, because `EventSource` cannot send a key. Ends only with an error. */
async function streamEvents(controller) {
  const past = state.find || state.scope !== '*' ? EVENTS_SEARCHED : EVENTS_MAX;
  const since = state.seq ?? (state.overview.waiting && Math.max(0, state.overview.waiting.seq - past));
  const query = { ...scopeQuery(), since, include: 'age,cluster' };
  const inTime = (promise) => {
    const timer = setTimeout(() => controller.abort(new Error('The node is silent.')), TIMEOUT_MS);
    return promise.finally(() => clearTimeout(timer));
  };
  const response = await inTime(request('/v1/events', query, controller.signal));
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  // Each stream begins with the cluster events that its node remembers.
  state.clusterEvents = [];
  let rest = '';
  for (;;) {
    const { value, done } = await inTime(reader.read());
    if (done) throw new Error('The node ended the stream.');
    const lines = (rest + value).split('\n');
    rest = lines.pop();
    lines.filter((line) => line.startsWith('data:')).forEach((line) => noteEvent(readJson(line.slice(5))));
    state.heardAt = now();
    // A node that cannot serve sends a stream without an id.
    if (!state.isStreaming && lines.some((line) => line.startsWith('id:'))) {
      Object.assign(state, { isStreaming: true, failure: null });
      render();
    }
  }
}

/** Moves the scope to a readable pattern that covers the name, or else to any readable one. Says whether it moved. */
function moveScope(name) {
  const read = state.rights?.read ?? [];
  const candidates = read.includes('*') ? ['*'] : [...read.filter((pattern) => pattern === state.scope), ...read];
  const scope = candidates.find((pattern) => name && matches(pattern, name)) ?? candidates[0] ?? state.scope;
  const hasMoved = scope !== state.scope;
  if (hasMoved) Object.assign(state, { scope, seq: null, events: [], pages: [] });
  return hasMoved;
}

/** Follows the node in use until it fails. */
async function followNode(controller) {
  const { signal } = controller;
  state.rights = await get('/v1/whoami', {}, signal);
  state.status = null;
  if (state.rights.known) noteCluster(await get('/v1/cluster', {}, signal));
  moveScope(state.selected?.lock);
  if (!mayRead()) {
    state.failure = null;
    render();
    return pause(TIMEOUT_MS, signal);
  }
  Object.assign(reads, { lastAt: now(), isHistoryOld: true });
  await readAll(signal);
  if (hasNoLeader()) throw new Error('The node knows no leader.');
  return Promise.all([streamEvents(controller), keepReading(signal)]);
}

/** Decides how to go on after a connection has ended. Returns how long to wait. */
function recover(error) {
  if (error === RECONNECT) return 0;
  if (error.status === 401 && state.key) {
    useKey(null);
    state.isSigningIn = true;
    show('key-error', foreign(error.message));
    return 0;
  }
  state.failure = error;
  state.node = state.nodes[(state.nodes.indexOf(state.node) + 1) % state.nodes.length];
  return state.node === location.origin || hasNoLeader() ? READ_GAP_MS : 100;
}

async function followCluster() {
  for (;;) {
    const controller = new AbortController();
    connection = controller;
    // A browser has only six connections to a host, so a hidden tab keeps none.
    const following = document.hidden ? pause(60_000, controller.signal) : followNode(controller);
    const waitMs = await following.then(() => 0, (error) => recover(controller.signal.reason ?? error));
    controller.abort();
    state.isStreaming = false;
    if (waitMs > 0) {
      connection = new AbortController();
      render();
      await pause(waitMs, connection.signal);
    }
  }
}

// ---- Actions ----

function useKey(key) {
  byId('end').close();
  Object.assign(state, noData(), { key, isSigningIn: false, failure: null, currentAt: null, selected: linked() });
  reconnect();
}

function submitKey() {
  const key = byId('key').value.trim();
  const isKey = /^hfk_[!-~]+$/.test(key);
  byId('key').value = '';
  show('key-error', !isKey && 'That is not an API key. A key begins with hfk_.');
  if (isKey) useKey(key);
}

/** The lock or session that the address names. */
function linked() {
  const link = new URLSearchParams(location.hash.slice(1).replaceAll('+', '%2B'));
  if (link.get('lock')) return { lock: link.get('lock') };
  return /^\d+$/.test(link.get('session')) ? { session: link.get('session') } : null;
}

function followLink() {
  byId('end').close();
  Object.assign(state, { selected: linked(), detail: null, outcome: null, ending: null });
  if (moveScope(state.selected?.lock)) reconnect();
  readSoon();
  render();
  byId('detail').focus({ preventScroll: true });
  byId('detail-title')?.scrollIntoView({ block: 'center' });
}

function openLink(hash) {
  if (new URL(hash, location.href).hash === location.hash) followLink();
  else location.hash = hash;
}

function search() {
  Object.assign(state, { find: byId('find').value, pages: [], seq: null, events: [], paused: null });
  if (moveScope(state.find) || !linked()) Object.assign(state, { selected: null, detail: null, outcome: null });
  reconnect();
}

/** `navigator.clipboard` needs TLS or localhost. The copy event works everywhere. */
async function writeClipboard(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text).then(() => true, () => false);
  const write = (event) => {
    event.clipboardData.setData('text/plain', text);
    event.preventDefault();
  };
  document.addEventListener('copy', write);
  const isCopied = document.execCommand('copy');
  document.removeEventListener('copy', write);
  return isCopied;
}

function showList(list, pages) {
  Object.assign(state, { list, pages });
  byId('list').scrollTop = 0;
  readSoon();
}

const ACTIONS = {
  endHold: (fence) => openEnding(state.detail.lock.holders.find((holder) => holder.fence === Number(fence))),
  endWait: (owner) => openEnding({ owner }),
  expand: (id) => state.expanded.delete(id) || state.expanded.add(id),
  list: (list) => showList(list, []),
  nextPage: (after) => showList(state.list, [...new Set([...state.pages, after])]),
  previousPage: () => showList(state.list, state.pages.slice(0, -1)),
  eventFilter: (eventFilter) => Object.assign(state, { eventFilter }),
  pause: () => Object.assign(state, { paused: state.paused ? null : allEvents() }),
  signOut: () => useKey(null),
  signIn() {
    state.isSigningIn = !state.isSigningIn;
    render();
    byId('key').focus();
  },
  scope(scope) {
    Object.assign(state, { scope, selected: null, detail: null });
    byId('find').value = '';
    search();
  },
  async copy(what) {
    const link = `${state.node}/ui${fragment(...Object.entries(state.selected)[0])}`;
    const isCopied = await writeClipboard(what === 'link' ? link : endingCommand());
    announce(isCopied ? `The ${what} is copied.` : 'The browser does not allow copying.');
    state.copied = isCopied ? what : null;
    setTimeout(() => Object.assign(state, { copied: null }), 2000);
    render();
  },
};

function handleClick(event) {
  const target = event.target.closest('[data-action], a');
  if (target?.dataset.action) {
    ACTIONS[target.dataset.action](target.value);
    render();
  } else if (target?.href === location.href) {
    followLink();
  }
}

function handleKey(event) {
  if (event.key !== '/' || event.ctrlKey || event.metaKey || event.target.matches('input')) return;
  event.preventDefault();
  byId('find').focus();
}

function start() {
  const forms = {
    'sign-in': submitKey,
    'end-form': submitEnding,
    search: () => byId('find').value && openLink(fragment('lock', byId('find').value)),
  };
  document.addEventListener('submit', (event) => {
    event.preventDefault();
    forms[event.target.id]();
  });
  let typing;
  byId('find').addEventListener('input', () => {
    clearTimeout(typing);
    typing = setTimeout(search, 250);
  });
  byId('end-form').addEventListener('input', renderEnding);
  byId('end-cancel').addEventListener('click', () => byId('end').close());
  byId('end').addEventListener('close', () => byId('end').open || Object.assign(state, { ending: null }));
  document.addEventListener('click', handleClick);
  document.addEventListener('keydown', handleKey);
  document.addEventListener('visibilitychange', reconnect);
  document.addEventListener('visibilitychange', render);
  window.addEventListener('hashchange', followLink);
  state.selected = linked();
  setInterval(() => document.hidden || render(), 1000);
  render();
  followCluster();
}

start();
