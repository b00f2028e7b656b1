/** The client. Create one per application and share it between requests. */

import { Cluster, Retries } from "./calls/cluster.js";
import { checkFence, getElection, getLock, listLocks } from "./calls/queries.js";
import { isRun, lockTarget, parseTarget } from "./calls/target.js";
import { watch } from "./calls/watch.js";
import { acquireAfterCrash } from "./holds/crash-wait.js";
import { HeldHandle, LeadershipHandle, SessionHandle } from "./holds/handles.js";
import { Registry } from "./holds/registry.js";
import { readTicket } from "./holds/ticket.js";
import { lead, runUnder } from "./holds/work.js";
import { HttpTransport } from "./http/transport.js";
import type { Call } from "./http/wire.js";
import { injected, REGISTRY } from "./internals.js";
import { checkJob, checkKeys, checkName, DAY_MS, inRange } from "./model/arguments.js";
import { AlreadyDoneError, LockBusyError } from "./model/errors.js";
import type { Held, Leadership, Session } from "./model/held.js";
import type {
  CallOptions,
  CampaignOptions,
  ClientOptions,
  CloseOptions,
  ListOptions,
  LockOptions,
  Names,
  SessionOptions,
  WatchOptions,
} from "./model/options.js";
import type { Leader, LockEvent, LockInfo, LockList, ResetEvent } from "./model/responses.js";
import { systemClock } from "./time/clock.js";

const OPTIONS = [
  "endpoints",
  "certs",
  "apiKey",
  "apiKeyFile",
  "timeoutMs",
  "longPollMs",
  "waitMs",
  "agent",
  "logger",
  "clock",
];
const CLOSE_TIMEOUT_MS = 5000;

type Work<T> = (held: Held) => T | PromiseLike<T>;
type Job<This, Args extends unknown[], T> = (this: This, held: Held, ...args: Args) => T | PromiseLike<T>;
type Wrapped<This, Args extends unknown[], T> = (this: This, ...args: Args) => Promise<T | undefined>;

/**
 * Acquires locks, renews them in the background, and reports when they are lost. It connects on first use.
 *
 * ```ts
 * const locks = new Client();
 * await locks.withLock("invoices", { waitMs: 10_000 }, (held) => store(invoices, held.fence, held.signal));
 * ```
 */
export class Client implements AsyncDisposable {
  /** @internal */
  readonly [REGISTRY]: () => Registry;

  constructor(options: ClientOptions = {}) {
    checkKeys(options, OPTIONS);
    const warn = (message: string) => {
      try {
        // An async logger fails by rejecting its promise.
        Promise.resolve((options.logger ?? console).warn(`holdfast: ${message}`)).catch(() => {});
      } catch {
        // A logger that fails must not interrupt a renewal, a release or a shutdown.
      }
    };
    const cluster = new Cluster(injected.get(options) ?? new HttpTransport(options, warn), {
      clock: options.clock ?? systemClock(),
      timeoutMs: inRange("timeoutMs", options.timeoutMs ?? 10_000, 1, DAY_MS),
      longPollMs: inRange("longPollMs", options.longPollMs ?? 25_000, 1000, 570_000),
      waitMs: options.waitMs === undefined ? undefined : inRange("waitMs", options.waitMs, 0, Infinity),
      warn,
    });
    const registry = new Registry(cluster);
    this[REGISTRY] = () => registry;
  }

  /**
   * Runs `work` under the lock, releases the lock, and returns the result. Throws `LockBusyError` if the lock is busy,
   * or `LockLostError` if it was lost while `work` ran. An error thrown by `work` takes precedence.
   */
  withLock<T>(names: Names, work: Work<T>): Promise<T>;
  withLock<T>(names: Names, options: LockOptions, work: Work<T>): Promise<T>;
  async withLock<T>(names: Names, ...rest: [Work<T>] | [LockOptions, Work<T>]): Promise<T> {
    const [options, work] = rest.length === 1 ? [{}, ...rest] : rest;
    checkJob(work);
    return runUnder(await acquireWaiting(this, names, options), work);
  }

