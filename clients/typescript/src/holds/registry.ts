/** Tracks a client's holds and attempts, and cleans them up when an attempt, the client or the process ends. */

import { Attempt } from "../calls/attempt.js";
import { type Cluster, Retries } from "../calls/cluster.js";
import { Requests } from "../calls/requests.js";
import { labelOf, type Target } from "../calls/target.js";
import { lossOf } from "../http/wire.js";
import { HoldfastError, LockLostError, RefusedError, UnreachableError } from "../model/errors.js";
import type { HoldOptions } from "../model/options.js";
import { throwIfAborted } from "../time/signals.js";
import { childController, wait } from "../time/wait.js";
import { noteStatusCheck } from "./completion.js";
import { type CleanUp, leaseOf, SessionHandle } from "./handles.js";
import { Lease } from "./lease.js";
import { blockedByUnscoped, defaultOwner, isInsideWork, refuseWaitForCommand, refuseWaitForItself } from "./parties.js";
import { unwatchProcess, watchProcess } from "./process.js";

/** How long a caller waits for a best-effort release, and how long that release is retried. */
const CLEAN_UP_WAIT_MS = 500;
const CLEAN_UP_MS = 3000;
const SUSPICIOUS_WAIT_MS = 5000;

export class Registry {
  readonly leases = new Set<Lease>();
  readonly #closing = new AbortController();
  readonly #pending = new Set<Promise<unknown>>();
  #closed: Promise<void> | undefined;
  #quietUntil = -Infinity;

  constructor(readonly cluster: Cluster) {}

  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  /** Runs a call that the caller's signals and `close` cancel. */
  async run<T>(signals: (AbortSignal | undefined)[], work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const call = childController(...signals, this.closed);
    try {
      throwIfAborted(call.signal);
      return await this.#track(work(call.signal));
    } catch (error) {
      if (this.closed.aborted) noteStatusCheck();
      throw error;
    } finally {
      call.abort();
    }
  }

  /** Forwards a stream that `close` can end, in which case its reader learns that the client is closed. */
  async *follow<T>(stream: AsyncIterable<T>): AsyncGenerator<T, void, undefined> {
    try {
      yield* stream;
    } catch (error) {
      if (this.closed.aborted) noteStatusCheck();
      throw error;
    }
  }

  async acquire(wanted: Target, options: HoldOptions): Promise<Lease> {
    const { cluster } = this;
    const session = options.session && leaseOf(options.session);
    if (session && (!(options.session instanceof SessionHandle) || session.cluster !== cluster)) {
      throw new TypeError("session must be a session of the same client");
    }
    options.session?.check();
    if (wanted.waitMs) refuseWaitForItself(cluster, wanted, options.owner, this.leases);
    const { owner, giveBack } = options.owner === undefined ? defaultOwner(cluster) : { owner: options.owner };
    const proof = session && { session: session.granted.sessionId, session_token: session.requests.token };
    const target = { ...wanted, fields: { ...wanted.fields, ...proof, owner } };
    try {
      return await this.run([options.signal, session?.signal], async (signal) => {
        if (target.kind === "session") return this.#openSession(target, signal, giveBack);
        const attempt = new Attempt(cluster, target, signal);
        try {
          if (target.waitMs) {
            await refuseWaitForCommand(cluster, target, signal);
            this.#warnOfSuspiciousWait(target, signal);
          }
          const result = await attempt.run();
          const lease = await this.#start(new Lease(cluster, attempt.requests, result, session), signal, giveBack);
          if (options.forwardSignal && options.signal) lease.forward(options.signal);
          return lease;
        } catch (error) {
          if (attempt.inDoubt) await this.cleanUp(attempt.requests, session);
          throw error;
        }
      });
    } catch (error) {
      giveBack?.();
      throw error;
    }
  }

  adopt(requests: Requests, cancel: AbortSignal | undefined): Promise<Lease> {
    return this.run([cancel], async (signal) => {
      const result = await this.cluster.call(requests.renew(), signal).catch((error: unknown) => {
        const loss = lossOf(error);
        throw loss ? new LockLostError(labelOf(requests.target), loss) : error;
      });
      return this.#start(new Lease(this.cluster, requests, result), signal);
    });
  }

  readonly cleanUp: CleanUp = async (requests, session, done = false) => {
    const { clock } = this.cluster;
    const releasing = this.#track(this.#releaseRest(requests, session, done));
    await wait(clock, { until: clock() + CLEAN_UP_WAIT_MS, or: releasing });
  };

