// The periods of scheduled jobs, and the wait for a holder that may have crashed.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { nodeCronCoordinator } from "holdfast-client";
import { FakeClient } from "holdfast-client/testing";
import { connect, eventually, HOUR, outlive, startCluster, unique } from "./support.js";

const MINUTE = 60_000;
const hourly = { everyMs: HOUR };

test("an hourly job", { concurrency: true }, async (t) => {
  const { endpoints, stop } = await startCluster({ size: 1 });
  t.after(stop);
  const other = connect(t, { endpoints });
  const it = (claim, body) => t.test(claim, (t) => body(connect(t, { endpoints }), unique()));

  await Promise.all([
    it("is retried after the lease and the lock-delay of a crashed holder", async (locks, name) => {
      const options = { ...hourly, ttlMs: 3000, delayMs: 2500 };
      (await other.lock(name, options)).detach();
      assert.equal(await locks.once(name, options, () => "ran")(), "ran");
    }),

    it("is skipped if its holder keeps renewing", async (locks, name) => {
      await other.lock(name, { ...hourly, ttlMs: 4000 });
      assert.equal(await locks.once(name, hourly, assert.fail)(), undefined);
      assert.equal((await locks.get(name)).queueLength, 0);
    }),

    it("keeps the period of its first call after a take-over, and reports which hold was done", async (locks, name) => {
      const events = locks.watch(name, { since: (await locks.list(name)).seq });
      const first = await other.lock(name, hourly);
      await outlive(other, first, 1000);
      const standby = locks.once(name, hourly, () => "ran")();
      await eventually(async () => (await locks.get(name)).queueLength === 1);
      await first.release();
      assert.equal(await standby, "ran");
      await assert.rejects(other.lock(name, hourly), ({ nextInMs }) => nextInMs < 54 * MINUTE - 900);
      const seen = [];
      for await (const { kind, done } of events) if (seen.push(`${kind} ${done}`) === 5) break;
      assert.deepEqual(seen.slice(1), ["queued undefined", "released false", "acquired undefined", "released true"]);
    }),
  ]);
});

test("a call that finds its job locked", async (t) => {
  const holder = { owner: "me", fence: 7, expires_in_ms: 20_000 };
  let held;
  let afterWait;
  let requests;
  const server = createServer(async (request, response) => {
    const { wait_ms } = await json(request);
    requests.push({ waitMs: wait_ms, elapsedMs: request.headers["holdfast-elapsed-ms"] });
    now += 100;
    response.writeHead(409).end(JSON.stringify(wait_ms ? { code: afterWait } : { code: "held", ...held }));
  }).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  let now = 0;
  const open = (options) =>
    connect(t, { endpoints: `127.0.0.1:${server.address().port}`, clock: () => now, ...options });
  const locks = open({});
  const job = (options) => locks.singleton("job", { ...hourly, ...options }, assert.fail);
  const sentBy = async (call, response = { holder }, code = "deadlock") => {
    [held, afterWait, requests] = [response, code, []];
    assert(!(await call()));
    return requests;
  };
  const waitsOf = async (...args) => (await sentBy(...args)).map((it) => it.waitMs);

  await t.test("waits once for the lease, the lock-delay and 2 s", async () => {
    assert.deepEqual(await waitsOf(job({ owner: "me" })), [0, 22_000]);
    assert.deepEqual(await waitsOf(job({ delayMs: 3000, strict: true })), [0, 25_000]);
    assert.deepEqual(await waitsOf(job({ delayMs: 9000 }), { delay_ms: 4000 }), [0, 6000]);
    assert.deepEqual(await waitsOf(() => locks.tryLock("job", hourly)), [0]);
  });

  await t.test("skips if the wait is rejected", async () => {
    for (const code of ["deadlock", "queue_full", "quota_full", "session_full"]) {
      assert.deepEqual(await waitsOf(job({}), { holder }, code), [0, 22_000]);
    }
  });

  await t.test("does not wait if that is unwanted, too long or pointless", async (t) => {
    for (const options of [{ waitMs: 0 }, { minHoldMs: 1 }, { everyMs: undefined }, { delayMs: 38_001 }]) {
      assert.deepEqual(await waitsOf(job(options)), [0]);
    }
    assert.deepEqual(await waitsOf(job({}), { holder: { ...holder, fence: 0 } }), [0]);
    assert.deepEqual(await waitsOf(() => nodeCronCoordinator(locks).shouldRun("tick", 30_000)), [0]);
    assert.deepEqual(
      await waitsOf(() => assert.rejects(open({ waitMs: 0 }).lock("job", hourly), { code: "held" })),
      [0],
    );
    process.env.HOLDFAST_HOLDS = "7 job";
    t.after(() => delete process.env.HOLDFAST_HOLDS);
    assert.deepEqual(await waitsOf(job({})), [0]);
  });

  await t.test("reports the time since each call began, unless it is strict or a campaign", async () => {
    const elapsedOf = async (call) => (await sentBy(call)).map((it) => it.elapsedMs);
    const tolerant = job({});
    assert.deepEqual([...(await elapsedOf(tolerant)), ...(await elapsedOf(tolerant))], ["0", "100", "0", "100"]);
    assert.deepEqual(await elapsedOf(job({ strict: true })), [undefined, undefined]);
    assert.deepEqual(await elapsedOf(() => assert.rejects(locks.campaign("job", hourly))), [undefined]);
  });
});

test("a job that this client is running is skipped without a wait", async (t) => {
  const { endpoints, stop } = await startCluster({ size: 1 });
  t.after(stop);
  const locks = connect(t, { endpoints });
  await locks.lock("job", hourly);
  const { seq } = await locks.get("job");
  assert.equal(await locks.once("job", hourly, assert.fail)(), undefined);
  assert.equal((await locks.get("job")).seq, seq);
});

test("the fake", async (t) => {
  const it = (claim, body) =>
    t.test(claim, (t) => {
      const locks = new FakeClient();
      t.after(() => locks.close());
      return body(locks, (options) => locks.once("job", { ...hourly, ...options }, () => "ran")());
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
