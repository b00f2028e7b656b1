/** The requests that only read. */

import { type Call, type Fields, isObject, namedPath, withQuery } from "../http/wire.js";
import type { Leader, LockInfo, LockList } from "../model/answers.js";
import { inRange } from "../model/arguments.js";
import type { ListOptions } from "../model/options.js";

export function getLock(name: string): Call<LockInfo> {
  return { path: namedPath("locks", name), read: readLock };
}

export function listLocks(prefix: string, { after, limit }: ListOptions): Call<LockList> {
  const read = (answer: Fields) =>
    Array.isArray(answer.locks) ? ({ ...answer, locks: answer.locks.map(readLock) } as unknown as LockList) : undefined;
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

function readLock(answer: Fields): LockInfo | undefined {
  if (!Array.isArray(answer?.holders)) return undefined;
  const holders = answer.holders.filter(isObject).map((holder) => ({ slots: [], ...holder }));
  return { ...answer, holders } as unknown as LockInfo;
}
