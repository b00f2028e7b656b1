// The periods of scheduled jobs.

import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeClient } from "holdfast-client/testing";
import { connect, eventually, HOUR, outlive, startCluster } from "./support.js";

const MINUTE = 60_000;
const hourly = { everyMs: HOUR };
// The periods of this schedule are so long that a test stays within one.
const yearly = { schedule: "0 4 1 1 * Europe/Berlin" };

test("a job with a schedule", async (t) => {
  const { endpoints, stop } = await startCluster({ size: 1 });
  t.after(stop);
  const locks = connect(t, { endpoints });

  await t.test("runs until a run succeeds", async () => {
    const job = locks.once("job", yearly, (_, work) => work());
    await assert.rejects(job(assert.fail), assert.AssertionError);
    assert.deepEqual([await job(() => "ran"), await job(assert.fail)], ["ran", undefined]);
  });

  await t.test("is completed by the process that adopts its hold", async () => {
    const adopted = await locks.adopt((await locks.lock("passed", yearly)).detach());
    await adopted.release({ done: true });
    await assert.rejects(locks.lock("passed", yearly), { code: "already_done" });
  });

  await t.test("fails with the node's advice if the schedule is invalid", async () => {
    for (const schedule of ["0 4 * * *", "0 4 * * * Europe/Atlantis", "CRON_TZ=Europe/Berlin 0 4 * * *"]) {
      const job = locks.once("invalid", { schedule }, assert.fail);
      await assert.rejects(job(), { code: "invalid_argument", message: /time zone/ });
    }
  });
});

test("a take-over keeps the period of the first holder, and events report which hold was done", async (t) => {
  const { endpoints, stop } = await startCluster({ size: 1 });
  t.after(stop);
  const [locks, other] = [connect(t, { endpoints }), connect(t, { endpoints })];
  const events = locks.watch("job", { since: (await locks.list()).seq });
  const first = await other.lock("job", hourly);
  await outlive(other, first, 1000);
  const standby = locks.once("job", { ...hourly, waitMs: MINUTE }, () => "ran")();
  await eventually(async () => (await locks.get("job")).queueLength === 1);
  await first.release();
  assert.equal(await standby, "ran");
  await assert.rejects(other.lock("job", hourly), ({ nextInMs }) => nextInMs < 54 * MINUTE - 900);
  const seen = [];
  for await (const { kind, done } of events) if (seen.push(`${kind} ${done}`) === 5) break;
  assert.deepEqual(seen.slice(1), ["queued undefined", "released false", "acquired undefined", "released true"]);
});

test("the fake", async (t) => {
  const it = (claim, body) =>
    t.test(claim, (t) => {
      const locks = new FakeClient();
      t.after(() => locks.close());
      return body(locks, (options) => locks.once("job", { ...hourly, ...options }, () => "ran")());
    });

  await it("treats any schedule as a minute", async (locks) => {
    const job = locks.once("job", yearly, () => "ran");
    assert.deepEqual([await job(), await job()], ["ran", undefined]);
    locks.advance(MINUTE);
    assert.equal(await job(), "ran");
  });

  await it("does not wait for a crashed holder", async (locks, run) => {
    (await locks.lock("job", hourly)).detach();
    const { seq } = await locks.list();
    assert.deepEqual([await run(), (await locks.list()).seq], [undefined, seq]);
  });

  const failures = { failed: (_, held) => held.release(), lost: (locks) => locks.lose("job") };
  for (const [how, fail] of Object.entries(failures)) {
    await it(`counts a period from the call of a ${how} attempt`, async (locks, run) => {
      const events = locks.watch("job", { since: 0 });
      await fail(locks, await locks.lock("job", hourly));
      locks.advance(20 * MINUTE);
      assert.equal(await run(), "ran");
      locks.advance(33 * MINUTE);
      await assert.rejects(locks.lock("job", hourly), ({ nextInMs }) => nextInMs > 0 && nextInMs <= MINUTE);
      locks.advance(MINUTE);
      assert.equal(await run(), "ran");
      const seen = [];
      for await (const { done } of events) if (seen.push(done) === 4) break;
      assert.deepEqual(seen, [undefined, false, undefined, true]);
    });
  }

  for (const [what, options] of Object.entries({ strict: { strict: true }, different: { everyMs: HOUR + 1000 } })) {
    await it(`does not shorten a ${what} interval after a failure`, async (locks, run) => {
      await (await locks.lock("job", hourly)).release();
      locks.advance(20 * MINUTE);
      assert.equal(await run(options), "ran");
      locks.advance(40 * MINUTE);
      assert.equal(await run(), undefined);
    });
  }
});
