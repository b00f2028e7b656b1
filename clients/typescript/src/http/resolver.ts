/**
 * Looks up host names in the background, so that a lookup outlives the try that began it.
 *
 * An acquire needs a fresh lookup, because a remembered address may now belong to another cluster. Holders cannot wait
 * for slow DNS, so they fall back to the last known addresses.
 *
 * Node cannot cancel a lookup of the system's resolver, and does not exit until it has ended. Each name therefore has one
 * lookup at a time, and a lookup that only updates working addresses is skipped unless a name server responds quickly.
 *
 * A waiting call hedges a slow lookup with a second query, in case a packet was lost. The lookup ends when its first query
 * ends or the second succeeds, and the other result is discarded.
 */

import type { LookupAddress } from "node:dns";
import { isIP } from "node:net";
import { monotonicClock as now } from "../time/clock.js";
import { wait } from "../time/wait.js";
import {
  dequeue,
  enqueue,
  hasFreeSlot,
  isQueued,
  type Outcome,
  respondsWithin,
  SLOW_MS,
  systemLookup,
} from "./lookups.js";
import { LookupFailure } from "./wire.js";

/** How long a try waits for a lookup. It is less than the try's timeout, so that the error names the cause. */
const TRY_WAIT_MS = 800;
/** Less than `TRY_WAIT_MS`, so that the first retry sends the second query. */
const HEDGE_MS = 750;
const LATE_RESULT_AGE_MAX_MS = 10_000;
const REFRESH_MS = 60_000;
const RETRY_MS = 5000;

interface Result extends Outcome {
  readonly began: number;
  readonly ended: number;
}

export class Resolver {
  readonly #hosts = new Map<string, Host>();

  /** `onMoved` is called when connections to remembered addresses may have turned out to be wrong. */
  constructor(names: readonly string[], onMoved: () => void) {
    for (const name of names) if (!isIP(name)) this.#hosts.set(name, new Host(name, onMoved));
  }

  /** Keeps the addresses of all endpoints known, so that a holder can fail over without DNS. */
  refresh(): void {
    for (const host of this.#hosts.values()) if (now() >= host.refreshAt) void host.refreshInBackground();
  }

  close(): void {
    for (const host of this.#hosts.values()) dequeue(host);
  }

  /** Returns the result of a lookup that has ended during this call, or throws `LookupFailure`. */
  async fresh(name: string, callBegan: number): Promise<LookupAddress[]> {
    const host = this.#host(name);
    const late = host.lateResult(callBegan);
    if (late) return late;
    const began = now();
    const lookup = this.#lookUpForCall(host);
    if (!(await wait(now, { until: began + SLOW_MS, or: lookup }))) {
      // The next try goes to another endpoint, and should not have to start from the beginning.
      const hosts = [...this.#hosts.values()];
      const next = hosts[(hosts.indexOf(host) + 1) % hosts.length];
      if (next && !next.hasResultSince(callBegan) && hasFreeSlot()) void next.lookUp();
      if (!(await wait(now, { until: began + TRY_WAIT_MS, or: lookup }))) {
        throw new LookupFailure(`cannot resolve ${name}: the DNS lookup has not finished`);
      }
    }
    const { addresses, error } = await lookup;
    if (!addresses) throw new LookupFailure(error?.message ?? `cannot resolve ${name}`);
    return addresses;
  }

  /** Like `fresh`, but returns the last known addresses if the lookup is slow or fails. */
  async freshOrKnown(name: string, callBegan: number): Promise<LookupAddress[]> {
    const host = this.#host(name);
    if (host.known.length === 0) return this.fresh(name, callBegan);
    const late = host.lateResult(callBegan);
    if (late) return late;
    const lookup = host.mayHaveMoved ? this.#lookUpForCall(host) : host.refresh();
    const began = now();
    await wait(now, { until: Math.min(host.pendingSince, began) + SLOW_MS, or: lookup });
    if (host.resolvedAt < began) for (const { address } of host.known) host.guessed.add(address);
    return host.known;
  }

  /** Whether this is a remembered address of the name, which DNS has not confirmed. */
  isGuess(name: string, address = ""): boolean {
    return this.#hosts.get(name)?.guessed.has(address) ?? false;
  }

  /** Makes the next connection of a holder look the name up, even if DNS is slow. */
  noteFailure(name: string): void {
    const host = this.#hosts.get(name);
    if (host) host.mayHaveMoved = true;
  }

  #lookUpForCall(host: Host): Promise<Result> {
    void host.hedgeIfDue();
    return host.lookUp();
  }

  #host(name: string): Host {
    const host = this.#hosts.get(name);
    if (!host) throw new LookupFailure(`${name} is not the host name of an endpoint`);
    return host;
  }
}

class Host {
  /** From the last successful lookup. */
  known: LookupAddress[] = [];
  resolvedAt = -Infinity;
  /** The addresses that connections have used without a lookup, and that none has returned since. */
  readonly guessed = new Set<string>();
  mayHaveMoved = false;
  pendingSince = Infinity;
  refreshAt = -Infinity;
  readonly #name: string;
  readonly #onMoved: () => void;
  #pending: Promise<Result> | undefined;
  #endPending: ((outcome: Outcome) => void) | undefined;
  #hedgeAt = Infinity;
  #probe: Promise<boolean> | undefined;
  #last: Result | undefined;

