// A client outlives a failed read and application code that throws, and leaves nothing behind when it is closed.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { reloading } from "../dist/http/credentials.js";
import { connect, HOUR, startCluster, startScript, temporaryDirectory, unique } from "./support.js";

test("a changed file is read at once, and a failed read is retried once a second with one warning", () => {
  const [file, warnings] = [join(temporaryDirectory(), "key"), []];
  let [now, reads, fails] = [0, 0, false];
  const load = () => {
    reads++;
    if (fails) throw new Error("too many open files");
    return reads;
  };
  const warn = (message) => warnings.push(message);
  const value = reloading([file], load, warn, () => now);
  const at = (time) => {
    now = time;
    return { value: value(), reads, warnings: warnings.length };
  };
  fails = true;
  writeFileSync(file, "new");
  assert.deepEqual(at(0), { value: 1, reads: 2, warnings: 1 });
  assert.deepEqual(at(999), { value: 1, reads: 2, warnings: 1 });
  assert.deepEqual(at(1000), { value: 1, reads: 3, warnings: 1 });
  writeFileSync(file, "newer");
  assert.deepEqual(at(1001), { value: 1, reads: 4, warnings: 2 });
  fails = false;
  assert.deepEqual(at(2001), { value: 5, reads: 5, warnings: 2 });
  assert.deepEqual(at(9000), { value: 5, reads: 5, warnings: 2 });
});

test("a client", async (t) => {
  const { endpoints, stop } = await startCluster({ size: 1 });
  t.after(stop);
  const other = connect(t, { endpoints });

  await t.test("releases its lock even if the logger throws", async (t) => {
    const warn = t.mock.fn(() => assert.fail("the log is full"));
    const [locks, name] = [connect(t, { endpoints, logger: { warn } }), unique()];
    await locks.withLock(name, { ttlMs: HOUR }, () => (function* warnedOf() {})());
    const stopping = new AbortController();
    const options = { ttlMs: HOUR, everyMs: HOUR, signal: stopping.signal, forwardSignal: true };
    await locks.withLock(name, options, ({ signal }) => stopping.abort(signal));
    assert.deepEqual([warn.mock.callCount(), (await other.get(name)).holders], [2, []]);
  });

  await t.test("outlives an async logger that rejects", async () => {
    const script = startScript(
      endpoints,
      `const warn = async () => { console.log("warned"); throw new Error("the log is full"); };
      await new Client({ timeoutMs: 30000, logger: { warn } }).withLock("${unique()}", () => (function* warnedOf() {})());`,
    );
    assert.deepEqual([await script.line(), await script.status], ["warned", 0]);
  });

  await t.test("stops renewing a lease that it could not return", async (t) => {
    const before = process.listenerCount("beforeExit");
    const clock = () => {
      const error = new Error("no clock");
      if (error.stack.includes("isHeld")) throw error; // The last check before a lease is returned.
      return performance.now();
    };
    await assert.rejects(connect(t, { endpoints, clock }).session(), /no clock/);
    // The client listens for the exit as long as it renews a lease.
    assert.equal(process.listenerCount("beforeExit"), before);
  });

  await t.test("leaves no descriptors or listeners behind when it is closed", async () => {
    const script = startScript(
      endpoints,
      `import { readdirSync } from "node:fs";
      import { eventually } from "./tests/support.js";
      const usage = () => [readdirSync("/proc/self/fd").length, process.listenerCount("beforeExit")];
      async function use() {
        const client = new Client({ endpoints: "${endpoints}" });
        await client.lock("${unique()}", { waitMs: 60_000 });
        await client.close();
      }
      await use();
      const before = usage();
      for (let count = 0; count < 10; count++) await use();
      await eventually(() => usage().every((it, index) => it <= before[index]));`,
    );
    assert.equal(await script.status, 0);
  });
});
