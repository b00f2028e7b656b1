/** The client: one for each program, shared by all its requests. */

import { Cluster } from "./calls/cluster.js";
import { checkFence, getElection, getLock, listLocks } from "./calls/queries.js";
import { lockTarget, parseTarget } from "./calls/target.js";
import { watch } from "./calls/watch.js";
import { finish, HeldHandle, LeadershipHandle, leaseOf, SessionHandle } from "./holds/handles.js";
import { runInScope } from "./holds/parties.js";
import { Registry } from "./holds/registry.js";
import { readTicket } from "./holds/ticket.js";
import { HttpTransport } from "./http/transport.js";
import type { Call } from "./http/wire.js";
import { injected, registries } from "./internals.js";
import type { Leader, LockEvent, LockInfo, LockList, ResetEvent } from "./model/answers.js";
import { checkJob, checkKeys, checkName, DAY_MS, inRange } from "./model/arguments.js";
import { AlreadyDoneError, LockBusyError } from "./model/errors.js";
import type { Held, Leadership, Session } from "./model/held.js";
import type {
  CallOptions,
  CampaignOptions,
  ClientOptions,
  ListOptions,
  LockOptions,
  Names,
  SessionOptions,
  WatchOptions,
} from "./model/options.js";
import { systemClock } from "./time/clock.js";

const OPTIONS = ["endpoints", "certs", "apiKey", "apiKeyFile", "timeoutMs", "longPollMs", "logger", "clock"];

type Work<T> = (held: Held) => T | PromiseLike<T>;
type Job<This, Args extends unknown[], T> = (this: This, held: Held, ...args: Args) => T | PromiseLike<T>;
type Wrapped<This, Args extends unknown[], T> = (this: This, ...args: Args) => Promise<T | undefined>;

/**
 * Takes locks, renews them, and tells of their loss. It connects at its first call.
 *
 * ```ts
 * const locks = new Client();
 * await locks.withLock("invoices", { waitMs: 10_000 }, (held) => store(invoices, held.fence, held.signal));
 * ```
 */
export class Client implements AsyncDisposable {
  readonly #registry: Registry;

