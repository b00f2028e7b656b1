/** The handles for held locks, leaderships and sessions. */

import type { Requests } from "../calls/requests.js";
import { type Call, lossOf } from "../http/wire.js";
import { checkKeys, copyJson } from "../model/arguments.js";
import { LockLostError, RefusedError, UnreachableError } from "../model/errors.js";
import type { Grant, Held, Leadership, Renewing, Session } from "../model/held.js";
import type { Json } from "../model/responses.js";
import { noteListener, noteStatusCheck } from "./completion.js";
import type { Lease } from "./lease.js";
import { enterScope } from "./parties.js";
import { writeTicket } from "./ticket.js";

/** Releases anything that an attempt left in the cluster. It never throws, and only waits briefly. */
export type CleanUp = (requests: Requests, session: Lease | undefined, done?: boolean) => Promise<void>;

/** The leases are kept out of the handles, so that logging a handle shows no token. */
const leases = new WeakMap<object, Lease>();

export function leaseOf(handle: Renewing): Lease {
  const lease = leases.get(handle);
  if (!lease) throw new TypeError("session must be the result of `await client.session()`");
  return lease;
}

export class Handle implements Renewing {
  readonly owner: string;
  readonly #lease: Lease;
  readonly #cleanUp: CleanUp;
  #ending: Promise<void> | undefined;
  #hasThrownLoss = false;

  constructor(lease: Lease, cleanUp: CleanUp) {
    this.owner = String(lease.requests.target.fields.owner);
    this.#lease = lease;
    this.#cleanUp = cleanUp;
    leases.set(this, lease);
  }

  get signal(): AbortSignal {
    noteListener(this.#lease);
    return this.#lease.signal;
  }

  get isHeld(): boolean {
    if (this.#lease.isHeld()) return true;
    noteStatusCheck(this.#lease);
    return false;
  }

  get timeLeftMs(): number {
    return this.isHeld ? Math.max(this.#lease.deadline() - this.#lease.cluster.clock(), 0) : 0;
  }

  check(): void {
    this.requireHeld();
    const { signal } = this.#lease;
    if (signal.aborted) noteStatusCheck(this.#lease);
    signal.throwIfAborted();
  }

  lost(): Promise<LockLostError | undefined> {
    noteListener(this.#lease);
    return this.#lease.lost();
  }

  protected requireHeld(): void {
    if (this.isHeld) return;
    this.#hasThrownLoss = true;
    throw this.#lease.loss ?? new LockLostError(this.#lease.label, "released");
  }

  async release(options: { done?: boolean } = {}): Promise<void> {
    checkKeys(options, ["done"]);
    this.#lease.isReleasing = true;
    this.#ending ??= this.#release(options.done ?? false);
    try {
      await this.#ending;
    } catch (error) {
      noteStatusCheck();
      if (error instanceof LockLostError) this.#hasThrownLoss = true;
      else this.#ending = undefined;
      throw error;
    }
  }

  /** `await using` reads this property in the caller's own async context, which then becomes the holder's scope. */
  get [Symbol.asyncDispose](): () => Promise<void> {
    enterScope(this.#lease);
    return async () => {
      const isKnown = this.#hasThrownLoss;
      await finish(this, false).catch((loss: unknown) => {
        if (!isKnown) throw loss;
      });
    };
  }

  /** Ends the hold by other means than a release. A later release does nothing. */
  protected giveUp(): void {
    this.requireHeld();
    this.#lease.stop();
    this.#ending = Promise.resolve();
  }

  protected takeBack(): void {
    this.#ending = undefined;
    this.#lease.start();
  }

  async #release(done: boolean): Promise<void> {
    const lease = this.#lease;
    const { cluster, requests, session } = lease;
    lease.isHeld();
    lease.stop();
    if (done && lease.loss?.reason === "closed" && (await this.#completeWhileClosing())) throw lease.loss;
    lease.finish();
    if (!lease.loss) {
      try {
        await cluster.call(requests.release(done));
        return;
      } catch (error) {
        const loss = lossOf(error);
        if (loss === "released") return;
        if (!loss) {
          // A lock in a session never expires.
          if (session) void this.#cleanUp(requests, session, done);
          throw error;
        }
        lease.lose(loss);
      }
    }
    // The cluster may still consider the lock held, or some of the locks of a multi-lock hold.
    await this.#cleanUp(requests, session);
    throw lease.loss;
  }

  /** A closing client keeps its leases and sessions until the work has finished, so the run still counts. */
  async #completeWhileClosing(): Promise<boolean> {
    const lease = this.#lease;
    try {
      await lease.cluster.call(lease.requests.release(true));
    } catch (error) {
      lease.cluster.settings.warn(`the run of ${lease.label} was not completed, and may be repeated: ${error}`);
      return false;
    }
    lease.finish();
    return true;
  }
}

/** Releases at the end of a scope. It throws only a loss: after other errors the work is done, and the lease expires. */
export async function finish(handle: Handle, done: boolean): Promise<void> {
  try {
    await handle.release({ done });
  } catch (error) {
    if (error instanceof LockLostError) throw error;
    const { cluster, label } = leaseOf(handle);
    cluster.settings.warn(`${label} was not released, and may stay locked until its lease expires: ${error}`);
  }
}

export class SessionHandle extends Handle implements Session {
  readonly id = leaseOf(this).granted.sessionId;
}

export class HeldHandle extends Handle implements Held {
  readonly grants = leaseOf(this).granted.grants;
  readonly name = (this.grants[0] as Grant).name;
  readonly fence = (this.grants[0] as Grant).fence;
  readonly slots = (this.grants[0] as Grant).slots;

  detach(): string {
    const { requests, session } = leaseOf(this);
    if (session) throw new TypeError("a lock in a session cannot be detached; acquire it with ttlMs instead");
    this.giveUp();
    leaseOf(this).finish();
    return writeTicket(requests);
  }
}

export class LeadershipHandle extends HeldHandle implements Leadership {
  async proclaim(value: Json): Promise<void> {
    this.requireHeld();
    await this.#call(leaseOf(this).requests.asLeader("/proclaim", { value: copyJson("value", value ?? null) }));
  }

  async handOver(to: string): Promise<void> {
    if (typeof to !== "string") throw new TypeError("handOver takes the owner of a candidate");
    const lease = leaseOf(this);
    this.giveUp();
    try {
      await this.#call(lease.requests.asLeader("/hand-over", { to }));
      lease.finish();
    } catch (error) {
      if (error instanceof RefusedError) this.takeBack();
      // The other candidate may lead already, so this one must not continue.
      if (error instanceof UnreachableError) {
        this.takeBack();
        lease.lose("released");
      }
      throw error;
    }
  }

  async #call(call: Call<true>): Promise<void> {
    const lease = leaseOf(this);
    try {
      await lease.cluster.call(call);
    } catch (error) {
      const loss = lossOf(error);
      throw loss ? lease.lose(loss) : error;
    }
  }
}
