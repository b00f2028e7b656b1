/**
 * The periods of the fake's scheduled jobs. A period begins with the first call that gets the lock, even if that attempt
 * fails.
 */

import type { Fields } from "../http/wire.js";

/** How long a completed run still rejects the late requests of earlier calls. */
const KEPT_MS = 75_000;

/** What the periods depend on in an acquire. */
export interface RunRequest {
  readonly owner: string;
  readonly arrivedAt: number;
  /** When the caller began to acquire. Only tolerant runs have it. */
  readonly calledAt?: number | undefined;
  readonly once?: { period_ms: number };
}

/** What the periods depend on in a hold. */
export interface RunHold {
  readonly asked: RunRequest;
  readonly fence: number;
  /** The time of the grant. */
  readonly since: number;
  readonly periodEnd: number | undefined;
}

interface CompletedRun {
  readonly owner: string;
  readonly fence: number;
  /** The end of the period, counted from the grant. It applies if the run or the request has no call time. */
  readonly until: number;
  readonly coversCallsBefore: number | undefined;
  readonly keptUntil: number;
}

export class Runs {
  readonly #completed = new Map<string, CompletedRun>();
  /** The periods whose attempts have all ended without completing the run. */
  readonly #open = new Map<string, { periodMs: number; end: number }>();

  /** The end of the period that a grant belongs to, if the request has a call time. */
  periodEnd(name: string, { once, calledAt }: RunRequest): number | undefined {
    if (!once || calledAt === undefined) return undefined;
    const open = this.#open.get(name);
    return open?.periodMs === once.period_ms && calledAt < open.end ? open.end : calledAt + once.period_ms;
  }

  leaveOpen(name: string, { asked, periodEnd }: RunHold): void {
    if (asked.once && periodEnd !== undefined) this.#open.set(name, { periodMs: asked.once.period_ms, end: periodEnd });
  }

  complete(name: string, { asked, fence, since, periodEnd }: RunHold, now: number): void {
    if (!asked.once) return;
    const until = since + asked.once.period_ms;
    const coversCallsBefore = periodEnd === undefined ? undefined : Math.max(since, periodEnd);
    const keptUntil = Math.max(until, now + KEPT_MS);
    this.#completed.set(name, { owner: asked.owner, fence, until, coversCallsBefore, keptUntil });
    this.#open.delete(name);
  }

  /** Returns `already_done` if the last completed run covers the request. */
  refusal(name: string, { once, arrivedAt, calledAt }: RunRequest, now: number): Fields | undefined {
    const run = this.#completed.get(name);
    if (!once || !run || arrivedAt >= run.keptUntil) return undefined;
    const hasCallTimes = calledAt !== undefined && run.coversCallsBefore !== undefined;
    const [began, end] = hasCallTimes ? [calledAt, run.coversCallsBefore] : [arrivedAt, run.until];
    if (began >= end) return undefined;
    return { code: "already_done", owner: run.owner, fence: run.fence, next_in_ms: Math.max(end - now, 0) };
  }
}
