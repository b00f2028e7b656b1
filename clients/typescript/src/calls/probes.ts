/** The readiness checks with which waiters and watches detect a frozen node. */

import type { Transport } from "../http/wire.js";
import type { Clock } from "../time/clock.js";
import { wait } from "../time/wait.js";

export const PROBE_EVERY_MS = 2000;
/**
 * The timeouts of a probe's requests, by the number of consecutive probes that timed out. The first probe tries twice,
 * because its connection may be stale. Later probes leave more time for a slow TLS handshake.
 */
const TIMEOUTS_MS = [[1000, 1000], [2000]];
const TIMEOUT_MAX_MS = 6000;
/** How long a probe that timed out lengthens the next one. */
const MISS_EXPIRY_MS = 10_000;

export class Probes {
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #latest = new Map<number, { expiry: number; isReady: Promise<boolean> }>();
  #misses = { count: 0, expiry: -Infinity };

  constructor(transport: Transport, clock: Clock) {
    this.#transport = transport;
    this.#clock = clock;
  }

  /** All waiters at a node share one request. */
  isReady(node: number): Promise<boolean> {
    const now = this.#clock();
    const latest = this.#latest.get(node);
    if (latest && now < latest.expiry) return latest.isReady;
    const isReady: Promise<boolean> = this.#check(node).finally(() =>
      this.#latest.set(node, { expiry: now + PROBE_EVERY_MS, isReady }),
    );
    this.#latest.set(node, { expiry: Infinity, isReady });
    return isReady;
  }

  async #check(node: number): Promise<boolean> {
    const clock = this.#clock;
    const misses = clock() < this.#misses.expiry ? this.#misses.count : 0;
    let hasEnded = false;
    for (const timeoutMs of TIMEOUTS_MS[misses] ?? [TIMEOUT_MAX_MS]) {
      const request = new AbortController();
      const isReady = this.#ask(node, request.signal).catch(() => false);
      hasEnded = await wait(clock, { until: clock() + timeoutMs, or: isReady });
      request.abort();
      if (hasEnded && (await isReady)) {
        this.#misses.count = 0;
        return true;
      }
    }
    if (!hasEnded) this.#misses = { count: misses + 1, expiry: clock() + MISS_EXPIRY_MS };
    return false;
  }

  async #ask(node: number, signal: AbortSignal): Promise<boolean> {
    const { status, text } = await this.#transport.send(node, { path: "/readyz", isProbe: true }, signal);
    for await (const _ of text) {
      // The connection can be reused only after its response has been read.
    }
    // A proxy that does not forward this path says nothing about the node.
    return status < 500;
  }
}
