/** The requests that only read. */

import { type Call, type Fields, isObject, namedPath, withQuery } from "../http/wire.js";
import { inRange } from "../model/arguments.js";
import type { ListOptions } from "../model/options.js";
import type { Leader, LockInfo, LockList } from "../model/responses.js";

export function getLock(name: string): Call<LockInfo> {
  return { path: namedPath("locks", name), read: readLock };
}

export function listLocks(prefix: string, { after, limit }: ListOptions): Call<LockList> {
  const read = (response: Fields) =>
    Array.isArray(response.locks)
      ? ({ ...response, locks: response.locks.map(readLock) } as unknown as LockList)
      : undefined;
  return { path: withQuery("/v1/locks", { prefix, after, limit }), read };
}

export function checkFence(name: string, fence: number): Call<boolean> {
  return {
    path: namedPath("locks", name, "/check"),
    body: { fence: inRange("fence", fence, 0, Number.MAX_SAFE_INTEGER) },
    read: ({ current }) => (typeof current === "boolean" ? current : undefined),
  };
}

export function getElection(name: string): Call<{ leader: Leader | null; seq: number }> {
  return {
    path: namedPath("elections", name),
    read: ({ leader, seq }) => (typeof seq === "number" ? { leader: (leader as Leader) ?? null, seq } : undefined),
  };
}

function readLock(response: Fields): LockInfo | undefined {
  if (!Array.isArray(response?.holders)) return undefined;
  const holders = response.holders.filter(isObject).map((holder) => ({ slots: [], ...holder }));
  return { ...response, holders } as unknown as LockInfo;
}
