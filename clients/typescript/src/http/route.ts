/** Chooses among the addresses of a name, for one kind of request. */

import dns, { type LookupAddress } from "node:dns";
import type { LookupFunction } from "node:net";

export class Route {
  #changedAt = -Infinity;
  /** For each endpoint, how many of its addresses a new connection puts last. */
  readonly #skipped = new Map<number, number>();

  /** Switches to the next address and returns true, unless the try began before the last switch. */
  moveOn(node: number, tryBegan: number, now: number): boolean {
    if (tryBegan < this.#changedAt) return false;
    this.#changedAt = now;
    this.#skipped.set(node, (this.#skipped.get(node) ?? 0) + 1);
    return true;
  }

  /** Node itself tries the next address only if it cannot connect, and a frozen process still accepts connections. */
  options(node: number, resolve: (host: string) => Promise<LookupAddress[]>): { lookup: LookupFunction } {
    const skipped = this.#skipped.get(node) ?? 0;
    return {
      lookup(host, options, done) {
        resolve(host).then(
          (found) => respond(found, skipped, options.all, done),
          (error: Error) => done(error, []),
        );
      },
    };
  }

  /** A user's agent resolves names in its own way. After a failure, it only gets the addresses in another order. */
  optionsForUserAgent(node: number): { lookup?: LookupFunction } {
    const skipped = this.#skipped.get(node);
    if (!skipped) return {};
    return {
      lookup(host, options, done) {
        dns.lookup(host, { ...options, all: true }, (error, found) =>
          error ? done(error, []) : respond(found, skipped, options.all, done),
        );
      },
    };
  }
}

function respond(
  found: LookupAddress[],
  skipped: number,
  wantsAll: boolean | undefined,
  done: Parameters<LookupFunction>[2],
): void {
  const at = skipped % found.length;
  const first = found[at];
  if (first && !wantsAll) done(null, first.address, first.family);
  else done(null, [...found.slice(at), ...found.slice(0, at)]);
}