  /** Takes the lock, or throws `LockBusyError`. Use `await using`, or call `release()`. */
  lock(names: Names, options: LockOptions = {}): Promise<Held> {
    return acquireWaiting(this, names, options);
  }

  /** Like {@link lock}, but returns null if the lock is busy or its run is done. */
  tryLock(names: Names, options: LockOptions = {}): Promise<Held | null> {
    return acquire(this, names, options, 0).catch(nullIfTaken);
  }

  /**
   * Wraps a job so that it runs once per period across all machines. Call the wrapper from your scheduler, and set
   * `schedule` to the time when the job is due, such as `"0 4 * * * Europe/Berlin"`. To retry a failed run, let the
   * scheduler start the job several times in a period, as with `0 4-7 * * *`. For callers without fixed times, set
   * `everyMs` instead.
   *
   * Skipped calls return undefined. Without `waitMs`, a call that finds the job running skips it when it has seen that
   * the holder is alive, and takes over from a holder that has crashed. For the limits, see "The libraries wait for a
   * crashed holder" in docs/reference/once.md.
   */
  once<This, Args extends unknown[], T>(
    name: string,
    options: LockOptions & ({ schedule: string } | { everyMs: number }),
    job: Job<This, Args, T>,
  ): Wrapped<This, Args, T> {
    if (options?.schedule === undefined && options?.everyMs === undefined) {
      throw new TypeError('once needs a schedule, such as "0 4 * * * Europe/Berlin", or an interval in everyMs');
    }
    return this.singleton(name, options, job);
  }

  /** Wraps a job, so that one call at a time runs it. A call that finds the lock busy returns undefined. */
  singleton<This, Args extends unknown[], T>(
    names: Names,
    options: LockOptions,
    job: Job<This, Args, T>,
  ): Wrapped<This, Args, T> {
    checkJob(job);
    lockTarget(names, options); // Validate the options at startup, rather than at the first tick.
    const take = () => acquire(this, names, options).catch(nullIfTaken);
    async function wrapped(this: This, ...args: Args) {
      const held = await take();
      return held ? runUnder(held, () => job.call(this, held, ...args)) : undefined;
    }
    return wrapped;
  }

  /** Takes over a hold using the ticket from `held.detach()`. Throws `LockLostError` if it is no longer held. */
  async adopt(ticket: string, options: CallOptions = {}): Promise<Held> {
    return new HeldHandle(await this[REGISTRY]().adopt(readTicket(ticket), options.signal), this[REGISTRY]().cleanUp);
  }

  /** Opens a session. Locks with the option `session` share its renewals, and end with it. */
  async session(options: SessionOptions = {}): Promise<Session> {
    const lease = await this[REGISTRY]().acquire(parseTarget("session", [], options), options);
    return new SessionHandle(lease, this[REGISTRY]().cleanUp);
  }

  /** Joins an election and waits until the caller becomes the leader. */
  async campaign(name: string, options: CampaignOptions = {}): Promise<Leadership> {
    const lease = await this[REGISTRY]().acquire(parseTarget("election", [checkName(name)], options), options);
    return new LeadershipHandle(lease, this[REGISTRY]().cleanUp);
  }

  /**
   * Runs `work` whenever the caller is the leader. `lead.signal` aborts when leadership is lost or `options.signal`
   * aborts, and the client only resigns after `work` has finished. It campaigns again after a loss or an outage.
   * Otherwise, it returns the result of `work` or throws its error.
   */
  async lead<T>(name: string, options: CampaignOptions, work: (lead: Leadership) => T | PromiseLike<T>): Promise<T> {
    checkJob(work);
    const target = parseTarget("election", [checkName(name)], options);
    return lead(this[REGISTRY](), target, { forwardSignal: true, ...options }, work);
  }

  /** The leader of an election, or null. */
  async leader(name: string, options: CallOptions = {}): Promise<Leader | null> {
    return (await read(this, getElection(name), options)).leader;
  }

