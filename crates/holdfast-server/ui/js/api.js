// Requests to the node in use.

import { now, READ_GAP_MS, state, TIMEOUT_MS } from './state.js';

/** An error response from a node. */
export class Refusal extends Error {
  constructor(status, problem) {
    super(problem.detail ?? `The response has status ${status}.`);
    this.status = status;
    this.code = problem.code;
  }
}

/** Keeps all digits of integers beyond 2^53, such as ids in metadata. */
export function readJson(text) {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  const isLarge = (value, source) => !Number.isSafeInteger(value) && /^-?\d+$/.test(source);
  return JSON.parse(text, (_, value, context) => (isLarge(value, context?.source) ? BigInt(context.source) : value));
}

export const writeJson = (data) =>
  JSON.stringify(data, (_, value) => (typeof value === 'bigint' ? JSON.rawJSON(value) : value));

/** Sends a request to the node in use. Lock names go in the query: browsers resolve `..` in a path. */
export async function request(path, query, signal, body) {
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
    // A rate-limited request had no effect, so retry it until the signal aborts.
    await new Promise((resolve) => setTimeout(resolve, READ_GAP_MS));
    return request(path, query, signal, body);
  }
  const refusal = !response.ok && new Refusal(response.status, await response.json().catch(() => ({})));
  // An error without a code comes from a proxy.
  if (!state.isStreaming && (!refusal || refusal.code)) state.heardAt = now();
  if (refusal) throw refusal;
  return response;
}

/**
 * Whether a node responds without CORS headers. A browser reports that like a network error, so the same request is first
 * sent without CORS. That request succeeds if anything responds, although its response cannot be read.
 */
export async function isUnreadable(node, signal) {
  const ask = (mode) =>
    fetch(`${node}/v1/whoami`, { mode, credentials: 'include', cache: 'no-store', signal }).then(
      () => true,
      () => false,
    );
  return (await ask('no-cors')) && !(await ask('cors')) && !signal.aborted;
}

export async function get(path, query, signal) {
  const response = await request(path, query, AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]));
  return readJson(await response.text());
}
