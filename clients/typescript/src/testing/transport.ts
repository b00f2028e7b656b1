/** Answers the client's requests from a table in memory. */

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import type { Claim } from "../calls/target.js";
import { Failure, type Fields, type Reply, type Request, type Transport } from "../http/wire.js";
import { schedulePeriod } from "../time/clock.js";
import { wait } from "../time/wait.js";
import { type Asked, type Hold, Table } from "./table.js";

/** A lease in a session is as long as the session's, which the client knows itself. */
const TTL_DEFAULT_MS = 30_000;
/** How often a waiter looks whether a delay or a minimum hold is over. */
const POLL_MS = 20;
/** The fake cannot parse a cron schedule, and treats each as an interval of a minute. */
const EVERY_MINUTE = { period_ms: schedulePeriod(60_000) };

export class MemoryTransport implements Transport {
  readonly endpoints = [`memory:${randomUUID()}`];
  readonly table = new Table();
  readonly socketsMax = Infinity;
  readonly isFake = true;
  readonly waitClock = this.table.clock;
  reachable = true;
  readonly #sessions: Fields[] = [];

  async send(_node: number, { path, body = {}, elapsedMs }: Request, signal: AbortSignal): Promise<Reply> {
    if (!this.reachable) throw new Failure("the test has made the cluster unreachable", "foreign");
    const [route = "", search] = path.split("?");
    const query = new URLSearchParams(search);
    if (route === "/v1/events") {
      const since = Number(query.get("since") ?? this.table.events.length);
      const headers = { "content-type": "text/event-stream", "holdfast-seq": since };
      return { status: 200, headers, text: this.#stream(query, since, signal) };
    }
    this.table.grantNext();
    const calledAt = elapsedMs === undefined ? undefined : this.table.now() - elapsedMs;
    const response = await this.#respond(route, query, { ...body, calledAt }, signal);
    this.table.grantNext();
    return { status: response.code ? 409 : 200, headers: {}, text: [JSON.stringify(response)] };
  }

  close(): void {}

  #respond(route: string, query: URLSearchParams, body: Fields, signal: AbortSignal): Fields | Promise<Fields> {
    const { table } = this;
    const [, , collection, segment = "", action = ""] = route.split("/");
    const name = query.get("name") ?? decodeURIComponent(segment);
    const token = String(body.token);
    const seq = table.events.length;
    if (collection === "sessions") return this.#session(segment, action, body);
    if (!segment && collection === "locks") return this.#list(query);
    switch (segment ? action || collection : collection) {
      case "acquire":
      case "campaign": {
        const claims = (body.locks ?? [{ name, mode: body.mode, limit: body.limit, permits: body.permits }]) as Claim[];
        const metadata = body.metadata ?? body.value;
        const period = body.schedule ? EVERY_MINUTE : body.once;
        const asked = { ...body, claims, metadata, once: period, arrivedAt: table.now() } as unknown as Asked;
        return this.#acquire(asked, Number(body.wait_ms), signal);
      }
      case "renew":
        return this.#grant(token, body.names as string[] | undefined);
      case "release":
        return this.#release((it) => it.token === token, body.done === true);
      case "proclaim":
      case "hand-over":
        return this.#asLeader(token, body);
      case "check":
        return { current: table.holders(name).some((it) => it.fence === body.fence) };
      case "locks":
        return this.#lock(name);
      case "elections": {
        const [hold] = table.holders(name);
        return { leader: hold ? { ...this.#holder(hold), value: hold.asked.metadata ?? null } : null, seq };
      }
      default:
        return { status: "ready" };
    }
  }

  async #acquire(given: Asked, waitMs: number, signal: AbortSignal): Promise<Fields> {
    const { table } = this;
    const asked = table.queue.find((it) => it.token === given.token) ?? given;
    if (asked === given && table.holdsOf(asked.token).length === 0 && !table.endings.has(asked.token)) {
      const refusal = table.tryGrant(asked);
      if (refusal && (refusal.code !== "held" || !waitMs)) return refusal;
      if (refusal) table.enqueue(asked);
    }
    for (let leftMs = waitMs; table.queue.includes(asked); table.grantNext()) {
      const refusal = leftMs <= 0 && table.tryGrant(asked);
      if (refusal) table.leave(asked, { ...refusal, code: "wait_timeout" });
      else leftMs -= await this.#change(Math.min(leftMs, POLL_MS), signal);
    }
    return this.#grant(asked.token);
  }

  /** Waits for the next event, and returns how long that took. */
  async #change(withinMs: number, signal: AbortSignal): Promise<number> {
    const began = this.waitClock();
    const listening = new AbortController();
    const or = once(this.table.changes, "change", { signal: listening.signal });
    try {
      await wait(this.waitClock, { until: began + withinMs, or, signal });
    } finally {
      listening.abort();
    }
    return this.waitClock() - began;
  }

