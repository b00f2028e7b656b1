/** The locks of the fake. Leases do not expire, because their holders live in the same process. */

import { EventEmitter } from "node:events";
import type { Claim } from "../calls/target.js";
import type { Fields } from "../http/wire.js";
import { testClock } from "./clock.js";
import { type RunHold, type RunRequest, Runs } from "./runs.js";

/** An acquire, with the fields of the HTTP API. */
export interface Asked extends RunRequest {
  readonly token: string;
  readonly claims: readonly Claim[];
  readonly ttl_ms?: number;
  readonly session?: string;
  readonly delay_ms?: number;
  readonly min_hold_ms?: number;
  readonly max_hold_ms?: number;
  metadata?: unknown;
}

export interface Hold extends RunHold {
  readonly asked: Asked;
  readonly claim: Claim;
  readonly slots: number[] | undefined;
  releasing?: boolean;
  /** Whether its release has completed its run. */
  done?: boolean;
}

export class Table {
  readonly clock = testClock();
  holds: Hold[] = [];
  queue: Asked[] = [];
  readonly events: Fields[] = [];
  readonly changes = new EventEmitter().setMaxListeners(0);
  /** The error code for each token whose hold or wait has ended. */
  readonly endings = new Map<string, Fields>();
  readonly #runs = new Runs();
  readonly #delays = new Map<string, number>();
  /** Above 2^48, like the fences of a cluster, so that a test finds a column that is too narrow. */
  #fence = 2 ** 48;
  #offset = 0;

  now(): number {
    return this.clock() + this.#offset;
  }

  advance(ms: number): void {
    this.#offset += ms;
    this.grantNext();
  }

  names(prefix: string): string[] {
    return [...new Set(this.holds.map((it) => it.claim.name))].filter((it) => it.startsWith(prefix)).sort();
  }

  holders(name: string): Hold[] {
    return this.holds.filter((it) => it.claim.name === name);
  }

  waiters(name: string): Asked[] {
    return this.queue.filter((asked) => asked.claims.some((it) => it.name === name));
  }

  holdsOf(token: string): Hold[] {
    return this.holds.filter((it) => it.asked.token === token && !it.releasing);
  }

  /** Grants the attempt, or returns the refusal. */
  tryGrant(asked: Asked): Fields | undefined {
    const refusal = asked.claims.map((claim) => this.#obstacle(asked, claim)).find(Boolean);
    if (refusal) return refusal;
    this.queue = this.queue.filter((it) => it !== asked);
    for (const claim of asked.claims) {
      const taken = new Set(this.holders(claim.name).flatMap((it) => it.slots ?? []));
      const slots: number[] = [];
      for (let slot = 0; slots.length < (claim.permits ?? 0); slot++) if (!taken.has(slot)) slots.push(slot);
      const times = { since: this.now(), periodEnd: this.#runs.periodEnd(claim.name, asked) };
      const hold = { asked, claim, fence: ++this.#fence, slots: claim.limit ? slots : undefined, ...times };
      this.holds.push(hold);
      this.emit("acquired", asked, claim, { fence: hold.fence, slots: hold.slots, metadata: asked.metadata ?? {} });
    }
    return undefined;
  }

  enqueue(asked: Asked): void {
    this.queue.push(asked);
    for (const claim of asked.claims) this.emit("queued", asked, claim);
  }

  leave(asked: Asked, ending: Fields): void {
    this.queue = this.queue.filter((it) => it !== asked);
    this.endings.set(asked.token, ending);
    for (const claim of asked.claims) this.emit("left", asked, claim);
  }

  release(hold: Hold, done: boolean): void {
    if (hold.releasing) return;
    if (done) this.#runs.complete(hold.claim.name, hold, this.now());
    hold.done = done;
    hold.releasing = true;
    this.endings.set(hold.asked.token, { code: "lease_released" });
  }

  force(name: string): void {
    for (const hold of this.holders(name)) {
      this.#delays.set(name, this.now() + (hold.asked.delay_ms ?? 0));
      this.end(hold, "forced");
    }
    this.grantNext();
  }

  end(hold: Hold, event: "released" | "forced" | "handed_over"): void {
    this.holds = this.holds.filter((it) => it !== hold);
    this.endings.set(hold.asked.token, { code: event === "forced" ? "lease_forced" : "lease_released" });
    if (!hold.done) this.#runs.leaveOpen(hold.claim.name, hold);
    this.emit(event, hold.asked, hold.claim, { fence: hold.fence, cause: event, done: hold.asked.once && !!hold.done });
  }

  /** Ends the released holds whose minimum hold is over, and serves the queue in order. */
  grantNext(): void {
    for (const hold of this.holds) {
      if (hold.releasing && this.now() >= hold.since + (hold.asked.min_hold_ms ?? 0)) this.end(hold, "released");
    }
    for (const asked of this.queue) {
      const refusal = this.tryGrant(asked);
      if (refusal && refusal.code !== "held") this.leave(asked, refusal);
    }
  }

  emit(event: string, { owner }: Asked, { name }: Claim, fields: Fields = {}): void {
    this.events.push({ event, seq: this.events.length + 1, name, owner, ...fields });
    this.changes.emit("change");
  }

  #obstacle(asked: Asked, { name, mode, limit, permits = 0 }: Claim): Fields | undefined {
    const alreadyDone = this.#runs.refusal(name, asked, this.now());
    if (alreadyDone) return alreadyDone;
    const holders = this.holders(name);
    const [first] = holders;
    if (first && first.claim.limit !== limit) return { code: "limit_conflict", name, limit: first.claim.limit };
    const fits = limit
      ? holders.reduce((sum, it) => sum + (it.claim.permits ?? 0), permits) <= limit
      : holders.every((it) => it.claim.mode && mode);
    const delayMs = Math.ceil(Math.max((this.#delays.get(name) ?? 0) - this.now(), 0));
    if (fits && !delayMs && (this.waiters(name)[0] ?? asked) === asked) return undefined;
    const holder = first && { owner: first.asked.owner, fence: first.fence, expires_in_ms: first.asked.ttl_ms };
    return { code: "held", name, holder, delay_ms: delayMs };
  }
}
