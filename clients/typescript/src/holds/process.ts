/** Watches for process exit and new signal handlers while a client holds a lock. */

import type { EventEmitter } from "node:events";
import { constants } from "node:os";
import { hasScopes, runOutsideScopes } from "./parties.js";

const events: EventEmitter = process;
/** All clients share one listener for each event. */
const exitHandlers = new Set<() => void>();

export function watchProcess(onExit: () => void): void {
  if (exitHandlers.size === 0) {
    events.on("beforeExit", beforeExit);
    events.prependListener("newListener", keepSignalOutsideScopes);
  }
  exitHandlers.add(onExit);
}

export function unwatchProcess(onExit: () => void): void {
  exitHandlers.delete(onExit);
  if (exitHandlers.size === 0) {
    events.off("beforeExit", beforeExit);
    events.off("newListener", keepSignalOutsideScopes);
  }
}

function beforeExit(): void {
  for (const onExit of [...exitHandlers]) onExit();
}

/**
 * Node runs all handlers of a signal in the async context that registered the first. A handler of SIGTERM would then
 * count as part of the work that its `close()` must wait for. So a placeholder registers first, outside of all scopes.
 */
function keepSignalOutsideScopes(event: string | symbol): void {
  if (!Object.hasOwn(constants.signals, event) || !hasScopes()) return;
  const placeholder = () => {};
  runOutsideScopes(() => events.on(event, placeholder));
  queueMicrotask(() => events.off(event, placeholder));
}
