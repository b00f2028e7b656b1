/** Retries a request on each node in turn until one responds. Every API request is safe to retry. */

import { type Call, Failure, LookupFailure, type Purpose, readReply, type Transport } from "../http/wire.js";
import { AccessDeniedError, UnreachableError } from "../model/errors.js";
import { type Clock, monotonicClock } from "../time/clock.js";
import { throwIfAborted } from "../time/signals.js";
import { wait, whenSettled } from "../time/wait.js";
import { Limits } from "./limits.js";
import { PROBE_EVERY_MS, Probes } from "./probes.js";

/** How long a node may be silent before the next one is asked. */
export const TRY_MS = 1000;
/** A running node responds within 5 s, whatever happens to the cluster. */
export const SILENCE_MAX_MS = 6000;
/** After this many silent tries, a call retries more slowly, and each new try replaces the one before it. */
const OPEN_TRIES_MAX = 4;
const SLOW_TRY_MIN_MS = 250;
const SLOW_TRY_MAX_MS = 3000;
export const PAUSE_MAX_MS = 500;
/** An unlimited wait, a watch or an observer survives an outage of this many timeouts, once it has reached the cluster. */
export const TIMEOUTS_AFTER_CONTACT = 6;
const PAUSE_MIN_MS = 20;

export interface Settings {
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly longPollMs: number;
  /** The default of `lock` and `withLock`. */
  readonly waitMs: number | undefined;
  warn(message: string): void;
}

/** A response, with the time when its request was sent. */
export interface CallResult<T> {
  readonly sent: number;
  readonly value: T;
}

/** One request at one node. */
export interface Try<T> {
  readonly node: number;
  readonly sent: number;
  /** Rejects with `RefusedError` or `Failure`. */
  readonly response: Promise<T>;
  hangUp(): void;
}

export class Cluster {
  /** The node that gets the next request. */
  node = 0;
  readonly clock: Clock;
  readonly limits: Limits;
  readonly #probes: Probes;

  constructor(
    readonly transport: Transport,
    readonly settings: Settings,
  ) {
    this.clock = settings.clock;
    this.limits = new Limits(this.clock, transport.socketsMax);
    this.#probes = new Probes(transport, this.clock);
  }

  /** Throws `RefusedError` or `UnreachableError`. */
  call<T>(call: Call<T>, signal?: AbortSignal, retries = new Retries(this)): Promise<CallResult<T>> {
    return this.withPermit(call.purpose ?? "other", retries.until, signal, () => this.#repeat(call, signal, retries));
  }

  async withPermit<T>(
    purpose: Purpose,
    until: number,
    signal: AbortSignal | undefined,
    call: () => Promise<CallResult<T>>,
  ): Promise<CallResult<T>> {
    const result = await this.limits.calls[purpose].run(until, signal, call);
    if (!result) throw new UnreachableError("this client has too many requests in flight");
    return result;
  }

  /**
   * Tries the next node if one has not responded within part of the remaining time. The earlier request stays open and
   * the first response wins, because the cluster may just be slow.
   */
  async #repeat<T>(call: Call<T>, signal: AbortSignal | undefined, retries: Retries): Promise<CallResult<T>> {
    const open = new Set<Try<T>>();
    const finish = (it: Try<T>) => {
      it.hangUp();
      open.delete(it);
    };
    let silentTries = 0;
    try {
      for (;;) {
        throwIfAborted(signal);
        const newest = this.send(this.node, call, retries);
        open.add(newest);
        let until = this.clock() + retries.patienceMs(silentTries);
        while (open.size > 0) {
          const first = Promise.race([...open].map((it) => whenSettled(it.response, it)));
          if (!(await wait(this.clock, { until, or: first, signal }))) break;
          const ended = await first;
          try {
            const value = await ended.response;
            this.node = ended.node;
            return { sent: ended.sent, value };
          } catch (error) {
            if (!(error instanceof Failure)) throw error;
            finish(ended);
            retries.note(ended.node, error, call.purpose, ended.sent);
            if (ended === newest) until = retries.pauseEnd(error);
          }
        }
        if (open.has(newest)) {
          silentTries++;
          retries.note(newest.node, retries.silenceOf(newest), call.purpose, newest.sent);
        }
        if (open.size === 0) await wait(this.clock, { until, signal });
        retries.throwIfOver();
        for (const it of open) if (this.clock() >= it.sent + SILENCE_MAX_MS) finish(it);
        // The older tries stay open, because a slow cluster responds to them first.
        if (open.size >= OPEN_TRIES_MAX) finish(newest);
      }
    } finally {
      open.forEach(finish);
    }
  }

  send<T>(node: number, call: Call<T>, { began }: Retries): Try<T> {
    const request = new AbortController();
    const sent = this.clock();
    const response = this.transport
      .send(node, { ...call, callBegan: began }, request.signal)
      .then((reply) => readReply(reply, call.read));
    response.catch(() => {});
    return { node, sent, response, hangUp: () => request.abort() };
  }

