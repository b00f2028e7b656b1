/** HTTP/1.1 to the nodes. Each request has a connection to itself, so no renewal queues behind a wait. */

import http from "node:http";
import https from "node:https";
import { BlockList, isIPv6 } from "node:net";
import { URL } from "node:url"; // jsdom replaces the global one.
import type { ClientOptions } from "../model/options.js";
import { monotonicClock } from "../time/clock.js";
import { Certificates } from "./certificates.js";
import { apiKeySource, type Reloading, reloading } from "./credentials.js";
import { closeIdle, descriptorLimit, hostOf, Pools } from "./pools.js";
import { Resolver } from "./resolver.js";
import { Route } from "./route.js";
import { Failure, LookupFailure, type Purpose, type Reply, type Request, type Transport } from "./wire.js";

interface Tls {
  readonly certificates: Certificates;
  readonly pools: Pools;
}

export class HttpTransport implements Transport {
  readonly endpoints: readonly string[];
  readonly socketsMax: number;
  readonly #agent: http.Agent | undefined;
  readonly #plain: Pools;
  readonly #tls: Reloading<Tls>;
  readonly #apiKey: () => string | undefined;
  readonly #hosts: readonly string[];
  readonly #resolver: Resolver;
  readonly #holderRoute = new Route();
  readonly #otherRoute = new Route();
  #tlsPools: Pools | undefined;

