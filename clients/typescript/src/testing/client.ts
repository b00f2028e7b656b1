/** A fake for unit tests: the real client, with a service in memory instead of a cluster. */

import { Client } from "../client.js";
import { injected, REGISTRY } from "../internals.js";
import type { ClientOptions } from "../model/options.js";
import { MemoryTransport } from "./transport.js";

/**
 * An in-memory `Client` for unit tests. It opens no connections and ignores the environment variables for endpoints and
 * credentials. To simulate another client, acquire a lock with a different `owner`.
 *
 * The fake timers of Jest and Vitest advance its time and end its waits. They do not affect a real client.
 */
export class FakeClient extends Client {
  constructor(options: Pick<ClientOptions, "logger" | "waitMs"> = {}) {
    const all = { logger: options.logger ?? { warn() {} }, waitMs: options.waitMs };
    injected.set(all, new MemoryTransport());
    super(all);
  }

  /** While this is false, calls fail immediately with `UnreachableError`. */
  get reachable(): boolean {
    return transportOf(this).reachable;
  }

  set reachable(value: boolean) {
    transportOf(this).reachable = value;
  }

  /** The names of the locks that are held, sorted. */
  held(): string[] {
    return transportOf(this).table.names("");
  }

  /** Revokes all holds of this lock, as an operator would. Their signals abort before this returns. */
  lose(name: string): void {
    if (!this.held().includes(name)) throw new Error(`lock ${JSON.stringify(name)} is not held`);
    const leases = [...this[REGISTRY]().leases];
    transportOf(this).table.force(name);
    for (const lease of leases) if (lease.granted.grants.some((it) => it.name === name)) lease.lose("forced");
  }

  /**
   * Advances time for periods, minimum hold times and lock delays. Held locks stay held. Every `schedule` counts as an
   * interval of a minute.
   */
  advance(ms: number): void {
    transportOf(this).table.advance(ms);
  }
}

function transportOf(client: FakeClient): MemoryTransport {
  return client[REGISTRY]().cluster.transport as MemoryTransport;
}