  constructor(options: ClientOptions = {}) {
    checkKeys(options, OPTIONS);
    const warn = (message: string) => (options.logger ?? console).warn(`holdfast: ${message}`);
    const cluster = new Cluster(injected.get(options) ?? new HttpTransport(options, warn), {
      clock: options.clock ?? systemClock(),
      timeoutMs: inRange("timeoutMs", options.timeoutMs ?? 10_000, 1, DAY_MS),
      longPollMs: inRange("longPollMs", options.longPollMs ?? 25_000, 1000, 570_000),
      warn,
    });
    this.#registry = new Registry(cluster);
    registries.set(this, this.#registry);
  }

  /**
   * Runs `work` under the lock, releases it, and returns the result. Throws `LockBusyError` if the lock was not to be
   * had, and `LockLostError` if it was lost meanwhile. An error of `work` itself goes first.
   */
  withLock<T>(names: Names, work: Work<T>): Promise<T>;
  withLock<T>(names: Names, options: LockOptions, work: Work<T>): Promise<T>;
  async withLock<T>(names: Names, ...rest: [Work<T>] | [LockOptions, Work<T>]): Promise<T> {
    const [options, work] = rest.length === 1 ? [{}, ...rest] : rest;
    checkJob(work);
    return runUnder(await this.#lock(names, options), work);
  }

  /** Takes the lock, or throws `LockBusyError`. Use `await using`, or call `release()`. */
  lock(names: Names, options: LockOptions = {}): Promise<Held> {
    return this.#lock(names, options);
  }

  /** Like {@link lock}, but returns null if the lock is busy or its run is done. */
  tryLock(names: Names, options: LockOptions = {}): Promise<Held | null> {
    return this.#lock(names, options).catch(nullIfTaken);
  }

  /**
   * Wraps a job for a scheduler that runs on several machines. In each interval, one call runs the job, or another if
   * that one fails. The other calls return undefined.
   */
  once<This, Args extends unknown[], T>(
    name: string,
    options: LockOptions & { everyMs: number },
    job: Job<This, Args, T>,
  ): Wrapped<This, Args, T> {
    inRange("everyMs", options?.everyMs, 1, 366 * DAY_MS);
    return this.singleton(name, options, job);
  }

  /** Wraps a job, so that one call at a time runs it. A call that finds the lock busy returns undefined. */
  singleton<This, Args extends unknown[], T>(
    names: Names,
    options: LockOptions,
    job: Job<This, Args, T>,
  ): Wrapped<This, Args, T> {
    checkJob(job);
    const [first] = lockTarget(names, options).claims;
    const take = () => this.#lock(names, options).catch(nullIfTaken);
    async function wrapped(this: This, ...args: Args) {
      const held = await take();
      return held ? runUnder(held, () => job.call(this, held, ...args)) : undefined;
    }
    // `await` looks for this property. Without the warning, the slip would skip the job in silence.
    const slip = `the wrapper of job ${JSON.stringify(first?.name)} was awaited. It runs the job only when it is called`;
    // biome-ignore lint/suspicious/noThenProperty: its value is undefined, so the wrapper is no thenable.
    return Object.defineProperty(wrapped, "then", { get: () => void this.#registry.cluster.settings.warn(slip) });
  }

  /** Continues a hold that `held.detach()` has passed on. Throws `LockLostError` if it has ended meanwhile. */
  async adopt(ticket: string, options: CallOptions = {}): Promise<Held> {
    return new HeldHandle(await this.#registry.adopt(readTicket(ticket), options.signal), this.#registry.cleanUp);
  }

  /** Opens a session. Locks with the option `session` share its renewals, and end with it. */
  async session(options: SessionOptions = {}): Promise<Session> {
    const lease = await this.#registry.acquire(parseTarget("session", [], options), options);
    return new SessionHandle(lease, this.#registry.cleanUp);
  }

  /** Waits until the caller leads the election. */
  async campaign(name: string, options: CampaignOptions = {}): Promise<Leadership> {
    const lease = await this.#registry.acquire(parseTarget("election", [checkName(name)], options), options);
    return new LeadershipHandle(lease, this.#registry.cleanUp);
  }

  /** The leader of an election, or null. */
  async leader(name: string, options: CallOptions = {}): Promise<Leader | null> {
    return (await this.#call(getElection(name), options)).leader;
  }

  /** Yields the leader or null, and again when the leader or its value has changed. */
  async *observe(name: string, options: CallOptions = {}): AsyncGenerator<Leader | null, void, undefined> {
    let { leader, seq } = await this.#call(getElection(name), options);
    yield leader;
    const identity = (it: Leader | null) => JSON.stringify([it?.fence, it?.value]);
    for await (const event of this.watch(name, { ...options, exact: true, since: seq })) {
      if (event.kind === "queued" || event.kind === "left" || (event.kind !== "reset" && event.seq <= seq)) continue;
      const before = identity(leader);
      ({ leader, seq } = await this.#call(getElection(name), options));
      if (identity(leader) !== before) yield leader;
    }
  }

  /** Yields the events of the locks with this prefix, in order and across failovers. */
  watch(prefix = "", options: WatchOptions = {}): AsyncGenerator<LockEvent | ResetEvent, void, undefined> {
    checkKeys(options, ["since", "exact", "signal"]);
    const { cluster, closed } = this.#registry;
    const filter = options.exact ? { name: checkName(prefix) } : { prefix: prefix === "" ? "" : checkName(prefix) };
    return watch(cluster, filter, options.since, [options.signal, closed]);
  }

  /** The holders and the queue of a lock. */
  async get(name: string, options: CallOptions = {}): Promise<LockInfo> {
    return this.#call(getLock(name), options);
  }

  /** One page of the locks in use with this prefix. */
  async list(prefix = "", options: ListOptions = {}): Promise<LockList> {
    checkKeys(options, ["after", "limit", "signal"]);
    return this.#call(listLocks(prefix, options), options);
  }

  /** Whether the fence belongs to a current hold. That can change right after the answer. */
  async checkFence(name: string, fence: number, options: CallOptions = {}): Promise<boolean> {
    return this.#call(checkFence(name, fence), options);
  }

  /** Cancels all calls, aborts the signals of all holds, and releases them. A program can also end without this. */
  close(): Promise<void> {
    return this.#registry.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #lock(names: Names, options: LockOptions): Promise<HeldHandle> {
    return new HeldHandle(await this.#registry.acquire(lockTarget(names, options), options), this.#registry.cleanUp);
  }

  async #call<T>(call: Call<T>, options: CallOptions): Promise<T> {
    const { cluster } = this.#registry;
    return (await this.#registry.run([options.signal], (signal) => cluster.call(call, signal))).value;
  }
}

async function runUnder<T>(held: HeldHandle, work: Work<T>): Promise<T> {
  const lease = leaseOf(held);
  // The work may wait for nothing but the loss.
  const keepAlive = setInterval(() => {}, 60_000);
  let result: T;
  try {
    result = await runInScope(lease, () => work(held));
  } catch (error) {
    await finish(held, false).catch(() => {});
    // Node's own functions wrap the reason of a signal in an AbortError.
    throw lease.loss && (error as Error | undefined)?.cause === lease.loss && (error as Error).name === "AbortError"
      ? lease.loss
      : error;
  } finally {
    clearInterval(keepAlive);
  }
  await finish(held, lease.requests.target.fields.once !== undefined);
  return result;
}

function nullIfTaken(error: unknown): null {
  if (error instanceof LockBusyError || error instanceof AlreadyDoneError) return null;
  throw error;
}
