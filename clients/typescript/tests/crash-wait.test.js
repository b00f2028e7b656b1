// The wait for a holder that may have crashed, and the early renewals that end it.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { nodeCronCoordinator } from "holdfast-client";
import { connect, eventually, HOUR, startCluster, startScript, unique } from "./support.js";

const hourly = { everyMs: HOUR };
const run = (locks, name, options) => locks.once(name, { ...hourly, ...options }, () => "ran")();

test("a job on a real node", { concurrency: true }, async (t) => {
  const { endpoints, stop } = await startCluster({ size: 1 });
  t.after(stop);
  const other = connect(t, { endpoints });
  const it = (claim, body) => t.test(claim, (t) => body(connect(t, { endpoints }), unique()));

  await Promise.all([
    it("is retried after the lease and the lock-delay of a crashed holder", async (locks, name) => {
      const options = { ttlMs: 3000, delayMs: 2500 };
      (await other.lock(name, { ...hourly, ...options })).detach();
      assert.equal(await run(locks, name, options), "ran");
    }),

    it("is skipped before the holder's first usual renewal, and does not join the queue", async (locks, name) => {
      const events = locks.watch(name, { since: (await locks.list(name)).seq });
      const held = await other.lock(name, { ...hourly, ttlMs: 58_000 });
      assert.equal(await run(locks, name), undefined);
      await held.release();
      await events.next();
      const { kind, heldMs } = (await events.next()).value;
      assert.deepEqual([kind, heldMs < 18_000], ["released", true]);
    }),

    it("is skipped when its holder's session is renewed", async (locks, name) => {
      await other.lock(name, { ...hourly, session: await other.session({ ttlMs: 6000 }) });
      assert.equal(await run(locks, name), undefined);
    }),

    it("takes the permit of a crashed holder beside a live one", async (locks, name) => {
      await other.lock(name, { ...hourly, limit: 2 });
      (await other.lock(name, { ...hourly, limit: 2, ttlMs: 3000 })).detach();
      assert.equal(await run(locks, name, { limit: 2 }), "ran");
    }),

    it("keeps the process alive while it waits, but not while it renews", async (_, name) => {
      (await other.lock(name, { ...hourly, ttlMs: 4000 })).detach();
      const child = startScript(endpoints, `await locks.lock("${name}", { everyMs: ${HOUR} }); console.log("held");`);
      assert.deepEqual([await child.line(), await child.status], ["held", 0]);
    }),
  ]);
});

const blocker = { owner: "me", fence: 7, expires_in_ms: 20_000 };
const held = (fields) => () => [409, { code: "held", ...fields }];
const granted = ({ token, ttl_ms = 30_000 }) => [200, { name: "job", id: "1", fence: 9, token, ttl_ms }];
const free = () => [200, { holders: [] }];
const silent = () => [200, { holders: [{ ...blocker, held_ms: 0 }] }];
const hang = () => new Promise(() => {});

/**
 * Starts a node with a function for each kind of request, and a client whose clock only moves when `node.now` does.
 * The holder of "job" is gone at the first read, and another machine gets the lock first.
 */
