/**
 * Operations on signals that also work under jsdom and happy-dom. These replace the global `AbortSignal` with a class
 * that Node's functions reject.
 */

import { setMaxListeners } from "node:events";

/** The signals of Jest 29's jsdom do not have this method. */
export function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw signal.reason;
}

export function allowManyListeners(signal: AbortSignal): void {
  try {
    setMaxListeners(0, signal);
  } catch {
    // Only Node's own signals have a limit.
  }
}
