// Each test runs against a cluster and against the fake, so that the two cannot drift apart.

import assert from "node:assert/strict";
import { once } from "node:events";
import { before, describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { inspect } from "node:util";
import {
  AlreadyDoneError,
  DeadlockError,
  LockBusyError,
  LockLostError,
  nodeCronCoordinator,
  WaitTimeoutError,
} from "holdfast-client";
import { FakeClient } from "holdfast-client/testing";
import { connect, eventually, HOUR, outlive, startCluster, unique } from "./support.js";

describe("a cluster", () => {
  let cluster;
  before(async () => {
    cluster = await startCluster();
  });
  const force = (_, { name, fence }) => cluster.cli("force-release", name, `--fence=${fence}`, "--reason=test");
  behavesLikeALockService((t) => connect(t, { endpoints: cluster.endpoints }), force);

  test("nested locks in opposite orders get DeadlockError", async (t) => {
    const locks = connect(t, { endpoints: cluster.endpoints });
    const [a, b] = [unique(), unique()];
    const nest = (outer, inner) =>
      locks.withLock(outer, async () => {
        await eventually(async () => (await locks.get(inner)).holders.length > 0);
        if (outer === b) await queued(locks, b, 1);
        await locks.withLock(inner, { waitMs: HOUR }, () => {});
      });
    await Promise.all([nest(a, b), assert.rejects(nest(b, a), { name: "DeadlockError", cycle: [a, b] })]);
  });

  test("a client that is closed cancels its waits and releases its locks", async (t) => {
    const [locks, other] = [0, 1].map(() => connect(t, { endpoints: cluster.endpoints }));
    const busy = await other.lock(unique());
    const holds = [await locks.lock(unique()), await locks.lock(unique(), { session: await locks.session() })];
    const waiting = assert.rejects(locks.lock(busy.name, { waitMs: Infinity }), /client is closed/);
    await queued(other, busy.name, 1);
    await Promise.all([locks.close(), waiting]);
    for (const held of holds) {
      assert(held.signal.aborted);
      assert.deepEqual((await other.get(held.name)).holders, []);
    }
    assert.equal((await other.get(busy.name)).queueLength, 0);
    await assert.rejects(locks.lock(unique()), /client is closed/);
  });

  test("closing waits for a task of node-cron and for a block of `await using`", async (t) => {
    const [locks, other] = [0, 1].map(() => connect(t, { endpoints: cluster.endpoints }));
    const [tick, name] = [unique(), unique()];
    const coordinator = nodeCronCoordinator(locks, { prefix: "" });
    await coordinator.shouldRun(tick, HOUR);
    const session = await locks.session({ ttlMs: HOUR });
    const endBlock = await locks.lock(name, { session }).then((held) => held[Symbol.asyncDispose]);
    const closing = locks.close({ timeoutMs: HOUR });
    for (const [lock, end] of [
      [tick, () => coordinator.onComplete(tick)],
      [name, endBlock],
    ]) {
      await assert.rejects(other.lock(lock, { waitMs: 200 }), WaitTimeoutError);
      await assert.rejects(end(), { reason: "closed" });
      await other.lock(lock, { waitMs: 60_000 });
    }
    await closing;
  });

  test("a wait keeps its place while its request is sent again", async (t) => {
    const other = connect(t, { endpoints: cluster.endpoints });
    const locks = connect(t, { endpoints: cluster.endpoints, longPollMs: 1000 });
    const held = await locks.lock(unique());
    const first = locks.lock(held.name, { waitMs: Infinity, owner: "first" });
    await queued(other, held.name, 1);
    other.lock(held.name, { waitMs: Infinity }).catch(() => {});
    await eventually(() => locks.warnings.length > 0);
    assert.match(locks.warnings[0], /which the same client holds/);
    await held.release();
    assert.equal((await first).owner, "first");
  });
});

describe("the stand-in", () => {
  const open = (t) => {
    const warnings = [];
    const locks = new FakeClient({ logger: { warn: (it) => warnings.push(it) } });
    t.after(() => locks.close());
    return Object.assign(locks, { warnings });
  };
  behavesLikeALockService(open, (locks, { name }) => locks.lose(name));

  test("advance ends periods and delays, and no hold", async (t) => {
    const locks = open(t);
    const job = locks.once("daily", { everyMs: 24 * HOUR }, () => "ran");
    const held = await locks.lock("printer", { delayMs: 60_000 });
    assert.deepEqual([await job(), await job()], ["ran", undefined]);
    locks.advance(24 * HOUR);
    assert.deepEqual([await job(), locks.held(), held.isHeld], ["ran", ["printer"], true]);
    locks.lose("printer");
    await assert.rejects(locks.lock("printer"), /because its previous holder lost it/);
    locks.advance(60_000);
    await locks.lock("printer");
  });

  test("lead outlasts an outage", async (t) => {
    const locks = open(t);
    locks.reachable = false;
    const leading = locks.lead("manager", {}, () => "led");
    await eventually(() => locks.warnings.length > 0);
    locks.reachable = true;
    assert.equal(await leading, "led");
  });

  test("a client's default wait applies to lock and withLock, and not to tries and jobs", async () => {
    const locks = new FakeClient({ waitMs: Infinity });
    const held = await locks.lock("db");
    assert.equal(await locks.tryLock("db"), null);
    assert.equal(await locks.singleton("db", {}, assert.fail)(), undefined);
    await assert.rejects(locks.lock("db", { waitMs: 0 }), /set the option waitMs/);
    const waits = [locks.withLock("db", () => {}), locks.lock("db")];
    await queued(locks, "db", 2);
    await Promise.all([held.release(), ...waits]);
    await locks.close();
  });

  test("an unreachable service fails a job, and does not skip it", async (t) => {
    const locks = open(t);
    locks.reachable = false;
    await assert.rejects(locks.once("daily", { everyMs: HOUR }, assert.fail)(), { name: "UnreachableError" });
  });

  test("a release without a response is logged, and withLock returns the result", async (t) => {
    const locks = open(t);
    const work = () => {
      locks.reachable = false;
      return 7;
    };
    assert.equal(await locks.withLock("a", work), 7);
    assert.match(locks.warnings[0], /"a" was not released/);
  });

  test("work that outlives withLock learns of the end without a response to the release", async (t) => {
    const locks = open(t);
    let seen;
    await locks.withLock("a", (held) => {
      locks.reachable = false;
      seen = held.lost().then((loss) => ({ loss, isHeld: held.isHeld, hasGivenUp: locks.warnings.length > 0 }));
    });
    assert.deepEqual(await seen, { loss: undefined, isHeld: false, hasGivenUp: false });
  });

  test("grants of permits get the lowest free slots", async (t) => {
    const locks = open(t);
    const [first] = [await locks.lock("gpus", { limit: 4 }), await locks.lock("gpus", { limit: 4 })];
    await first.release();
    assert.deepEqual((await locks.lock("gpus", { limit: 4, permits: 2 })).slots, [0, 2]);
  });
});

function queued(locks, name, count) {
  return eventually(async () => (await locks.get(name)).queueLength === count);
}

function behavesLikeALockService(open, force) {
  const it = (claim, body) => test(claim, (t) => body(open(t), unique()));

  it("withLock returns the result and releases, also after an error", async (locks, name) => {
    const held = await locks.withLock(name, (held) => held);
    assert.deepEqual([held.isHeld, held.signal.aborted, held.slots], [false, false, []]);
    const failing = async ({ fence }) => {
      assert(fence > held.fence && (await locks.checkFence(name, fence)));
      throw new SyntaxError("mine");
    };
    await assert.rejects(locks.withLock(name, failing), SyntaxError);
    assert.deepEqual((await locks.get(name)).holders, []);
  });

  it("a busy lock names its holder", async (locks, name) => {
    const { fence } = await locks.lock(name, { owner: "bob", metadata: { job_id: 7 } });
    const namesBob = (type) => (error) =>
      error.constructor === type && error.holder.fence === fence && error.message.includes(`${name}" is held by "bob"`);
    await assert.rejects(locks.lock(name), namesBob(LockBusyError));
    await assert.rejects(locks.lock(name, { waitMs: 50 }), namesBob(WaitTimeoutError));
    assert.equal(await locks.tryLock(name), null);
    assert.deepEqual((await locks.list(name)).locks[0].holders[0].metadata, { job_id: 7 });
  });

  it("concurrent callers of one client take turns", async (locks, name) => {
    const log = [];
    const { signal } = new AbortController();
    const work = async ({ fence }) => {
      log.push(fence);
      await locks.get(name);
      log.push(fence);
    };
    await Promise.all(Array.from({ length: 20 }, () => locks.withLock(name, { waitMs: Infinity, signal }, work)));
    assert.equal(new Set(log).size, 20);
    assert.deepEqual(log, log.toSorted());
  });

  it("any name and a repeated release work", async (locks) => {
    for (const name of [".", "..", "-", "a/../b %2F?#+é😀", "constructor"]) {
      const held = await locks.lock(name);
      assert.equal((await locks.get(name)).holders[0].fence, held.fence);
      await Promise.all([held.release(), held.release()]);
      assert.throws(() => held.check(), { reason: "released" });
    }
  });

  it("readers share a lock, and permits have a limit", async (locks, name) => {
    await Promise.all([0, 1].map(() => locks.lock(name, { shared: true })));
    assert.equal(await locks.tryLock(name), null);
    const pool = unique();
    await locks.lock(pool, { limit: 3, permits: 2 });
    assert.equal(await locks.tryLock(pool, { limit: 3, permits: 2 }), null);
    await locks.lock(pool, { limit: 3 });
    await assert.rejects(locks.lock(pool, { limit: 4 }), { code: "limit_conflict" });
  });

  it("anyLimit accepts the current limit, if the permits fit", async (locks, name) => {
    const [pool, anyLimit] = [unique(), true];
    await locks.lock(pool, { limit: 2 });
    await locks.withLock(name, { limit: 3 }, async () => {
      for (const share of [{ limit: 9, permits: 4 }, { shared: true }, {}]) {
        await assert.rejects(locks.lock(name, { ...share, anyLimit }), { code: "limit_conflict" });
      }
      await assert.rejects(locks.lock([{ name, anyLimit }, pool], { limit: 9 }), { code: "limit_conflict" });
      const nested = await locks.lock(name, { limit: 1, anyLimit, waitMs: HOUR });
      const many = await locks.lock([pool, { name, limit: 8 }], { limit: 9, anyLimit });
      assert.deepEqual([nested.slots, ...many.grants.map((it) => it.slots)], [[1], [1], [2]]);

      assert.equal(await locks.tryLock(name, { limit: 9, anyLimit }), null);
      const waiting = locks.lock([{ name, anyLimit }], { limit: 9, waitMs: HOUR, owner: "waiter" });
      await queued(locks, name, 1);
      await nested.release();
      assert.deepEqual((await waiting).slots, [1]);
    });
  });

  it("several locks are taken all or none", async (locks, name) => {
    const other = await locks.lock(unique(), { shared: true });
    await assert.rejects(locks.lock([name, other.name]), { message: new RegExp(`^lock "${other.name}" is held`) });
    const held = await locks.lock([name, { name: other.name, shared: true }]);
    assert(await locks.checkFence(other.name, held.grants[1].fence));
    await held.release();
    await locks.lock(name);
  });

  it("the loss of one of several locks frees the others at the release", async (locks, name) => {
    const held = await locks.lock([name, unique()]);
    await force(locks, held);
    await assert.rejects(held.release(), LockLostError);
    await locks.lock(held.grants[1].name, { waitMs: 10_000 });
  });

  it("a lease is renewed", async (locks, name) => outlive(locks, await locks.lock(name, { ttlMs: 3000 }), 3000));

  it("a loss aborts the signal, is logged, and is thrown by withLock", async (locks, name) => {
    const work = (held) => Promise.all([setTimeout(HOUR, null, { signal: held.signal }), force(locks, held)]);
    await assert.rejects(locks.withLock(name, { ttlMs: 4000 }, work), { name: "LockLostError", reason: "forced" });
    assert.deepEqual(locks.warnings, [`holdfast: lock "${name}" is not held: an operator revoked it`]);
  });

  it("withLock throws a loss that the work has not noticed", async (locks, name) => {
    await assert.rejects(
      locks.withLock(name, (held) => force(locks, held)),
      { reason: "forced" },
    );
  });

  it("a blocked event loop does not hide that the lease is over", async (locks, name) => {
    const asks = [
      ({ signal }) => assert(signal.aborted),
      ({ signal }) => assert.throws(() => signal.throwIfAborted(), LockLostError),
      ({ held }) => assert.throws(() => held.check(), { reason: "deadline" }),
      ({ held }) => assert.equal(held.timeLeftMs, 0),
    ];
    const holds = await Promise.all(asks.map((_, index) => locks.lock(name + index, { ttlMs: 3000 })));
    const before = holds.map((held) => ({ held, signal: held.signal }));
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3000);
    for (const [index, ask] of asks.entries()) ask(before[index]);
  });

  it("a hold is lost at its maximum hold, and a minimum hold outlasts the release", async (locks, name) => {
    await locks.withLock(name, { minHoldMs: HOUR }, () => {});
    assert.equal(await locks.tryLock(name), null);
    const work = ({ signal }) => once(signal, "abort");
    await assert.rejects(locks.withLock(unique(), { maxHoldMs: 1500 }, work), { reason: "max_hold" });
  });

  it("a cancelled wait leaves the queue", async (locks, name) => {
    await locks.lock(name);
    const cancel = new AbortController();
    const waiting = locks.lock(name, { waitMs: Infinity, signal: cancel.signal });
    await queued(locks, name, 1);
    cancel.abort(new SyntaxError("mine"));
    await assert.rejects(waiting, SyntaxError);
    await queued(locks, name, 0);
  });

  it("a cancelled acquire gives back its grant", async (locks, name) => {
    const cancel = new AbortController();
    const acquiring = locks.lock(name, { ttlMs: HOUR, signal: cancel.signal });
    cancel.abort();
    await assert.rejects(acquiring, { name: "AbortError" });
    await locks.lock(name, { waitMs: 30_000 });
  });

  it("a wait for one's own lock is a DeadlockError", async (locks, name) => {
    const nest = (outer, inner) =>
      locks.withLock(name, outer, () => locks.withLock(name, { waitMs: HOUR, ...inner }, () => {}));
    await assert.rejects(nest({}, {}), { name: "DeadlockError", cycle: [name] });
    await assert.rejects(nest({ owner: "me" }, {}), DeadlockError);
    await assert.rejects(nest({ shared: true }, {}), DeadlockError);
    await assert.rejects(nest({ limit: 2 }, { limit: 2, permits: 2 }), DeadlockError);
    await nest({ shared: true }, { shared: true });
    await nest({ limit: 2 }, { limit: 2 });
    await assert.rejects(nest({}, { owner: "another party", waitMs: 20 }), WaitTimeoutError);
    await locks.lock(name, { owner: "me" });
    await assert.rejects(locks.lock(name, { owner: "me", waitMs: HOUR }), DeadlockError);
  });

  it("callers within one scope may wait for each other", async (locks, name) => {
    const inner = () => locks.withLock(name, { waitMs: HOUR }, ({ owner }) => owner);
    const owners = await locks.withLock(unique(), () => Promise.all([inner(), inner(), inner()]));
    assert.equal(new Set(owners).size, 3);
  });

  it("the end of a session frees and aborts its locks", async (locks, name) => {
    const session = await locks.session({ ttlMs: 3000 });
    const [kept, forced] = [await locks.lock(name, { session }), await locks.lock(unique(), { session })];
    await force(locks, forced);
    await outlive(locks, kept, 3000);
    assert.equal(forced.signal.reason.reason, "forced");
    await session.release();
    assert.equal(kept.signal.reason.reason, "session");
    await assert.rejects(locks.lock(name, { session }), LockLostError);
    await locks.lock(name);
  });

  it("a leader proclaims and hands over, and an observer follows", async (locks, name) => {
    const leaders = locks.observe(name);
    const next = async () => (await leaders.next()).value;
    assert.equal(await next(), null);
    const lead = await locks.campaign(name, { owner: "a", value: { my_url: 1 } });
    assert.deepEqual((await next()).value, { my_url: 1 });
    await lead.proclaim("draining");
    assert.equal((await next()).value, "draining");
    await assert.rejects(lead.handOver("b"), { code: "no_such_candidate" });
    assert(lead.isHeld);
    const candidate = locks.campaign(name, { owner: "b" });
    await queued(locks, name, 1);
    await lead.handOver("b");
    assert.deepEqual([lead.isHeld, lead.signal.aborted, (await next()).owner], [false, false, "b"]);
    await (await candidate).release();
    assert.deepEqual([await next(), await locks.leader(name)], [null, null]);
    await leaders.return();
  });

  it("a watch has the events after a list, and ends at its signal", async (locks, name) => {
    const stop = new AbortController();
    const events = locks.watch(name, { since: (await locks.list(name)).seq, signal: stop.signal });
    await locks.withLock(unique(), () => {});
    const fence = await locks.withLock(`${name}/1`, (held) => held.fence);
    for (const kind of ["acquired", "released"]) {
      const { value } = await events.next();
      assert.deepEqual([value.kind, value.name, value.fence], [kind, `${name}/1`, fence]);
    }
    const pending = events.next();
    stop.abort();
    await assert.rejects(pending, { name: "AbortError" });
  });

  it("once runs a job once in its interval, and again after a failure", async (locks, name) => {
    const job = locks.once(name, { everyMs: HOUR }, function (held, error) {
      if (error) throw error;
      return [this, held.name];
    });
    await assert.rejects(job(new LockBusyError("of an inner lock", { code: "held" })), /inner/);
    const results = await Promise.all([0, 1, 2].map(() => job.call("this")));
    assert.deepEqual([...results, await job()].filter(Boolean), [["this", name]]);
    await assert.rejects(locks.lock(name, { everyMs: HOUR }), AlreadyDoneError);
  });

  it("singleton skips a call while another runs", async (locks, name) => {
    const job = locks.singleton(name, {}, async (_, inner) => ["ran", await inner?.()]);
    assert.deepEqual(await job(job), ["ran", undefined]);
    assert.deepEqual(await job(), ["ran", undefined]);
  });

  it("a forwarded signal stops the work, which keeps its lock until it ends", async (locks, name) => {
    const caller = new AbortController();
    const work = async (held) => {
      caller.abort(new SyntaxError("mine"));
      assert.throws(() => held.check(), SyntaxError);
      assert(held.isHeld && (await locks.checkFence(name, held.fence)));
      await setTimeout(HOUR, null, { signal: held.signal });
    };
    await assert.rejects(locks.withLock(name, { signal: caller.signal, forwardSignal: true }, work), SyntaxError);
    await locks.lock(name);
  });

  it("lead campaigns again after a loss, and stops its work at the caller's signal", async (locks, name) => {
    const caller = new AbortController();
    let terms = 0;
    const work = (lead) => {
      if (++terms === 1) return force(locks, lead);
      caller.abort();
      return lead.signal.aborted;
    };
    assert.equal(await locks.lead(name, { signal: caller.signal }, work), true);
    assert.deepEqual([terms, await locks.leader(name)], [2, null]);
  });

  it("a proxy and a copy of a client are the same client", async (locks, name) => {
    const held = await new Proxy(locks, {}).lock(name);
    await Object.assign(Object.create(Object.getPrototypeOf(locks)), locks).close();
    assert.equal((await held.lost()).reason, "closed");
  });

  it("one coordinator of node-cron runs each tick", async (locks, name) => {
    const [first, late] = [0, 1].map(() => nodeCronCoordinator(locks));
    const tick = `${name}:2026-11-30T03:00:00.000Z`;
    assert.deepEqual([await first.shouldRun(tick, 30_000), await late.shouldRun(tick, 30_000)], [true, false]);
    await first.onComplete(tick);
    assert.equal(await late.shouldRun(tick, 30_000), false);
    assert.equal(await late.shouldRun(tick.replace("T03", "T04"), 30_000), true);
    await late.onComplete(tick.replace("T03", "T04"));
  });

  it("a detached hold is adopted with its fence", async (locks, name) => {
    const held = await locks.lock(name);
    const ticket = held.detach();
    await held.release();
    const adopted = await locks.adopt(ticket);
    assert.deepEqual([held.isHeld, adopted.fence, adopted.owner], [false, held.fence, held.owner]);
    await adopted.release();
    await assert.rejects(locks.adopt(ticket), LockLostError);
  });

  it("a hold shows no token when it is logged", async (locks, name) => {
    const held = await locks.lock("logged", { owner: name });
    assert.doesNotMatch(inspect(held, { depth: null, showHidden: true }) + JSON.stringify(held), /[0-9a-f]{32}/);
  });
}