  async close(timeoutMs: number): Promise<void> {
    // A callback cannot wait for itself to finish, so in that case closing continues in the background.
    const isInside = isInsideWork(this.cluster);
    if (!this.closed.aborted) this.#closed = this.#close(timeoutMs);
    // The listener of a signal may call this again, before the first call has set the promise.
    if (!isInside) await Promise.resolve().then(() => this.#closed);
  }

  async #close(timeoutMs: number): Promise<void> {
    this.#closing.abort(new HoldfastError("the client is closed"));
    const leases = this.#loseAll();
    const working = leases.filter((it) => it.hasScope);
    if (working.length === 0 || (await this.#awaitWork(working, leases, timeoutMs))) this.#release(leases);
    else
      this.cluster.settings.warn(
        `work is still running ${timeoutMs} ms after close(), so its locks stay held until their leases expire`,
      );
    while (this.#pending.size > 0) await Promise.allSettled(this.#pending);
    this.cluster.transport.close();
  }

  /** Returns whether the work has ended in time. It may rely on any of the leases, so all are renewed. */
  async #awaitWork(working: Lease[], leases: Lease[], timeoutMs: number): Promise<boolean> {
    const { clock } = this.cluster;
    const renewing = childController();
    for (const lease of leases) if (!lease.session) lease.renewUntilFinished(renewing.signal).catch(() => {});
    const hasEnded = await wait(clock, {
      until: clock() + timeoutMs,
      or: Promise.all(working.map((it) => it.finished)),
    });
    renewing.abort();
    return hasEnded;
  }

  async #openSession(target: Target, signal: AbortSignal, onEnd?: () => void): Promise<Lease> {
    const requests = new Requests(target);
    const result = await this.cluster.call(requests.acquire(0), signal);
    requests.sessionId = result.value.sessionId;
    return this.#start(new Lease(this.cluster, requests, result), signal, onEnd);
  }

  async #start(lease: Lease, signal: AbortSignal, onEnd?: () => void): Promise<Lease> {
    await lease.confirmIfLate(signal);
    throwIfAborted(signal);
    if (lease.loss) throw lease.loss;
    lease.onChange = (isInForce) => {
      if (isInForce) this.#add(lease);
      else this.#remove(lease);
      if (!isInForce) onEnd?.();
    };
    try {
      lease.start();
      if (!lease.isHeld()) throw lease.loss;
    } catch (error) {
      lease.stop(); // The caller gets no handle to release it with.
      throw error;
    }
    return lease;
  }

  #add(lease: Lease): void {
    watchProcess(this.#beforeExit);
    this.leases.add(lease);
  }

  #remove(lease: Lease): void {
    this.leases.delete(lease);
    if (this.leases.size === 0) unwatchProcess(this.#beforeExit);
  }

  /** Releases the locks when the event loop is empty. */
  readonly #beforeExit = () => this.#release(this.#loseAll());

  #loseAll(): Lease[] {
    const leases = [...this.leases].reverse();
    for (const lease of leases) lease.lose("closed");
    return leases;
  }

  /** The end of a session frees its locks. */
  #release(leases: Lease[]): void {
    for (const lease of leases) if (!lease.session && !lease.isFinished) void this.cleanUp(lease.requests, undefined);
  }

  #warnOfSuspiciousWait(target: Target, signal: AbortSignal): void {
    const { clock, settings } = this.cluster;
    const warn = () => {
      // Log one warning even if many calls are waiting.
      if (clock() < this.#quietUntil) return;
      const name = blockedByUnscoped(target, this.leases);
      if (name === undefined) return;
      this.#quietUntil = clock() + SUSPICIOUS_WAIT_MS;
      settings.warn(
        `a call is waiting for lock ${JSON.stringify(name)}, which the same client holds. Is a release missing?`,
      );
    };
    wait(clock, { until: clock() + SUSPICIOUS_WAIT_MS, signal, lazy: true }).then(warn, () => {});
  }

  /** A lock in a session has no TTL, so its release is retried until the session ends. */
  async #releaseRest(requests: Requests, session: Lease | undefined, done: boolean): Promise<void> {
    const { cluster } = this;
    const { clock } = cluster;
    for (let mayBeEarly = true; ;) {
      try {
        await cluster.call(requests.releaseRest(done), undefined, new Retries(cluster, clock() + CLEAN_UP_MS));
        return;
      } catch (error) {
        if (error instanceof UnreachableError) {
          if (!session?.isHeld()) return;
        } else if (mayBeEarly && error instanceof RefusedError && error.code === "not_holder") {
          // The release can overtake the acquire that it undoes.
          mayBeEarly = false;
        } else return;
      }
      await wait(clock, { until: clock() + CLEAN_UP_WAIT_MS });
    }
  }

  #track<T>(work: Promise<T>): Promise<T> {
    const forget = () => this.#pending.delete(work);
    this.#pending.add(work);
    work.then(forget, forget);
    return work;
  }
}
