/**
 * Who holds what within this process.
 *
 * One client serves many unrelated requests, which may wait for each other. So a party is not the client, but a scope:
 * the callback of `withLock` or the block of `await using`, with all that it starts.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { hostname } from "node:os";
import { threadId } from "node:worker_threads";
import type { Cluster } from "../calls/cluster.js";
import { freshBytes } from "../calls/entropy.js";
import { getLock } from "../calls/queries.js";
import type { Claim, Target } from "../calls/target.js";
import { DeadlockError } from "../model/errors.js";
import type { Lease } from "./lease.js";

const scopes = new AsyncLocalStorage<readonly Lease[]>();
/** The holds whose owner an inner attempt uses. */
const lent = new WeakSet<Lease>();
const OWNER_BYTES_MAX = 256;

export function runInScope<T>(lease: Lease, work: () => T): T {
  lease.hasScope = true;
  return scopes.run(extended(lease), work);
}

export function enterScope(lease: Lease): void {
  lease.hasScope = true;
  scopes.enterWith(extended(lease));
}

export function runOutsideScopes<T>(task: () => T): T {
  return scopes.run([], task);
}

/** The leases that enclose the caller, including lost ones. */
export function leasesInScope(): readonly Lease[] {
  return scopes.getStore() ?? [];
}

export function hasScopes(): boolean {
  return Boolean(scopes.getStore()?.length);
}

/** Whether the caller is part of work that a closing client waits for. */
export function isInsideWork(cluster: Cluster): boolean {
  return leasesInScope().some((it) => it.cluster === cluster && !it.isFinished);
}

function extended(lease: Lease): Lease[] {
  return [...new Set([...leasesInScope(), lease])].filter((it) => it.isHeld());
}

function enclosing(cluster: Cluster): Lease[] {
  const { endpoints } = cluster.transport;
  const isSameCluster = (it: Lease) => it.cluster.transport.endpoints.some((url) => endpoints.includes(url));
  return leasesInScope().filter((it) => isSameCluster(it) && it.isHeld() && it.granted.grants.length > 0);
}

/**
 * A nested lock inherits the enclosing lock's owner, so that the cluster can detect deadlocks. Concurrent nested locks
 * are independent, so only one at a time inherits it. Call `giveBack` when the attempt or hold ends.
 */
export function defaultOwner(cluster: Cluster): { owner: string; giveBack(): void } {
  const outer = enclosing(cluster).at(-1);
  if (outer && !lent.has(outer)) {
    lent.add(outer);
    return { owner: String(outer.requests.target.fields.owner), giveBack: () => lent.delete(outer) };
  }
  return { owner: newOwner(), giveBack() {} };
}

/** The number is random, because other processes may have the same label. */
function newOwner(): string {
  const label = process.env.HOLDFAST_OWNER || `${hostname()}:${process.pid}`;
  const suffix = `${threadId ? `.${threadId}` : ""}#${freshBytes(4).readUInt32BE()}`;
  const room = Buffer.allocUnsafe(OWNER_BYTES_MAX - suffix.length);
  return room.toString("utf8", 0, room.write(label)) + suffix; // `write` stops before a character that does not fit.
}

/** Throws if the caller would wait for itself. An explicit `owner` identifies the caller instead of the scope. */
export function refuseWaitForItself(cluster: Cluster, target: Target, owner: string | undefined, all: Iterable<Lease>) {
  const isOwn = (it: Lease) => it.requests.target.fields.owner === owner;
  const own = owner === undefined ? enclosing(cluster) : [...new Set([...enclosing(cluster), ...all])].filter(isOwn);
  const name = blockedBy(target, own);
  if (name !== undefined) throw waitsForItself(name, "the caller already holds");
}

/** The lock that blocks the target and was taken without a scope, so that its holder may be the waiter itself. */
export function blockedByUnscoped(target: Target, all: Iterable<Lease>): string | undefined {
  const unscoped = [...all].filter((it) => !it.hasScope);
  return blockedBy(target, unscoped);
}

function blockedBy(target: Target, leases: readonly Lease[]): string | undefined {
  const held = leases.filter((it) => it.isHeld()).flatMap((it) => it.requests.target.claims);
  return target.claims.find((claim) => blocks(held, claim, target))?.name;
}

/** The fences with which enclosing `holdfast lock` commands hold this lock. */
export function fencesOfCommands(name: string): number[] {
  const lines = process.env.HOLDFAST_HOLDS?.split("\n") ?? [];
  return lines.filter((it) => it.replace(/^\d+/, "") === ` ${name}`).map((it) => Number.parseInt(it, 10));
}

/** An enclosing `holdfast lock` renews its hold until this process ends. */
export async function refuseWaitForCommand(cluster: Cluster, target: Target, signal: AbortSignal): Promise<void> {
  for (const claim of target.claims) {
    const { name } = claim;
    const fences = fencesOfCommands(name);
    if (fences.length === 0) continue;
    const lock = await cluster.call(getLock(name), signal).catch(() => undefined);
    const held = (lock?.value.holders ?? [])
      .filter((it) => fences.includes(it.fence) && !it.releasing)
      .map(({ mode, permits }) => ({ name, permits, mode: mode === "shared" ? mode : undefined }));
    if (blocks(held, claim, target)) throw waitsForItself(name, "this process already runs under");
  }
}

function blocks(held: readonly Claim[], wanted: Claim, { anyLimit }: Target): boolean {
  const same = held.filter((it) => it.name === wanted.name);
  if (wanted.limit === undefined) return same.some((it) => !it.mode || !wanted.mode);
  // Only the cluster knows the current limit.
  if (anyLimit?.includes(wanted.name)) return same.some((it) => !it.permits);
  return same.reduce((sum, it) => sum + (it.permits ?? Infinity), wanted.permits ?? 1) > wanted.limit;
}

function waitsForItself(name: string, subject: string): DeadlockError {
  const advice = "Locks are not reentrant: remove the inner lock or use a different name";
  const message = `${subject} lock ${JSON.stringify(name)}, and would wait for itself. ${advice}`;
  return new DeadlockError(message, { code: "deadlock", cycle: [name] });
}
