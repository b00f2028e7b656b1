// Closing a client while its work runs, and the end of a program.

import assert from "node:assert/strict";
import { test } from "node:test";
import { AlreadyDoneError, WaitTimeoutError } from "holdfast-client";
import { connect, HOUR, startCluster, startScript, unique } from "./support.js";

/** Emulates the code that the compiler generates for `await using`. */
async function inBlock(taking, work) {
  const held = await taking;
  const dispose = held[Symbol.asyncDispose];
  await work(held).finally(dispose);
}

const scopes = {
  withLock: (locks, name, options, work) => locks.withLock(name, options, work),
  "await using": (locks, name, options, work) => inBlock(locks.lock(name, options), work),
  "the block of a session": (locks, name, options, work) =>
    inBlock(locks.session(options), async (session) => work(await locks.lock(name, { session }))),
};

test("a client", async (t) => {
  const { endpoints, cli, stop } = await startCluster({ size: 1 });
  t.after(stop);
  const other = connect(t, { endpoints });
  const it = (claim, body) => t.test(claim, (t) => body(unique(), connect(t, { endpoints })));
  const assertBusy = (name) => assert.rejects(other.lock(name, { waitMs: 200 }), WaitTimeoutError);
  const awaitFree = (name) => other.withLock(name, { waitMs: 60_000 }, () => {});

  for (const [scope, runUnder] of Object.entries(scopes)) {
    await it(`that is closed inside ${scope} does not wait for itself, and releases afterwards`, async (name, locks) => {
      let holders;
      const work = async () => {
        await locks.close({ timeoutMs: 30_000 });
        await locks.close();
        ({ holders } = await other.get(name));
      };
      await assert.rejects(runUnder(locks, name, { ttlMs: HOUR }, work), { reason: "closed" });
      assert.deepEqual([holders.length, locks.warnings], [1, []]);
      await awaitFree(name);
    });

    await it(`that is closed by a signal handler from inside ${scope} waits for the work`, async (name) => {
      const holder = startScript(
        endpoints,
        `${inBlock}
        await (${runUnder})(locks, "${name}", { ttlMs: ${HOUR} }, async (held) => {
          process.once("SIGTERM", async () => {
            await new Promise(setImmediate);
            await locks.close({ timeoutMs: 30_000 });
            process.exit(7);
          });
          process.kill(process.pid, "SIGTERM");
          console.log((await held.lost()).reason);
          await process.stdin.toArray();
          console.log("finished", process.listenerCount("SIGTERM"));
        }).catch(() => {});`,
      );
      assert.equal(await holder.line(), "closed");
      await assertBusy(name).finally(() => holder.stdin.end());
      assert.deepEqual([await holder.line(), await holder.status], ["finished 0", 7]);
      await awaitFree(name);
    });
  }

  await it("that closes completes a successful job before it ends the session", async (name, locks) => {
    const job = locks.once(name, { everyMs: HOUR, session: await locks.session() }, () => void locks.close());
    await assert.rejects(job(), { reason: "closed" });
    await assert.rejects(other.lock(name, { everyMs: HOUR, waitMs: 60_000 }), AlreadyDoneError);
  });

  await it("keeps a program alive that awaits the loss", async (name) => {
    const holder = startScript(
      endpoints,
      `const held = await locks.campaign("${name}", { ttlMs: 6000 });
      console.log(held.fence);
      console.log((await held.lost()).reason);`,
    );
    await cli("force-release", name, `--fence=${await holder.line()}`, "--reason=test");
    assert.deepEqual([await holder.line(), await holder.status], ["forced", 0]);
  });

  await it("lets a program end that only listens to the signal, and releases its lock", async (name) => {
    const holder = startScript(
      endpoints,
      `const { signal } = await locks.lock("${name}", { ttlMs: ${HOUR} });
      signal.addEventListener("abort", () => console.log(signal.reason.reason));`,
    );
    assert.deepEqual([await holder.line(), await holder.status], ["closed", 0]);
    await awaitFree(name);
  });
});
