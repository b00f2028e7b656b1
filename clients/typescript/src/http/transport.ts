/** HTTP/1.1 to the nodes. Each request has a connection to itself, so no renewal queues behind a wait. */

import http from "node:http";
import https from "node:https";
import type { ClientOptions } from "../model/options.js";
import { Certificates } from "./certificates.js";
import { apiKeySource, type Reloading, reloading } from "./credentials.js";
import { Failure, type Reply, type Request, type Transport } from "./wire.js";

/** Idle connections close before a node or a load balancer would close them. */
const POOL = { keepAlive: true, timeout: 20_000 };

export class HttpTransport implements Transport {
  readonly endpoints: readonly string[];
  readonly #plain = new http.Agent(POOL);
  readonly #tls: Reloading<{ certificates: Certificates; agent: https.Agent }>;
  readonly #apiKey: () => string | undefined;
  #tlsAgent: https.Agent | undefined;

  constructor(options: ClientOptions, warn: (message: string) => void) {
    const { env } = process;
    const certs = options.certs || env.HOLDFAST_CERTS || undefined;
    const given = options.endpoints ?? (env.HOLDFAST_ENDPOINTS || "127.0.0.1:7101");
    const texts = String(given).match(/[^\s,]+/g);
    if (!texts) throw new TypeError("endpoints must name at least one node, such as http://127.0.0.1:7101");
    this.endpoints = texts.map((text) => parseEndpoint(text, certs ? "https" : "http"));
    this.#apiKey = apiKeySource(options, warn);
    const files = Certificates.files(certs);
    const load = () => {
      const certificates = new Certificates(files);
      return { certificates, agent: new https.Agent({ ...POOL, ...certificates.options }) };
    };
    this.#tls = reloading(Object.values(files ?? {}), load, warn);
  }

  async send(node: number, { path, body }: Request, signal: AbortSignal): Promise<Reply> {
    const url = new URL(this.endpoints[node] + path);
    const tls = url.protocol === "https:" ? this.#currentTls() : undefined;
    const key = this.#apiKey();
    const headers = {
      ...(body && { "content-type": "application/json" }),
      ...(key && { authorization: `Bearer ${key}` }),
    };
    const options = { method: body ? "POST" : "GET", headers, agent: tls?.agent ?? this.#plain };
    const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
      const request = (tls ? https : http).request(url, options, resolve);
      // Node's own `signal` option would also destroy a connection that is back in the pool.
      const hangUp = () => request.destroy(new Error("no answer in time"));
      signal.addEventListener("abort", hangUp);
      request.on("close", () => signal.removeEventListener("abort", hangUp));
      request.on("error", (error: NodeJS.ErrnoException) => {
        const cause = tls?.certificates.explain(error);
        reject(cause ? new Failure(cause, "tls") : new Failure(error.message || String(error.code)));
      });
      request.end(body && JSON.stringify(body));
    });
    return { status: response.statusCode ?? 0, headers: response.headers, text: chunks(response) };
  }

  close(): void {
    this.#plain.destroy();
    this.#tlsAgent?.destroy();
  }

  /** New files mean new connections: a node closes or refuses those of a certificate that has expired. */
  #currentTls(): { certificates: Certificates; agent: https.Agent } {
    const tls = this.#tls();
    if (tls.agent !== this.#tlsAgent) {
      for (const socket of Object.values(this.#tlsAgent?.freeSockets ?? {}).flat()) socket?.destroy();
      this.#tlsAgent = tls.agent;
    }
    return tls;
  }
}

async function* chunks(response: http.IncomingMessage): AsyncGenerator<string> {
  try {
    yield* response.setEncoding("utf8");
  } catch {
    throw new Failure("the connection broke during the answer");
  }
}

function parseEndpoint(text: string, defaultScheme: string): string {
  if (text.includes("@")) throw new TypeError("an endpoint must not contain credentials; use apiKey instead");
  const full = text.includes("://") ? text : `${defaultScheme}://${text}`;
  const url = URL.canParse(full) ? new URL(full) : undefined;
  if (!url || !/^https?:$/.test(url.protocol) || url.search || url.hash) {
    throw new TypeError(`${JSON.stringify(text)} is no endpoint. It should look like http://127.0.0.1:7101`);
  }
  return url.origin + url.pathname.replace(/\/+$/, "");
}
