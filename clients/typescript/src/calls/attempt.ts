/**
 * Acquires a lock, retrying across nodes and with new tokens as needed.
 *
 * Waiting uses long polling. The request is sent again with the same token before a load balancer would time it out, or
 * when its node is no longer ready. The previous request stays open briefly, because closing it would give up the
 * waiter's place in the queue. Only the response to the newest request is used. Closing that request could give up the
 * grant.
 */

import { Failure, LookupFailure, lossOf, refusal } from "../http/wire.js";
import { AlreadyDoneError, LockBusyError, LockLostError, RefusedError } from "../model/errors.js";
import { throwIfAborted } from "../time/signals.js";
import { wait } from "../time/wait.js";
import {
  type CallResult,
  type Cluster,
  PAUSE_MAX_MS,
  Retries,
  SILENCE_MAX_MS,
  TIMEOUTS_AFTER_CONTACT,
  TRY_MS,
  type Try,
} from "./cluster.js";
import { type Granted, Requests } from "./requests.js";
import { labelOf, type Target, underCurrentLimit } from "./target.js";

/** How late a resend may be and still keep its place in the queue. A frozen process leaves the queue after that. */
const RESEND_MARGIN_MS = 10_000;
const OVERLAP_MS = 5000;
/** Extra time after a wait ends, for the node's timeout response to arrive. */
const GRACE_MS = 1000;
const POLL_PAUSE_MS = 250;
/** Keeps all polls of a client below 200 a second. */
const POLL_PAUSE_PER_WAITER_MS = 5;

export class Attempt {
  requests: Requests;
  /** Whether the service may have a hold or a wait under the token. */
  inDoubt = false;
  readonly #cluster: Cluster;
  readonly #signal: AbortSignal;
  readonly #waitLeftMs: () => number;
  #limit: number;
  /** Whether it has a permit to wait in the cluster. */
  #mayWait = false;
  #open: Try<Granted>[] = [];
  #tryMs = TRY_MS;
  #hadContact = false;
  #failingSince: number | undefined;

  constructor(cluster: Cluster, target: Target, signal: AbortSignal) {
    this.requests = new Requests(target);
    this.#cluster = cluster;
    this.#signal = signal;
    const waitClock = cluster.transport.waitClock ?? cluster.clock;
    const waitEnd = waitClock() + target.waitMs;
    this.#waitLeftMs = () => Math.max(waitEnd - waitClock(), 0);
    this.#limit = cluster.clock() + Math.max(target.waitMs ? target.waitMs + GRACE_MS : 0, cluster.settings.timeoutMs);
  }

