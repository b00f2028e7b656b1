/** The requests that acquire, renew and release a target. */

import { type Call, type Fields, isObject, namedPath } from "../http/wire.js";
import type { Grant } from "../model/held.js";
import { freshBytes } from "./entropy.js";
import type { Target } from "./target.js";

/** The response to an acquire or a renewal. */
export interface Granted {
  readonly ttlMs: number;
  readonly maxLeftMs: number;
  readonly grants: readonly Grant[];
  readonly sessionId: string;
  /** The fences of a session's holds that an operator has revoked. */
  readonly forced: readonly unknown[];
}

/** One attempt: a target with its secret token. */
export class Requests {
  sessionId = "";

  constructor(
    readonly target: Target,
    readonly token = freshBytes(16).toString("hex"),
  ) {}

  acquire(waitMs: number): Call<Granted> {
    const { kind, claims, fields } = this.target;
    const { name = "", ...share } = claims[0] ?? {};
    const body = { ...fields, wait_ms: waitMs };
    switch (kind) {
      case "session":
        return this.#granting("/v1/sessions", fields);
      case "many":
        return this.#granting("/v1/acquire", { ...body, locks: claims });
      case "election":
        return this.#granting(namedPath("elections", name, "/campaign"), body);
      case "lock":
        return this.#granting(namedPath("locks", name, "/acquire"), { ...body, ...share });
    }
  }

  renew(): Call<Granted> {
    return { ...this.#granting(this.#path("renew"), { names: this.#names() }), purpose: "renewal" };
  }

  release(done: boolean): Call<true> {
    const { kind } = this.target;
    return {
      path: this.#path(kind === "session" ? "end" : "release"),
      purpose: "release",
      body: { token: this.token, names: this.#names(), done: (done && kind !== "many") || undefined },
      read: (response) => response.released === true || response.ended === true || undefined,
    };
  }

  /** Releases whatever the token still has. With `names`, the loss of one lock would keep the others taken. */
  releaseRest(done: boolean): Call<true> {
    const call = this.release(done);
    return { ...call, body: { ...call.body, names: undefined } };
  }

  asLeader(action: "/proclaim" | "/hand-over", fields: Fields): Call<true> {
    return {
      path: namedPath("elections", this.target.claims[0]?.name ?? "", action),
      body: { ...fields, token: this.token },
      read: (response) => typeof response.fence === "number" || undefined,
    };
  }

  #path(action: string): string {
    const { kind, claims } = this.target;
    if (kind === "session") return `/v1/sessions/${encodeURIComponent(this.sessionId)}/${action}`;
    return kind === "many" ? `/v1/${action}` : namedPath("locks", claims[0]?.name ?? "", `/${action}`);
  }

  #names(): string[] | undefined {
    return this.target.kind === "many" ? this.target.claims.map((it) => it.name) : undefined;
  }

  #granting(path: string, fields: Fields): Call<Granted> {
    return { path, body: { ...fields, token: this.token }, read: (response) => this.#readGrant(response) };
  }

  /** Rejects what only looks like our grant, such as a cached response to another client. */
  #readGrant(response: Fields): Granted | undefined {
    const { kind, claims, fields } = this.target;
    const { token, ttlMs, maxLeftMs, id } = response;
    if (token !== this.token || typeof ttlMs !== "number") return undefined;
    if (kind === "session" && typeof id !== "string") return undefined;
    const listed = kind === "many" ? objects(response.grants) : [response];
    const grants: Grant[] = [];
    for (const { name } of claims) {
      const { fence, slots } = listed.find((it) => it.name === name) ?? {};
      if (typeof fence !== "number" || !Number.isSafeInteger(fence) || fence < 1) return undefined;
      grants.push({ name, fence, slots: Array.isArray(slots) ? slots : [] });
    }
    return {
      ttlMs: Math.min(ttlMs, Number(fields.ttl_ms ?? Infinity)),
      maxLeftMs: typeof maxLeftMs === "number" ? maxLeftMs : Infinity,
      grants,
      sessionId: typeof id === "string" ? id : "",
      forced: objects(response.forced).map((it) => it.fence),
    };
  }
}

function objects(list: unknown): Fields[] {
  return Array.isArray(list) ? list.filter(isObject) : [];
}