  constructor(name: string, onMoved: () => void) {
    this.#name = name;
    this.#onMoved = onMoved;
  }

  hasResultSince(callBegan: number): boolean {
    return this.#last !== undefined && this.#last.ended >= Math.max(callBegan, now() - LATE_RESULT_AGE_MAX_MS);
  }

  /** A slow result also serves the later tries of a call that was waiting for it. */
  lateResult(callBegan: number): LookupAddress[] | undefined {
    const last = this.#last;
    return last && last.ended - last.began >= SLOW_MS && this.hasResultSince(callBegan) ? last.addresses : undefined;
  }

  lookUp(): Promise<Result> {
    this.#pending ??= this.#run();
    return this.#pending;
  }

  /** A name that hangs must not take the last slot, which the application or another endpoint may need. */
  async hedgeIfDue(): Promise<void> {
    const [pending, end] = [this.#pending, this.#endPending];
    if (!pending || now() < this.#hedgeAt || !hasFreeSlot()) return;
    this.#hedgeAt = now() + HEDGE_MS;
    const maySucceed = await respondsWithin(this.#name, HEDGE_MS);
    if (!maySucceed || this.#pending !== pending || !hasFreeSlot()) return;
    const outcome = await systemLookup(this.#name);
    if (outcome.addresses) end?.(outcome);
  }

  async refresh(): Promise<void> {
    if (this.#pending || (await this.#isWorthRefreshing())) await this.lookUp();
  }

  async refreshInBackground(): Promise<void> {
    if (!(await this.#isWorthRefreshing()) || this.#pending) return;
    enqueue(this);
    if (this.#last) return;
    // A failover needs this name's addresses, so a name that works does not wait behind one that hangs.
    await wait(now, { until: now() + SLOW_MS, background: true });
    if (isQueued(this) && (await respondsWithin(this.#name, TRY_WAIT_MS)) && isQueued(this)) void this.lookUp();
  }

  /** False if the name has been looked up before and DNS is now slow. */
  async #isWorthRefreshing(): Promise<boolean> {
    this.refreshAt = now() + RETRY_MS;
    if (!this.#last || this.#name === "localhost") return true;
    this.#probe ??= respondsWithin(this.#name, SLOW_MS).finally(() => {
      this.#probe = undefined;
    });
    return this.#probe;
  }

  async #run(): Promise<Result> {
    dequeue(this);
    const began = now();
    this.pendingSince = began;
    this.refreshAt = Infinity;
    this.#hedgeAt = began + HEDGE_MS;
    const outcome = await new Promise<Outcome>((end) => {
      this.#endPending = end;
      void systemLookup(this.#name).then(end);
    });
    const result: Result = { began, ended: now(), ...outcome };
    this.#last = result;
    this.#pending = undefined;
    this.pendingSince = Infinity;
    this.refreshAt = result.ended + (result.addresses ? REFRESH_MS : RETRY_MS);
    if (result.addresses) this.#update(result.addresses);
    return result;
  }

  #update(addresses: LookupAddress[]): void {
    for (const { address } of addresses) this.guessed.delete(address);
    const hasMoved = this.known.some((it) => this.guessed.has(it.address));
    this.known = addresses;
    this.resolvedAt = now();
    this.mayHaveMoved = false;
    if (hasMoved) this.#onMoved();
  }
}
