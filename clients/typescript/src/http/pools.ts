/** The client's connections, and how many the process can afford. */

import { readFileSync } from "node:fs";
import type { Agent, AgentOptions } from "node:http";

/** The assumed limit on systems without `/proc`. Node raises its limit at start-up, on macOS to 10,240 or more. */
const DESCRIPTORS_ASSUMED = 8192;
/** Idle connections close before a node or a load balancer would close them. */
const IDLE_MS = 20_000;

export function descriptorLimit(): number {
  try {
    return Number(/^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1] ?? Infinity);
  } catch {
    return DESCRIPTORS_ASSUMED;
  }
}

export class Pools {
  /** For renewals and releases, so that no wait takes their connections. */
  readonly holders: Agent;
  /** Acquires use these, so each of them is opened after a fresh lookup. */
  readonly others: Agent;
  readonly probes: Agent;

  constructor(type: new (options: AgentOptions) => Agent, socketsMax: number, tls: AgentOptions = {}) {
    const options = { keepAlive: true, timeout: IDLE_MS, maxFreeSockets: Math.min(socketsMax / 16, 256), ...tls };
    this.holders = new type(options);
    this.others = new type(options);
    this.probes = new type(options);
  }

  /** Whether a renewal would have to connect, while another connection is ready. */
  hasOnlyOtherIdle(url: URL): boolean {
    return !hasIdle(this.holders, url) && hasIdle(this.others, url);
  }

  isHolderBusy(): boolean {
    return Object.keys(this.holders.sockets).length > 0;
  }

  closeIdle(): void {
    closeIdle(this.holders);
    closeIdle(this.others);
    closeIdle(this.probes);
  }

  close(): void {
    this.holders.destroy();
    this.others.destroy();
    this.probes.destroy();
  }
}

export function closeIdle(agent: Partial<Agent> | undefined): void {
  for (const socket of Object.values(agent?.freeSockets ?? {}).flat()) socket?.destroy();
}

/** Returns the host as Node's sockets know it, without the brackets of an IPv6 address. */
export function hostOf(url: URL): string {
  return url.hostname.replace(/^\[|]$/g, "");
}

function hasIdle(agent: Agent, url: URL): boolean {
  const prefix = `${hostOf(url)}:${url.port || (url.protocol === "https:" ? 443 : 80)}:`;
  return Object.entries(agent.freeSockets).some(
    ([name, sockets]) => name.startsWith(prefix) && sockets?.some((it) => !it.destroyed),
  );
}