async function scripted(t, script, options) {
  const responses = {
    acquire: held({ holder: blocker }),
    campaign: held({ holder: blocker }),
    read: free,
    sessions: granted,
    renew: granted,
    release: () => [200, { released: true }],
    end: () => [200, { ended: true }],
    ...script,
  };
  const node = { now: 0, kinds: [], elapsed: [], count: (kind) => node.kinds.filter((it) => it === kind).length };
  const server = createServer(async (request, response) => {
    const kind = request.method === "GET" ? "read" : request.url.split("/").at(-1);
    const body = kind === "read" ? {} : await json(request);
    node.kinds.push(kind);
    if (kind === "acquire" || kind === "campaign") node.elapsed.push(request.headers["holdfast-elapsed-ms"]);
    const [status, fields] = await responses[kind](body, node);
    response.writeHead(status).end(JSON.stringify(fields));
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const locks = connect(t, { endpoints: `127.0.0.1:${server.address().port}`, clock: () => node.now, ...options });
  t.after(() => server.close());
  return [locks, node];
}

/** Moves the client's clock until the condition holds. */
function advanceUntil(node, stepMs, condition) {
  return eventually(() => {
    if (condition()) return true;
    node.now += stepMs;
  });
}

test("a call that finds its job locked", async (t) => {
  const WAITS = ["acquire", "read", "acquire"];
  const requestsOf = async (call, rejection = { holder: blocker }, options = {}) => {
    const [locks, node] = await scripted(t, { acquire: held(rejection) }, options);
    assert(!(await call(locks)));
    return node.kinds;
  };
  const job = (options) => (locks) => locks.singleton("job", { ...hourly, ...options }, assert.fail)();

  await t.test("waits if the lease, the lock-delay and 2 s take at most a minute", async () => {
    assert.deepEqual(await requestsOf(job({ owner: "me" })), WAITS);
    assert.deepEqual(await requestsOf(job({ delayMs: 38_000, strict: true })), WAITS);
    assert.deepEqual(await requestsOf(job({ delayMs: 90_000 }), { delay_ms: 58_000 }), WAITS);
  });

  await t.test("does not wait if that is unwanted, too long or pointless", async (t) => {
    for (const options of [{ waitMs: 0 }, { minHoldMs: 1 }, { everyMs: undefined }, { delayMs: 38_001 }]) {
      assert.deepEqual(await requestsOf(job(options)), ["acquire"]);
    }
    assert.deepEqual(await requestsOf(job({}), { delay_ms: 58_001 }), ["acquire"]);
    assert.deepEqual(await requestsOf(job({}), { holder: { ...blocker, fence: 0 } }), ["acquire"]);
    assert.deepEqual(await requestsOf((locks) => locks.tryLock("job", hourly)), ["acquire"]);
    assert.deepEqual(await requestsOf((locks) => nodeCronCoordinator(locks).shouldRun("tick", 30_000)), ["acquire"]);
    const lock = (locks) => assert.rejects(locks.lock("job", hourly), { code: "held" });
    assert.deepEqual(await requestsOf(lock, undefined, { waitMs: 0 }), ["acquire"]);
    process.env.HOLDFAST_HOLDS = "7 job";
    t.after(() => delete process.env.HOLDFAST_HOLDS);
    assert.deepEqual(await requestsOf(job({})), ["acquire"]);
  });

  await t.test("does not wait for this client's own hold", async (t) => {
    const acquire = (body, node) =>
      node.kinds.length > 1 ? held({ holder: { ...blocker, fence: 9 } })() : granted(body);
    const [locks, node] = await scripted(t, { acquire });
    await locks.lock("job", hourly);
    assert.deepEqual([await run(locks, "job"), node.kinds], [undefined, ["acquire", "acquire"]]);
  });

  await t.test("tries again if a lock-delay blocked it beside a live holder", async (t) => {
    const read = (_, node) => [200, { holders: [{ ...blocker, held_ms: node.count("read") }] }];
    const [locks, node] = await scripted(t, { acquire: held({ holder: blocker, delay_ms: 50 }), read });
    const skipped = run(locks, "job");
    await advanceUntil(node, 100, () => node.count("acquire") === 2);
    assert.equal(await skipped, undefined);
  });

  await t.test("reports the time since each call began, unless it is strict or a campaign", async (t) => {
    const read = (_, node) => {
      node.now += 100;
      return free();
    };
    const [locks, node] = await scripted(t, { read });
    const tolerant = locks.once("job", hourly, assert.fail);
    await tolerant();
    await tolerant();
    await run(locks, "job", { strict: true });
    await assert.rejects(locks.campaign("job", { ...hourly, waitMs: 0 }));
    assert.deepEqual(node.elapsed, ["0", "100", "0", "100", undefined, undefined, undefined]);
  });

  await t.test("keeps waiting while its reads are rate-limited for longer than the timeout", async (t) => {
    const read = (_, node) => (node.now < 100_000 ? [429, { code: "rate_limited", retry_after_ms: 40_000 }] : free());
    const [locks, node] = await scripted(t, { read });
    const skipped = run(locks, "job");
    await advanceUntil(node, 2000, () => node.count("acquire") === 2);
    assert.equal(await skipped, undefined);
  });

  await t.test("fails if an outage follows a rate limit", async (t) => {
    const limited = [429, { code: "rate_limited", retry_after_ms: 1 }];
    const [locks, node] = await scripted(t, { read: (_, node) => (node.count("read") > 1 ? hang() : limited) });
    let error;
    run(locks, "job").catch((it) => {
      error = it;
    });
    await advanceUntil(node, 2000, () => error);
    assert.deepEqual([error.name, node.count("acquire"), node.count("release")], ["UnreachableError", 1, 0]);
  });

  const interruptions = {
    "an abort": [({ caller }) => caller.abort(), { name: "AbortError" }],
    "close()": [({ locks }) => locks.close(), { message: "the client is closed" }],
    "the end of its session": [({ session }) => session.release(), { name: "LockLostError" }],
  };
  for (const [what, [interrupt, error]] of Object.entries(interruptions)) {
    for (const [phase, read] of Object.entries({ pause: silent, read: hang })) {
      await t.test(`stops at ${what} during a ${phase}, and has nothing to release`, async (t) => {
        const [locks, node] = await scripted(t, { read });
        const [caller, session] = [new AbortController(), await locks.session()];
        const stopped = assert.rejects(run(locks, "job", { signal: caller.signal, session }), error);
        await eventually(() => node.count("read"));
        await interrupt({ caller, locks, session });
        await stopped;
        await locks.close();
        assert.deepEqual(node.kinds, ["sessions", "acquire", "read", "end"]);
      });
    }
  }
});

test("a holder", { concurrency: true }, async (t) => {
  const holding = async (t, renew) => {
    const [locks, node] = await scripted(t, { acquire: granted, renew });
    const hold = await locks.lock("job", hourly);
    node.now = 250;
    await eventually(() => node.count("renew"));
    return { locks, node, hold };
  };
  const failures = {
    fails: () => [503, { code: "no_leader" }],
    hangs: hang,
    "is denied": () => [403, { code: "forbidden" }],
  };

  await Promise.all([
    ...Object.entries(failures).map(([how, fail]) =>
      t.test(`keeps its lock without a warning if an early renewal ${how}`, async (t) => {
        const { locks, node, hold } = await holding(t, (body, node) =>
          node.count("renew") > 1 ? granted(body) : fail(),
        );
        await advanceUntil(node, 200, () => hold.timeLeftMs + node.now > 30_000);
        await hold.release();
        assert.deepEqual(locks.warnings, []);
      }),
    ),

    t.test("ignores an early renewal that its release has overtaken", async (t) => {
      const renew = (_, node) => eventually(() => node.count("release") && [410, { code: "lease_released" }]);
      const { locks, hold } = await holding(t, renew);
      await hold.release({ done: true });
      await locks.close();
      assert.deepEqual([hold.signal.aborted, locks.warnings], [false, []]);
    }),

    t.test("loses its lock if an early renewal proves that", async (t) => {
      const { hold } = await holding(t, () => [410, { code: "lease_forced" }]);
      assert.equal((await hold.lost()).reason, "forced");
    }),

    t.test("renews early only if its own call could have waited for it", async (t) => {
      const renewed = new Set();
      const owners = new Map();
      const acquire = (body) => {
        owners.set(body.token, body.owner);
        return granted(body);
      };
      const renew = (body) => {
        renewed.add(owners.get(body.token));
        return granted(body);
      };
      const [locks, node] = await scripted(t, { acquire, renew });
      const session = await locks.session();
      for (const options of [{ waitMs: 0 }, { waitMs: 1 }, { minHoldMs: 1 }, { delayMs: 28_001 }, { session }]) {
        await locks.lock("job", { ...hourly, ...options });
      }
      await locks.lock("job");
      await locks.tryLock("job", hourly);
      const coordinator = nodeCronCoordinator(locks, { prefix: "" });
      await coordinator.shouldRun("job", 30_000);
      await locks.lock("job", { ...hourly, delayMs: 28_000, owner: "early" });
      await advanceUntil(node, 25, () => node.count("renew") >= 2);
      await coordinator.onComplete("job");
      assert.deepEqual([...renewed], ["early"]);
    }),
  ]);
});
