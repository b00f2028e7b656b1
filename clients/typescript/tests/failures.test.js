// Real nodes and holders that die, freeze or end.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { connect, eventually, HOUR, outlive, startCluster, startScript, unique } from "./support.js";

async function cluster(t, options) {
  const started = await startCluster(options);
  t.after(() => started.stop());
  return started;
}

describe("a failing node", { concurrency: true }, () => {
  for (const [failure, role, signal] of [
    ["a killed leader", "leader", "SIGKILL"],
    ["a frozen leader", "leader", "SIGSTOP"],
    ["a frozen follower", "follower", "SIGSTOP"],
  ]) {
    test(`${failure} costs no lock, session, place in the queue or event`, async (t) => {
      const { roles, endpoints } = await cluster(t);
      const { leader, followers } = await roles();
      const victim = role === "leader" ? leader : followers[0];
      const others = endpoints.filter((it) => it !== victim.url);
      // Each role has its own client, so that each has to fail over independently.
      const [holder, member, waiter, watcher] = [0, 1, 2, 3].map(() =>
        connect(t, { endpoints: [victim.url, ...others] }),
      );
      const healthy = connect(t, { endpoints: others });
      const held = await holder.lock("job", { ttlMs: 6000 });
      const part = await member.lock("part", { session: await member.session({ ttlMs: 6000 }) });
      const events = watcher.watch("job", { since: 0 });
      const nextOwner = async (kind) => {
        for (;;) {
          const { value } = await events.next();
          if (value.kind === kind) return value.owner;
        }
      };
      assert.equal(await nextOwner("acquired"), held.owner);
      const waiting = waiter.lock("job", { waitMs: Infinity, owner: "first" });
      assert.equal(await nextOwner("queued"), "first");
      const granted = nextOwner("acquired");
      healthy.lock("job", { waitMs: Infinity }).catch(() => {});
      await eventually(async () => (await healthy.get("job")).queueLength === 2);

      victim.kill(signal);
      await Promise.all([outlive(healthy, held, 7000), outlive(healthy, part, 7000)]);
      await eventually(async () => (await healthy.get("job")).queueLength === 2);
      await held.release();
      assert.equal(await granted, "first");
      assert((await waiting).fence > held.fence);
    });
  }

  test("without a quorum the loss is told before the lease ends, with its cause", async (t) => {
    const { endpoints, roles } = await cluster(t);
    const locks = connect(t, { endpoints, timeoutMs: 5000 });
    const held = await locks.lock("job", { ttlMs: 4000 });
    for (const node of (await roles()).followers) node.kill("SIGKILL");
    await eventually(() => locks.warnings.length > 0);
    assert.equal(held.signal.reason.reason, "deadline");
    assert(held.signal.reason.message.includes(endpoints[0]));
    await assert.rejects(locks.lock("other"), { name: "UnreachableError" });
  });
});

test("a holder's process", { concurrency: true }, async (t) => {
  const { endpoints, cli } = await cluster(t, { size: 1 });
  const locks = connect(t, { endpoints });
  const it = (claim, body) => t.test(claim, () => body(unique()));

  await Promise.all([
    it("that was paused beyond its lease does no further step, and its fence is stale", async (name) => {
      const holder = startScript(
        endpoints,
        `const { readSync } = await import("node:fs");
        await locks.withLock("${name}", { ttlMs: 3000 }, ({ fence, signal }) => {
          console.log(fence);
          readSync(0, Buffer.alloc(1));
          console.log(signal.aborted ? "stopped" : "wrote");
        }).catch((error) => console.log(error.reason));`,
      );
      const fence = Number(await holder.line());
      holder.kill("SIGSTOP");
      const next = await locks.lock(name, { waitMs: 60_000 });
      holder.stdin.end("\n");
      holder.kill("SIGCONT");
      assert.deepEqual([await holder.line(), await holder.line(), await holder.status], ["stopped", "deadline", 0]);
      assert.deepEqual([await locks.checkFence(name, fence), await locks.checkFence(name, next.fence)], [false, true]);
    }),

    it("that forgets the release ends, and leaves no lock behind", async (name) => {
      assert.equal(await startScript(endpoints, `await locks.lock("${name}", { ttlMs: ${HOUR} });`).status, 0);
      await locks.lock(name);
    }),

    it("that gave its signal to fetch and forgets the release ends too", async (name) => {
      const source = `const { signal } = await locks.lock("${name}", { ttlMs: ${HOUR} });
        await (await fetch("${endpoints[0]}/readyz", { signal })).text();`;
      assert.equal(await startScript(endpoints, source).status, 0);
      await locks.lock(name);
    }),

    ...["setImmediate", "setTimeout"].map((pause) =>
      it(`that blocks for half of the TTL between each ${pause} keeps its lock`, async (name) => {
        const source = `await locks.withLock("${name}", { ttlMs: 7000 }, async (held) => {
          for (const ms of [3500, 3500, 3500, 3500]) {
            Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
            await new Promise((resolve) => ${pause}(resolve, 100));
          }
        });`;
        assert.equal(await startScript(endpoints, source).status, 0);
      }),
    ),

    it("that blocks for two thirds of the TTL, just before a third is over, keeps its lock", async (name) => {
      let blockedMs = 0;
      const blocking = connect(t, { endpoints, clock: () => blockedMs });
      const held = await blocking.lock(name, { ttlMs: HOUR });
      blockedMs += HOUR / 3 - 1000;
      await eventually(() => held.timeLeftMs > (HOUR * 2) / 3);
      blockedMs += (HOUR * 2) / 3;
      await held.release();
    }),

    ...[1, 150].map((count) =>
      it(`with 128 descriptors serves 150 waiters for ${count} locks`, async (name) => {
        const source = `const names = Array.from({ length: 150 }, (_, index) => "${name}/" + (index % ${count}));
          const holds = await Promise.all([...new Set(names)].map((it) => locks.lock(it, { ttlMs: ${HOUR} })));
          const turns = names.map((it) => locks.withLock(it, { waitMs: Infinity }, (held) => held.fence));
          console.log(await locks.lock(names[0], { waitMs: 50 }).catch((error) => error.name));
          await locks.withLock("${name}", { minHoldMs: 1000 }, () => {});
          await locks.withLock("${name}", { waitMs: Infinity }, () => {});
          await Promise.all(holds.map((it) => it.release()));
          console.log(new Set(await Promise.all(turns)).size);`;
        const crowd = startScript(endpoints, source, 128);
        assert.deepEqual([await crowd.line(), await crowd.line(), await crowd.status], ["WaitTimeoutError", "150", 0]);
      }),
    ),

    it("that waits only for the loss stays alive", async (name) => {
      const holder = startScript(
        endpoints,
        `const lead = await locks.campaign("${name}", { ttlMs: 4000 });
        console.log(lead.fence);
        console.log((await lead.lost()).reason);`,
      );
      await cli("force-release", name, `--fence=${await holder.line()}`, "--reason=test");
      assert.deepEqual([await holder.line(), await holder.status], ["forced", 0]);
    }),

    it("that runs under `holdfast lock` does not wait for that lock", async (name) => {
      const script = `import { Client } from "holdfast-client";
        await new Client({ endpoints: "${endpoints}" }).lock("${name}", { waitMs: Infinity }).catch((it) => console.log(it.name));`;
      assert.equal(
        await cli("lock", name, "--", process.execPath, "--input-type=module", "-e", script),
        "DeadlockError\n",
      );
    }),
  ]);
});
