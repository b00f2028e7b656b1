/** Waits that follow the client's clock and can be cancelled. */

import { setMaxListeners } from "node:events";
import type { Clock } from "./clock.js";

/** Timers stop during a suspension, so a wait reads the clock this often. */
const TICK_MS = 250;

export interface Wait {
  until: number;
  /** Ends the wait when it is fulfilled or rejected. */
  or?: Promise<unknown> | undefined;
  signal?: AbortSignal | undefined;
  /** The wait does not keep the process alive. */
  background?: boolean;
}

/** Returns whether `or` has ended the wait. Throws the signal's reason. */
export function wait(clock: Clock, { until, or, signal, background }: Wait): Promise<boolean> {
  return new Promise((resolve, reject) => {
    let timer: NodeJS.Timeout | undefined;
    const end = (settle: () => void) => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
      settle();
    };
    const abort = () => end(() => reject(signal?.reason));
    const settled = () => end(() => resolve(true));
    const arm = () => {
      const tick = () => (clock() < until ? arm() : end(() => resolve(false)));
      timer = setTimeout(tick, Math.max(0, Math.min(Math.ceil(until - clock()), TICK_MS)));
      if (background) timer.unref();
    };
    or?.then(settled, settled);
    if (signal?.aborted) return abort();
    signal?.addEventListener("abort", abort);
    arm();
  });
}

/** Aborts when a parent does. Unlike with `AbortSignal.any`, an aborted child leaves nothing at its parents. */
export function childController(...parents: (AbortSignal | undefined)[]): AbortController {
  const child = new AbortController();
  setMaxListeners(0, child.signal);
  for (const parent of parents) {
    if (parent?.aborted) child.abort(parent.reason);
    if (!parent || child.signal.aborted) continue;
    const abort = () => child.abort(parent.reason);
    setMaxListeners(0, parent);
    parent.addEventListener("abort", abort);
    child.signal.addEventListener("abort", () => parent.removeEventListener("abort", abort));
  }
  return child;
}

/** Gives `value` when the promise is fulfilled or rejected. */
export function whenSettled<T>(promise: Promise<unknown>, value: T): Promise<T> {
  const give = () => value;
  return promise.then(give, give);
}