  /** A waiter first queues behind the client's other waiters for the same locks. If its wait ends there, it tries once. */
  async run(): Promise<CallResult<Granted>> {
    const { target } = this.requests;
    const { clock, limits } = this.#cluster;
    if (!target.waitMs)
      return this.#cluster.withPermit("other", this.#limit, this.#signal, () => this.#askWithTokens());
    const key = target.claims.map((it) => it.name).join("\n");
    const until = clock() + this.#waitLeftMs();
    const granted = await limits.ofLock(key, (permits) => permits.run(until, this.#signal, () => this.#waitOrPoll()));
    return granted ?? this.#poll();
  }

  /** Waits in the cluster, or polls if waiters for other locks are using all the permits. */
  async #waitOrPoll(): Promise<CallResult<Granted>> {
    const { clock, limits } = this.#cluster;
    for (let pauseMs = 0; ; pauseMs = POLL_PAUSE_MS + POLL_PAUSE_PER_WAITER_MS * limits.waits.queueLength) {
      const granted = await limits.waits.run(clock() + Math.min(pauseMs, this.#waitLeftMs()), this.#signal, () => {
        this.#mayWait = true;
        return this.#askAfterQueue();
      });
      try {
        return granted ?? (await this.#poll());
      } catch (error) {
        if (!(error instanceof LockBusyError) || this.#waitLeftMs() === 0) throw error;
      }
      this.#hadContact = true;
      this.#failingSince = undefined;
    }
  }

  async #poll(): Promise<CallResult<Granted>> {
    const granted = await this.#cluster.limits.polls.run(this.#limit, this.#signal, () => this.#askAfterQueue());
    if (!granted) throw explain(refusal("", { code: "wait_timeout" }), this.requests.target);
    return granted;
  }

  /** Restarts the request timeout, so that time spent queuing in the client does not count. */
  #askAfterQueue(): Promise<CallResult<Granted>> {
    this.#limit = Math.max(this.#limit, new Retries(this.#cluster).until);
    this.requests = new Requests(this.requests.target);
    return this.#askWithTokens();
  }

  async #askWithTokens(): Promise<CallResult<Granted>> {
    const pauses = new Retries(this.#cluster, Infinity);
    for (;;) {
      const { target } = this.requests;
      throwIfAborted(this.#signal);
      this.inDoubt = true;
      try {
        return await this.#ask();
      } catch (error) {
        if (!(error instanceof RefusedError)) throw error;
        this.inDoubt = false;
        const adapted = underCurrentLimit(target, error.problem);
        if (adapted && this.#cluster.clock() < this.#limit) {
          this.requests = new Requests(adapted);
          continue;
        }
        if (!this.#mayRestart(error)) throw explain(error, target);
      } finally {
        for (const it of this.#open.splice(0)) it.hangUp();
      }
      this.requests = new Requests(target);
      await wait(this.#cluster.clock, { until: pauses.pauseEnd(), signal: this.#signal });
    }
  }

  #mayRestart({ code }: RefusedError): boolean {
    const now = this.#cluster.clock();
    if (now + PAUSE_MAX_MS >= this.#limit) return false;
    if (code === "wait_timeout" || code === "queue_full") return this.#waitLeftMs() > 0;
    // The response with the grant was lost, and the hold has ended since.
    return code === "lease_expired" || code === "lease_released";
  }

  async #ask(): Promise<CallResult<Granted>> {
    const cluster = this.#cluster;
    const retries = new Retries(cluster, this.#limit);
    // Fake timers advance the fake's waits but not its resends, so a limited request would lose its place.
    const waitMaxMs = cluster.transport.waitClock ? Infinity : cluster.settings.longPollMs + RESEND_MARGIN_MS;
    for (;;) {
      const waitMs = this.#mayWait ? Math.ceil(Math.min(this.#waitLeftMs(), waitMaxMs)) : 0;
      const { calledAt } = this.requests.target;
      const elapsedMs = calledAt === undefined ? undefined : Math.floor(cluster.clock() - calledAt);
      const newest = cluster.send(cluster.node, { ...this.requests.acquire(waitMs), elapsedMs }, retries);
      this.#open.push(newest);
      this.#keepOpen(2);
      try {
        if (await this.#supervise(newest, waitMs)) return { sent: newest.sent, value: await newest.response };
      } catch (error) {
        // This request was never sent, so the one before it must keep the place in the queue.
        if (error instanceof LookupFailure) this.#open.pop();
        if (error instanceof Failure) retries.until = this.#patience();
        await retries.after(newest.node, error, this.#signal);
      }
    }
  }

  /** Returns true when the request has ended, and false when it must be replaced. */
  async #supervise({ node, sent, response }: Try<Granted>, waitMs: number): Promise<boolean> {
    const { clock, settings } = this.#cluster;
    const signal = this.#signal;
    const successorDue = waitMs > settings.longPollMs ? sent + settings.longPollMs : Infinity;
    while (clock() < sent + waitMs) {
      const until = Math.min(successorDue, sent + waitMs);
      if (await this.#cluster.awaitOrProbe(node, response, until, signal, this.#limit)) return true;
      this.#hadContact = true;
      this.#failingSince = undefined;
      if (clock() >= sent + OVERLAP_MS) this.#keepOpen(1);
      if (clock() >= successorDue) return false;
    }
    if (await wait(clock, { until: Math.min(clock() + this.#tryMs, this.#limit), or: response, signal })) return true;
    // The cluster may be merely slow.
    this.#tryMs = Math.min(this.#tryMs * 2, SILENCE_MAX_MS);
    throw new Failure("no response in time");
  }

  #keepOpen(count: number): void {
    for (const it of this.#open.splice(0, Math.max(this.#open.length - count, 0))) it.hangUp();
  }

  /** Returns the deadline for retries after a failure. */
  #patience(): number {
    const { clock, settings } = this.#cluster;
    this.#failingSince ??= clock();
    if (this.#limit < Infinity) return this.#limit;
    const isPatient = this.#hadContact || this.requests.target.kind === "election";
    return this.#failingSince + settings.timeoutMs * (isPatient ? TIMEOUTS_AFTER_CONTACT : 1);
  }
}

/** Adds the lock's name and holder to the error message. */
function explain(error: RefusedError, target: Target): Error {
  const { problem } = error;
  const label = typeof problem.name === "string" ? `lock ${JSON.stringify(problem.name)}` : labelOf(target);
  const loss = lossOf(error);
  if (loss) return new LockLostError(label, loss);
  if (error instanceof AlreadyDoneError) {
    const next = `the next run is ${error.nextInMs > 0 ? `in ${Math.ceil(error.nextInMs / 1000)} s` : "already due"}`;
    return refusal(`the run of ${label} was already done by ${JSON.stringify(error.owner)}; ${next}`, problem);
  }
  if (!(error instanceof LockBusyError)) return refusal(`${label}: ${error.message}`, problem);
  const { holder } = error;
  let obstacle = holder ? `held by ${JSON.stringify(holder.owner)} (fence ${holder.fence})` : "busy";
  if (problem.delayMs)
    obstacle = `in a lock delay for another ${problem.delayMs} ms because its previous holder lost it`;
  if (!target.waitMs) return refusal(`${label} is ${obstacle}; set the option waitMs to wait for it`, problem);
  // The last request of a wait may be a non-blocking acquire.
  return refusal(`${label} is ${obstacle} after waiting ${target.waitMs} ms`, { ...problem, code: "wait_timeout" });
}