  /** Yields the current leader or null, and then each change of leader or value. */
  async *observe(name: string, options: CallOptions = {}): AsyncGenerator<Leader | null, void, undefined> {
    let { leader, seq } = await read(this, getElection(name), options);
    yield leader;
    const identity = (it: Leader | null) => JSON.stringify([it?.fence, it?.value]);
    const patiently = () => Retries.afterContact(this[REGISTRY]().cluster);
    for await (const event of events(this, name, { ...options, exact: true, since: seq }, patiently())) {
      if (event.kind === "queued" || event.kind === "left" || (event.kind !== "reset" && event.seq <= seq)) continue;
      const before = identity(leader);
      ({ leader, seq } = await read(this, getElection(name), options, patiently()));
      if (identity(leader) !== before) yield leader;
    }
  }

  /** Yields the events of the locks with this prefix, in order and across failovers. */
  watch(prefix = "", options: WatchOptions = {}): AsyncGenerator<LockEvent | ResetEvent, void, undefined> {
    return events(this, prefix, options);
  }

  /** The holders and the queue of a lock. */
  async get(name: string, options: CallOptions = {}): Promise<LockInfo> {
    return read(this, getLock(name), options);
  }

  /** One page of the locks in use with this prefix. */
  async list(prefix = "", options: ListOptions = {}): Promise<LockList> {
    checkKeys(options, ["after", "limit", "signal"]);
    return read(this, listLocks(prefix, options), options);
  }

  /** Returns whether the fencing token belongs to a current holder. The result may be out of date immediately. */
  async checkFence(name: string, fence: number, options: CallOptions = {}): Promise<boolean> {
    return read(this, checkFence(name, fence), options);
  }

  /**
   * Cancels all requests and aborts the signals of all holds. Locks are renewed until their callbacks finish, and then
   * released. If that takes longer than `timeoutMs`, the remaining leases are left to expire. The process can exit
   * without calling this method.
   *
   * When called from such a callback, or from a timer or server that was started there, it returns immediately and
   * releases the locks after the callback finishes. In a signal handler, it always waits.
   *
   * `lead` and calls that are still acquiring reject with a plain `HoldfastError`. `withLock` and jobs whose callback
   * is running reject with `LockLostError`.
   */
  close(): Promise<void>;
  close(options: CloseOptions): Promise<void>;
  async close(options?: CloseOptions): Promise<void> {
    return this[REGISTRY]().close(inRange("timeoutMs", options?.timeoutMs ?? CLOSE_TIMEOUT_MS, 0, Infinity));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

async function acquire(
  client: Client,
  names: Names,
  options: LockOptions,
  defaultWaitMs?: number,
): Promise<HeldHandle> {
  const registry = client[REGISTRY]();
  const parsed = lockTarget(names, options);
  const target = { ...parsed, calledAt: isRun(parsed) && !options.strict ? registry.cluster.clock() : undefined };
  const waitMs = options.waitMs === undefined ? defaultWaitMs : target.waitMs;
  const acquiring =
    waitMs === undefined
      ? acquireAfterCrash(registry, target, options)
      : registry.acquire({ ...target, waitMs }, options);
  return new HeldHandle(await acquiring, registry.cleanUp);
}

function acquireWaiting(client: Client, names: Names, options: LockOptions): Promise<HeldHandle> {
  return acquire(client, names, options, client[REGISTRY]().cluster.settings.waitMs);
}

async function read<T>(client: Client, call: Call<T>, options: CallOptions, retries?: Retries): Promise<T> {
  const registry = client[REGISTRY]();
  return (await registry.run([options.signal], (signal) => registry.cluster.call(call, signal, retries))).value;
}

function events(client: Client, prefix: string, options: WatchOptions, firstRetries?: Retries) {
  checkKeys(options, ["since", "exact", "signal"]);
  const registry = client[REGISTRY]();
  const filter = options.exact ? { name: checkName(prefix) } : { prefix: prefix === "" ? "" : checkName(prefix) };
  return registry.follow(
    watch(registry.cluster, filter, options.since, [options.signal, registry.closed], firstRetries),
  );
}

function nullIfTaken(error: unknown): null {
  if (error instanceof LockBusyError || error instanceof AlreadyDoneError) return null;
  throw error;
}
