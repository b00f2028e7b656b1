/**
 * Shares the system's resolver with the application.
 *
 * By default, Node has two slots for lookups in the whole process, and a lookup that hangs keeps its slot. Background
 * lookups therefore wait until no client has a lookup running.
 */

import dns, { type LookupAddress } from "node:dns";
import { monotonicClock as now } from "../time/clock.js";
import { setTimeout } from "../time/timers.js";
import { wait } from "../time/wait.js";

/** How long a holder waits for a lookup before it uses the last known addresses. */
export const SLOW_MS = 200;
const SLOTS = 2;
/** The pause after a slow lookup, in which a finished process can exit before the next lookup keeps it alive. */
const PAUSE_MS = 50;

export interface Outcome {
  readonly addresses?: LookupAddress[];
  readonly error?: Error;
}

interface Queued {
  lookUp(): unknown;
}

const queue = new Set<Queued>();
let running = 0;

export function hasFreeSlot(): boolean {
  return running < SLOTS;
}

export function enqueue(host: Queued): void {
  queue.add(host);
  startNext();
}

export function dequeue(host: Queued): void {
  queue.delete(host);
}

export function isQueued(host: Queued): boolean {
  return queue.has(host);
}

function startNext(): void {
  for (const host of queue) {
    if (running > 0) return;
    queue.delete(host);
    host.lookUp();
  }
}

/** Uses the same hints as `net.connect`. */
export async function systemLookup(name: string): Promise<Outcome> {
  const hints = process.platform === "win32" ? 0 : dns.ADDRCONFIG;
  const began = now();
  running++;
  const outcome = await new Promise<Outcome>((resolve, reject) => {
    dns.lookup(name, { all: true, hints }, (error, addresses) => (error ? reject(error) : resolve({ addresses })));
  }).catch((error: Error) => ({ error }));
  running--;
  if (now() - began < SLOW_MS) startNext();
  else setTimeout(startNext, PAUSE_MS).unref();
  return outcome;
}

/**
 * Whether a name server responds for this name. The query needs no slot and can be cancelled. Its result is useless,
 * because it ignores the hosts file and the search domains.
 */
export async function respondsWithin(name: string, ms: number): Promise<boolean> {
  try {
    const servers = new dns.promises.Resolver();
    const hasResponded = await wait(now, { until: now() + ms, or: servers.resolve4(name) });
    servers.cancel();
    return hasResponded;
  } catch {
    return true; // This runtime has only the system's resolver.
  }
}