  #grant(token: string, names: string[] = []): Fields {
    const holds = this.table.holdsOf(token);
    const [first] = holds;
    if (!first || holds.length < names.length) return this.table.endings.get(token) ?? { code: "not_holder" };
    const grants = holds.map(({ claim, fence, slots }) => ({ name: claim.name, fence, slots }));
    const { ttl_ms = TTL_DEFAULT_MS, max_hold_ms } = first.asked;
    const max_left_ms = max_hold_ms && Math.max(max_hold_ms - (this.table.now() - first.since), 0);
    return { ...grants[0], grants, token, ttl_ms, max_left_ms };
  }

  #release(matches: (asked: Asked) => boolean, done: boolean): Fields {
    const { table } = this;
    for (const asked of table.queue.filter(matches)) table.leave(asked, { code: "lease_released" });
    for (const hold of table.holds) if (matches(hold.asked)) table.release(hold, done);
    return { released: true, ended: true };
  }

  #asLeader(token: string, body: Fields): Fields {
    const { table } = this;
    const [hold] = table.holdsOf(token);
    if (!hold) return this.#grant(token);
    if ("value" in body) {
      hold.asked.metadata = body.value;
      table.emit("changed", hold.asked, hold.claim, { fence: hold.fence });
    } else {
      const next = table.waiters(hold.claim.name).find((it) => it.owner === body.to);
      if (!next) return { code: "no_such_candidate" };
      table.queue = [next, ...table.queue.filter((it) => it !== next)];
      table.end(hold, "handed_over");
    }
    return { fence: hold.fence };
  }

  #session(id: string, action: string, body: Fields): Fields {
    if (action === "end") return this.#release((it) => it.session === id, false);
    if (!id) this.#sessions.push({ ...body, id: String(this.#sessions.length) });
    return this.#sessions.at(id ? Number(id) : -1) ?? { code: "session_not_found" };
  }

  #list(query: URLSearchParams): Fields {
    const names = this.table.names(query.get("prefix") ?? "").filter((it) => it > (query.get("after") ?? ""));
    const page = names.slice(0, Number(query.get("limit") ?? 100));
    const next = page.length < names.length ? page.at(-1) : null;
    return { locks: page.map((it) => this.#lock(it)), next, seq: this.table.events.length };
  }

  #lock(name: string): Fields {
    const holds = this.table.holders(name);
    const queue = this.table.waiters(name).map(({ owner }) => ({ owner, waiting_ms: 0 }));
    const holders = holds.map((it) => this.#holder(it));
    const state = holds.length > 0 ? "held" : "free";
    return { name, state, holders, queue, queue_length: queue.length, limit: holds[0]?.claim.limit };
  }

  #holder({ asked, claim, fence, slots, since, releasing }: Hold): Fields {
    const { owner, ttl_ms = TTL_DEFAULT_MS, metadata = {} } = asked;
    const { mode = "exclusive", permits } = claim;
    const held_ms = Math.floor(this.table.now() - since);
    return { owner, fence, ttl_ms, expires_in_ms: ttl_ms, held_ms, mode, permits, slots, metadata, releasing };
  }

  async *#stream(query: URLSearchParams, since: number, signal: AbortSignal): AsyncGenerator<string> {
    const exact = query.get("name");
    for (let seq = since; ; seq++) {
      while (seq >= this.table.events.length) await once(this.table.changes, "change", { signal });
      const name = String(this.table.events[seq]?.name);
      if (exact === null ? !name.startsWith(query.get("prefix") ?? "") : name !== exact) continue;
      yield `id: ${seq + 1}\ndata: ${JSON.stringify(this.table.events[seq])}\n\n`;
    }
  }
}
