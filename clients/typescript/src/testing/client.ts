/** A stand-in for unit tests: the real client, with a service in memory instead of a cluster. */

import { Client } from "../client.js";
import { injected, registries } from "../internals.js";
import type { ClientOptions } from "../model/options.js";
import { MemoryTransport } from "./transport.js";

/**
 * Pass it where the code under test takes a `Client`. It opens no connection and ignores the variables for endpoints
 * and credentials. To play somebody else, take a lock with another `owner`.
 */
export class FakeClient extends Client {
  readonly #transport: MemoryTransport;

  constructor(options: Pick<ClientOptions, "logger"> = {}) {
    const transport = new MemoryTransport();
    const all = { logger: options.logger ?? { warn() {} } };
    injected.set(all, transport);
    super(all);
    this.#transport = transport;
  }

  /** While this is false, calls fail at once with `UnreachableError`. */
  get reachable(): boolean {
    return this.#transport.reachable;
  }

  set reachable(value: boolean) {
    this.#transport.reachable = value;
  }

  /** The names of the locks that are held, sorted. */
  held(): string[] {
    return this.#transport.table.names("");
  }

  /** Ends the holds of this lock as an operator would. Their signals have aborted when this returns. */
  lose(name: string): void {
    if (!this.held().includes(name)) throw new Error(`nobody holds lock ${JSON.stringify(name)}`);
    const leases = [...(registries.get(this)?.leases ?? [])];
    this.#transport.table.force(name);
    for (const lease of leases) if (lease.granted.grants.some((it) => it.name === name)) lease.lose("forced");
  }

  /** Lets time pass for periods, minimum holds and delays. Held locks stay held. */
  advance(ms: number): void {
    this.#transport.table.advance(ms);
  }
}
