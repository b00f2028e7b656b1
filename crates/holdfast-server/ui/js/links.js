// The addresses of a lock, a session and an owner.

import { foreign, h } from './dom.js';

export const fragment = (kind, value) => `#${kind}=${encodeURIComponent(value)}`;
export const lockLink = (name) => h('a', { href: fragment('lock', name) }, foreign(name));
export const sessionLink = (id) => h('a', { href: fragment('session', id) }, 'session ', foreign(id));
export const ownerLink = (owner) => h('a', { href: fragment('owner', owner) }, foreign(owner));

/** The lock, session or owner that the address names. */
export function linked() {
  const link = new URLSearchParams(location.hash.slice(1).replaceAll('+', '%2B'));
  if (link.get('lock')) return { lock: link.get('lock') };
  if (link.get('owner')) return { owner: link.get('owner') };
  return /^\d+$/.test(link.get('session')) ? { session: link.get('session') } : null;
}
