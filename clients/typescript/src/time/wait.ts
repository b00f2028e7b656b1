/** Waits that follow the client's clock and can be cancelled. */

import type { Clock } from "./clock.js";
import { allowManyListeners } from "./signals.js";
import { afterIo, clearTimeout, onLongTurn, setTimeout } from "./timers.js";

/** Timers stop during a suspension, so a wait reads the clock this often. */
const TICK_MS = 250;
const LAZY_TICK_MS = 10_000;

export interface Wait {
  until: number;
  /** Ends the wait when it is fulfilled or rejected. */
  or?: Promise<unknown> | undefined;
  signal?: AbortSignal | undefined;
  /** The wait does not keep the process alive, and ends between two steps of blocking work. */
  background?: boolean;
  /** It may end late after a suspension, so that thousands of such waits cost little. */
  lazy?: boolean;
}

/** Returns whether `or` has ended the wait. Throws the signal's reason. */
export function wait(clock: Clock, { until, or, signal, background, lazy }: Wait): Promise<boolean> {
  return new Promise((resolve, reject) => {
    let timer: NodeJS.Timeout | undefined;
    const end = (settle: () => void) => {
      clearTimeout(timer);
      stopWatching?.();
      signal?.removeEventListener("abort", abort);
      settle();
    };
    const abort = () => end(() => reject(signal?.reason));
    const settled = () => end(() => resolve(true));
    const expire = () => end(() => resolve(false));
    const tick = () => {
      if (clock() < until) arm();
      else if (or) afterIo().then(expire);
      else expire();
    };
    const arm = () => {
      const leftMs = Math.max(Math.ceil(until - clock()), 0);
      timer = setTimeout(tick, Math.min(leftMs, lazy ? LAZY_TICK_MS : TICK_MS));
      if (background) timer.unref();
    };
    const stopWatching = background
      ? onLongTurn(() => {
          if (clock() >= until) expire();
        })
      : undefined;
    or?.then(settled, settled);
    if (signal?.aborted) return abort();
    signal?.addEventListener("abort", abort);
    arm();
  });
}

/** The children of a signal share one listener, because adding one is linear in the number of listeners. */
const families = new WeakMap<AbortSignal, { children: Set<AbortController>; abortAll(): void }>();

/** Aborts when a parent does. Unlike with `AbortSignal.any`, an aborted child leaves nothing at its parents. */
export function childController(...parents: (AbortSignal | undefined)[]): AbortController {
  const child = new AbortController();
  allowManyListeners(child.signal);
  for (const parent of parents) {
    if (parent?.aborted) child.abort(parent.reason);
    if (parent && !child.signal.aborted) follow(parent, child);
  }
  return child;
}

function follow(parent: AbortSignal, child: AbortController): void {
  const family = families.get(parent) ?? {
    children: new Set<AbortController>(),
    abortAll(): void {
      for (const it of family.children) it.abort(parent.reason);
    },
  };
  families.set(parent, family);
  family.children.add(child);
  parent.addEventListener("abort", family.abortAll);
  child.signal.addEventListener("abort", () => {
    family.children.delete(child);
    if (family.children.size === 0) parent.removeEventListener("abort", family.abortAll);
  });
}

/** Resolves to `value` when the promise settles. */
export function whenSettled<T>(promise: Promise<unknown>, value: T): Promise<T> {
  const give = () => value;
  return promise.then(give, give);
}