  /** Fails over to the next node, unless another call already has. */
  leave(node: number): void {
    if (this.node === node) this.node = (node + 1) % this.transport.endpoints.length;
  }

  /**
   * Waits briefly for the response to a long poll, and returns whether it arrived. If it did not, checks the node's
   * readiness and throws `Failure` if the node is not ready. A slow check outlasts `deadline` only briefly.
   */
  async awaitOrProbe(
    node: number,
    response: Promise<unknown>,
    until: number,
    signal: AbortSignal,
    deadline = until,
  ): Promise<boolean> {
    const { clock } = this;
    if (await wait(clock, { until: Math.min(clock() + PROBE_EVERY_MS, until), or: response, signal })) return true;
    const first = Promise.race([whenSettled(response, "response"), this.#probes.isReady(node)]);
    const hasEnded = await wait(clock, { until: Math.max(deadline, clock() + PROBE_EVERY_MS), or: first, signal });
    if (!hasEnded || !(await first)) throw new Failure("the node is not ready");
    return (await first) === "response";
  }
}

/** The failures and pauses of one call. */
export class Retries {
  readonly began = monotonicClock();
  readonly #cluster: Cluster;
  readonly #failures = new Map<number, Failure>();
  #pauseMs = PAUSE_MIN_MS;
  /** A lower bound on the start time of the current try. */
  #since: number;

  constructor(
    cluster: Cluster,
    public until = cluster.clock() + cluster.settings.timeoutMs,
  ) {
    this.#cluster = cluster;
    this.#since = cluster.clock();
  }

  /** The retries of a watch or an observer that has reached the cluster before. */
  static afterContact(cluster: Cluster): Retries {
    return new Retries(cluster, cluster.clock() + cluster.settings.timeoutMs * TIMEOUTS_AFTER_CONTACT);
  }

  /** How long to wait for a try. Several silent tries suggest an overload, which each new connection makes worse. */
  patienceMs(silentTries: number): number {
    if (silentTries + 1 < OPEN_TRIES_MAX) return this.share(TRY_MS);
    const leftMs = this.until - this.#cluster.clock();
    return Math.min(Math.max(leftMs / 2, SLOW_TRY_MIN_MS), SLOW_TRY_MAX_MS, leftMs);
  }

  /** Shortens a duration, so that several more tries fit into the remaining time. */
  share(spanMs: number): number {
    return Math.min(spanMs, Math.max((this.until - this.#cluster.clock()) / 4, PAUSE_MIN_MS));
  }

  /** The failure to note for a silent try. The node's earlier one says more than a try that the deadline cut short. */
  silenceOf({ node, sent }: Try<unknown>): Failure {
    const earlier = this.#failures.get(node);
    const wasCutShort = this.#cluster.clock() - sent < TRY_MS;
    return new Failure(wasCutShort && earlier?.kind === "temporary" ? earlier.message : "no response in time");
  }

  note(node: number, failure: Failure, purpose: Purpose = "other", tryBegan = this.#since): void {
    this.#failures.set(node, failure);
    if (failure.retryAfterMs) return;
    this.#since = this.#cluster.clock();
    this.#cluster.leave(node);
    // A failed lookup says nothing about the open connections, which cannot be replaced without DNS.
    if (failure instanceof LookupFailure) return;
    this.#cluster.transport.reset?.(node, purpose, tryBegan, this.#since);
  }

  /** Pauses grow and have jitter, so that clients which failed together do not retry together. */
  pauseEnd(failure?: Failure): number {
    const pauseMs = this.share(this.#pauseMs) * (0.5 + Math.random() / 2);
    this.#pauseMs = Math.min(this.#pauseMs * 2, PAUSE_MAX_MS);
    return Math.min(this.#cluster.clock() + (failure?.retryAfterMs ?? 0) + pauseMs, this.until);
  }

  /** Moves on to the next node after a pause, or throws if no further try makes sense. */
  async after(node: number, error: unknown, signal: AbortSignal): Promise<void> {
    if (!(error instanceof Failure)) throw error;
    this.note(node, error);
    await wait(this.#cluster.clock, { until: this.pauseEnd(error), signal });
    this.throwIfOver();
  }

  throwIfOver(): void {
    const kinds = [...this.#failures.values()].map((it) => it.kind);
    const isHopeless = kinds.length === this.#cluster.transport.endpoints.length && !kinds.includes("temporary");
    if (!isHopeless && this.#cluster.clock() < this.until) return;
    if (isHopeless && kinds.includes("tls")) {
      throw new AccessDeniedError(`TLS failed. ${this.summary()}`, { code: "tls_failed" });
    }
    throw new UnreachableError(`no endpoint returned a usable response. ${this.summary()}`);
  }

  /** The last failure of each node. */
  summary(): string {
    const { endpoints } = this.#cluster.transport;
    return [...this.#failures].map(([node, failure]) => `${endpoints[node]}: ${failure.message}`).join("; ");
  }
}
