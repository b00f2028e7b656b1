// The URLs of the pages, and of a lock, a session and an owner.

import { foreign, h } from './dom.js';
import { CHOICES, FILTERS, LIST_MAX, PAGES, RANGES_MS } from './state.js';

export const fragment = (kind, value) => `#${kind}=${encodeURIComponent(value)}`;
export const lockLink = (name) => h('a', { href: fragment('lock', name) }, foreign(name));
export const sessionLink = (id) => h('a', { href: fragment('session', id) }, 'session ', foreign(id));
export const ownerLink = (owner) => h('a', { href: fragment('owner', owner) }, foreign(owner));

/** The URL of a page with these choices. Defaults are left out. */
export function address(choices) {
  const isChosen = (name) => name === 'page' || (choices[name] ?? CHOICES[name]) !== CHOICES[name];
  const parts = Object.keys(CHOICES)
    .filter(isChosen)
    .map((name) => `${name}=${encodeURIComponent(choices[name])}`);
  return `#${parts.join('&')}`;
}

/** The part of `state` that is stored in the URL and in its entry of the browser's history. */
export function readAddress() {
  const link = new URLSearchParams(location.hash.slice(1).replaceAll('+', '%2B'));
  const choices = Object.fromEntries(Object.entries(CHOICES).map(([name, usual]) => [name, link.get(name) ?? usual]));
  for (const [name, known] of Object.entries({ page: PAGES, filter: FILTERS, range: RANGES_MS })) {
    if (!Object.hasOwn(known, choices[name])) choices[name] = CHOICES[name];
  }
  if (!/^[1-9]\d*$/.test(choices.limit) || choices.limit > LIST_MAX) choices.limit = CHOICES.limit;
  const selected = selectedBy(link);
  return { ...choices, earlier: history.state?.earlier ?? [], selected, page: selected ? 'detail' : choices.page };
}

/** The lock, session or owner that a URL selects. */
function selectedBy(link) {
  if (link.get('lock')) return { lock: link.get('lock') };
  if (link.get('owner')) return { owner: link.get('owner') };
  return /^\d+$/.test(link.get('session')) ? { session: link.get('session') } : null;
}
