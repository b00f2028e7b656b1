/** The plug-in point of node-cron, typed by its shape. */

import type { Client } from "./client.js";
import { checkKeys, DAY_MS } from "./model/arguments.js";
import type { Held } from "./model/held.js";

/** How long the service remembers a run, for machines whose clocks are behind. */
const REMEMBER_MS = 3_600_000;

export interface RunCoordinator {
  shouldRun(key: string, ttlMs: number): Promise<boolean>;
  onComplete(key: string): Promise<void>;
}

/**
 * Lets one machine run each tick of node-cron's tasks with `distributed: true`. The lock is `prefix` (default `cron/`)
 * and node-cron's key, which has the task's name and the tick's time.
 */
export function nodeCronCoordinator(locks: Client, options: { prefix?: string } = {}): RunCoordinator {
  checkKeys(options, ["prefix"]);
  const { prefix = "cron/" } = options;
  const running = new Map<string, Held>();
  return {
    async shouldRun(key, ttlMs) {
      const lease = { ttlMs: Math.min(Math.max(ttlMs, 1000), DAY_MS), everyMs: REMEMBER_MS };
      const held = await locks.tryLock(prefix + key, lease);
      if (held) running.set(key, held);
      return held !== null;
    },
    async onComplete(key) {
      const held = running.get(key);
      running.delete(key);
      await held?.release({ done: true });
    },
  };
}
