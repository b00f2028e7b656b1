// Real nodes and child processes for the tests.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { randomInt, randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Client } from "holdfast-client";

export const PACKAGE = fileURLToPath(new URL("..", import.meta.url));
export const ROOT = join(PACKAGE, "../..");
export const BINARY = process.env.HOLDFAST_BINARY ?? join(ROOT, "target/debug/holdfast");
/** The `check` script builds this tarball and unpacks it into the test projects' dependencies. */
export const TARBALL = join(PACKAGE, "packed.tgz");
export const PROJECTS = join(PACKAGE, "tests/projects");
export const HOUR = 3_600_000;
export const run = promisify(execFile);
export const unique = () => `test/${randomUUID()}`;

for (const name of Object.keys(process.env)) if (name.startsWith("HOLDFAST_")) delete process.env[name];

const children = new Set();
const directories = [];
process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
  for (const directory of directories) rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

export function temporaryDirectory() {
  directories.push(mkdtempSync(join(tmpdir(), "holdfast-typescript-")));
  return directories.at(-1);
}

/** Starts a process that ends with this one. `line()` is its next line of output, `status` its exit status. */
export function start(program, args, options = {}) {
  const child = spawn(program, args, { cwd: PACKAGE, stdio: ["pipe", "pipe", "inherit"], ...options });
  children.add(child);
  const lines = child.stdout && createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const status = once(child, "exit").then(([code]) => code);
  return Object.assign(child, { line: async () => (await lines.next()).value, status });
}

/** Runs a module in which `locks` is a client of these endpoints. */
export function startScript(endpoints, source, descriptors = 1024) {
  const module = `import { Client } from "holdfast-client"; const locks = new Client({ timeoutMs: 30000, logger: { warn() {} } }); ${source}`;
  const env = { ...process.env, HOLDFAST_ENDPOINTS: String(endpoints) };
  const node = [process.execPath, "--input-type=module", "--eval", module];
  return start("sh", ["-c", 'ulimit -n "$0" && exec "$@"', descriptors, ...node], { env });
}

export async function eventually(condition) {
  const until = performance.now() + 60_000;
  for (;;) {
    const result = await condition();
    if (result) return result;
    assert(performance.now() < until, `never true: ${condition}`);
    await setTimeout(25);
  }
}

/** A client that is closed after the test. `warnings` has what it has logged. */
export function connect(t, options) {
  const warnings = [];
  const client = new Client({ timeoutMs: 30_000, logger: { warn: (it) => warnings.push(it) }, ...options });
  t.after(() => client.close());
  return Object.assign(client, { warnings });
}

/** Waits until the hold is older than `ms`, so that only renewals can have kept it. */
export async function outlive(locks, held, ms) {
  const age = async () => (await locks.get(held.name)).holders.find((it) => it.fence === held.fence)?.heldMs;
  const since = await age();
  await eventually(async () => held.signal.throwIfAborted() ?? (await age()) > since + ms);
}

async function freeAddresses(host, count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, host));
  await Promise.all(servers.map((it) => once(it, "listening")));
  const addresses = servers.map((it) => `${host}:${it.address().port}`);
  await Promise.all(servers.map((it) => once(it.close(), "close")));
  return addresses;
}

/** Each cluster has a loopback address of its own, so that no other test takes its ports before it starts. */
export const loopbackHost = () => `127.${randomInt(1, 255)}.${randomInt(256)}.${randomInt(1, 255)}`;

export async function startCluster({ size = 3, host = loopbackHost(), nodeCerts, certs } = {}) {
  const addresses = await freeAddresses(host, size * 2);
  const peers = addresses.splice(size);
  const list = peers.map((address, index) => `${index + 1}=${address}`).join();
  const nodes = addresses.map((address, index) => {
    const args = ["serve", `--node-id=${index + 1}`, `--data-dir=${temporaryDirectory()}`, `--listen=${address}`];
    args.push(`--peer-listen=${peers[index]}`, `--initial-cluster=${list}`);
    const child = start(BINARY, nodeCerts ? [...args, `--certs=${nodeCerts}`] : args, { stdio: "ignore" });
    child.unref();
    return Object.assign(child, { url: `${nodeCerts ? "https" : "http"}://${address}` });
  });
  const endpoints = nodes.map((it) => it.url);
  const options = [`--endpoints=${endpoints}`, ...(certs ? [`--certs=${certs}`] : [])];
  const cli = async (command, ...args) => (await run(BINARY, [...command.split(" "), ...options, ...args])).stdout;
  await cli("list", "--timeout=60s");
  return {
    endpoints,
    cli,
    async roles() {
      const leader = nodes[JSON.parse(await cli("cluster status", "--json")).leader_id - 1];
      return { leader, followers: nodes.filter((it) => it !== leader) };
    },
    stop() {
      for (const node of nodes) node.kill("SIGKILL");
    },
  };
}