  constructor(options: ClientOptions, warn: (message: string) => void) {
    const { env } = process;
    const certs = options.certs || env.HOLDFAST_CERTS || undefined;
    const given = options.endpoints ?? (env.HOLDFAST_ENDPOINTS || "127.0.0.1:7101");
    const texts = String(given).match(/[^\s,]+/g);
    if (!texts) throw new TypeError("endpoints must include at least one node, such as http://127.0.0.1:7101");
    this.#apiKey = apiKeySource(options, warn);
    const hasKey = this.#apiKey() !== undefined;
    const needsTls = (host: string) => certs !== undefined || (hasKey && !isLoopback(host));
    this.endpoints = texts.map((text) => parseEndpoint(text, needsTls));
    this.#hosts = this.endpoints.map((endpoint) => hostOf(new URL(endpoint)));
    this.#resolver = new Resolver(this.#hosts, () => {
      this.#plain.closeIdle();
      this.#tlsPools?.closeIdle();
    });
    this.#agent = checkAgent(options.agent);
    this.socketsMax = Math.min(
      descriptorLimit(),
      this.#agent?.maxSockets || Infinity,
      this.#agent?.maxTotalSockets || Infinity,
    );
    this.#plain = new Pools(http.Agent, this.socketsMax);
    const files = Certificates.files(certs);
    const load = () => {
      const certificates = new Certificates(files);
      return { certificates, pools: new Pools(https.Agent, this.socketsMax, certificates.options) };
    };
    this.#tls = reloading(Object.values(files ?? {}), load, warn);
  }

  async send(node: number, message: Request, signal: AbortSignal): Promise<Reply> {
    const { path, body, purpose = "other", elapsedMs } = message;
    const url = new URL(this.endpoints[node] + path);
    const tls = url.protocol === "https:" ? this.#currentTls() : undefined;
    const key = this.#apiKey();
    const headers = {
      ...(body && { "content-type": "application/json" }),
      ...(key && { authorization: `Bearer ${key}` }),
      ...(elapsedMs !== undefined && { "holdfast-elapsed-ms": String(elapsedMs) }),
    };
    const connection = this.#agent
      ? { ...this.#route(purpose).optionsForUserAgent(node), agent: this.#agent }
      : this.#ownConnection(node, message, url, tls);
    const options = { ...tls?.certificates.options, ...connection, method: body ? "POST" : "GET", headers };
    const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
      const request = (tls ? https : http).request(url, options, resolve);
      // Node's own `signal` option would also destroy a connection that is back in the pool.
      const hangUp = () => request.destroy(new Error("no response in time"));
      signal.addEventListener("abort", hangUp);
      const keepConnection = () => signal.removeEventListener("abort", hangUp);
      request.on("close", keepConnection);
      // With TLS, a quick response can end before Node considers the request written and closes it.
      request.on("response", (reply) => reply.on("end", keepConnection));
      request.on("error", (error: NodeJS.ErrnoException) => {
        if (error instanceof LookupFailure) return reject(error);
        const cause = tls?.certificates.explain(error);
        reject(cause ? new Failure(cause, "tls") : new Failure(error.message || String(error.code)));
      });
      request.end(body && JSON.stringify(body));
      // Node runs few lookups at a time, so this request's own must start first.
      if (!this.#agent) this.#resolver.refresh();
    });
    const status = response.statusCode ?? 0;
    const mayBeOtherCluster =
      purpose !== "other" && status >= 400 && this.#resolver.isGuess(hostOf(url), response.socket?.remoteAddress);
    return { status, headers: response.headers, text: chunks(response), mayBeOtherCluster };
  }

  reset(node: number, purpose: Purpose, tryBegan: number, now: number): void {
    if (!this.#route(purpose).moveOn(node, tryBegan, now)) return;
    this.#resolver.noteFailure(this.#hosts[node] ?? "");
    closeIdle(this.#agent);
    for (const pools of [this.#plain, this.#tlsPools]) {
      closeIdle(pools?.others); // Renewals borrow these too.
      closeIdle(pools?.probes);
      if (purpose !== "other") closeIdle(pools?.holders);
    }
  }

  close(): void {
    this.#resolver.close();
    this.#plain.close();
    this.#tlsPools?.close();
  }

  #route(purpose: Purpose): Route {
    return purpose === "other" ? this.#otherRoute : this.#holderRoute;
  }

  /**
   * Connecting takes several turns of the event loop, and blocking work makes each turn long. So a renewal borrows a
   * ready connection, and meanwhile its own is opened in the background.
   */
  #ownConnection(node: number, request: Request, url: URL, tls: Tls | undefined): http.RequestOptions {
    const { purpose = "other", isProbe, callBegan = monotonicClock() } = request;
    const pools = tls?.pools ?? this.#plain;
    const fresh = (host: string) => this.#resolver.fresh(host, callBegan);
    const freshOrKnown = (host: string) => this.#resolver.freshOrKnown(host, callBegan);
    if (isProbe) return { ...this.#otherRoute.options(node, freshOrKnown), agent: pools.probes };
    const other = { ...this.#otherRoute.options(node, fresh), agent: pools.others };
    if (purpose === "other") return other;
    const holder = { ...this.#holderRoute.options(node, freshOrKnown), agent: pools.holders };
    if (purpose === "release" || !pools.hasOnlyOtherIdle(url)) return holder;
    if (!pools.isHolderBusy()) {
      const opening = (tls ? https : http).get(`${this.endpoints[node]}/readyz`, holder);
      opening.on("socket", (socket) => socket.unref());
      opening.on("timeout", () => opening.destroy());
      opening.on("error", () => {}); // The next renewal connects again.
    }
    return other;
  }

  /** Reconnects when the files change, because a node closes or rejects connections with an expired certificate. */
  #currentTls(): Tls {
    const tls = this.#tls();
    if (tls.pools !== this.#tlsPools) {
      this.#tlsPools?.closeIdle();
      this.#tlsPools = tls.pools;
    }
    return tls;
  }
}

function checkAgent(agent: unknown): http.Agent | undefined {
  if (agent === undefined || typeof Object(agent).addRequest === "function") return agent as http.Agent | undefined;
  throw new TypeError("agent must be an http.Agent, such as `new HttpsProxyAgent(url)` of https-proxy-agent");
}

async function* chunks(response: http.IncomingMessage): AsyncGenerator<string> {
  try {
    yield* response.setEncoding("utf8");
  } catch {
    throw new Failure("the connection was lost while reading the response");
  }
}

function isLoopback(host: string): boolean {
  const loopback = new BlockList();
  loopback.addSubnet("127.0.0.0", 8);
  loopback.addAddress("::1", "ipv6");
  return host === "localhost" || loopback.check(host, isIPv6(host) ? "ipv6" : "ipv4");
}

/** `needsTls` chooses the scheme if the text has none. */
function parseEndpoint(text: string, needsTls: (host: string) => boolean): string {
  if (text.includes("@")) throw new TypeError("an endpoint must not contain credentials; use apiKey instead");
  if (/^(\w+:\/\/)?\d+=/.test(text)) {
    const why = "ID=HOST:PORT is a peer address, and clients need the client port";
    throw new TypeError(`${JSON.stringify(text)} is not a valid endpoint: ${why}`);
  }
  const hasScheme = text.includes("://");
  const full = hasScheme ? text : `http://${text}`;
  let url = URL.canParse(full) ? new URL(full) : undefined;
  if (!url || !/^https?:$/.test(url.protocol) || url.search || url.hash) {
    throw new TypeError(`${JSON.stringify(text)} is not a valid endpoint. It should look like http://127.0.0.1:7101`);
  }
  if (!hasScheme && needsTls(hostOf(url))) url = new URL(`https://${text}`);
  return url.origin + url.pathname.replace(/\/+$/, "");
}
