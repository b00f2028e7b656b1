/** A run coordinator for node-cron. It is typed structurally, so node-cron is not a dependency. */

import type { Client } from "./client.js";
import { runOutsideScopes } from "./holds/parties.js";
import { checkKeys, DAY_MS } from "./model/arguments.js";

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
  /** For each running tick, the function that ends its work and waits for the release. */
  const running = new Map<string, () => Promise<unknown>>();
  return {
    shouldRun(key, ttlMs) {
      // node-cron never retries a tick, and expects an immediate decision.
      const lease = { ttlMs: Math.min(Math.max(ttlMs, 1000), DAY_MS), everyMs: REMEMBER_MS, waitMs: 0 };
      return new Promise((decide, fail) => {
        // As the work of `once`, the task is awaited by `close()`.
        const work = () =>
          new Promise<void>((end) => {
            running.set(key, () => {
              end();
              return run;
            });
            decide(true);
          });
        // The task receives no signal, so it completes its run even if holds around the scheduler are aborted.
        const run: Promise<unknown> = runOutsideScopes(locks.once(prefix + key, lease, work));
        run.then(() => decide(false), fail);
      });
    },
    async onComplete(key) {
      const complete = running.get(key);
      running.delete(key);
      await complete?.();
    },
  };
}
