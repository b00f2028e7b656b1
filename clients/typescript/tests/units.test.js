// Arguments, the clock and the parsers. No test here opens a connection.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Client, HoldfastError } from "holdfast-client";
import { FakeClient } from "holdfast-client/testing";
import { parseMessages } from "../dist/calls/watch.js";
import { Revocations } from "../dist/http/revocations.js";
import { systemClock } from "../dist/time/clock.js";
import { eventually, HOUR, temporaryDirectory } from "./support.js";

function seededRandom(seed) {
  let state = seed;
  return (below) => {
    state = (state * 48_271) % 2_147_483_647;
    return state % below;
  };
}

test("the fake's waiters keep their order across five minutes of fake time", async (t) => {
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() });
  const locks = new FakeClient();
  t.after(() => locks.close());
  const queue = async () => (await locks.get("db")).queue.map((it) => it.owner).join();
  const held = await locks.lock("db");
  const served = [];
  const turn = (owner) => locks.withLock("db", { owner, waitMs: Infinity }, () => served.push(owner));
  const turns = [];
  for (const owner of ["first", "second"]) {
    turns.push(turn(owner));
    await eventually(async () => (await queue()).endsWith(owner));
    t.mock.timers.tick(20_000);
  }
  for (let passedMs = 0; passedMs < 300_000; passedMs += 20_000) {
    await locks.withLock("other", () => {}); // Any event makes the fake's waiters read the clock.
    assert.equal(await queue(), "first,second");
    t.mock.timers.tick(20_000);
  }
  await held.release();
  await Promise.all(turns);
  assert.deepEqual(served, ["first", "second"]);
});

test("the fake's slow run dismisses the standbys of its period", async (t) => {
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() });
  const locks = new FakeClient();
  t.after(() => locks.close());
  const queued = (count) => eventually(async () => (await locks.get("job")).queueLength === count);
  const run = (owner) => locks.lock("job", { owner, everyMs: HOUR, waitMs: Infinity });
  const slow = await run("slow");
  const standby = run("standby").catch((error) => error);
  await queued(1);
  t.mock.timers.tick(HOUR);
  const nextTick = run("next tick");
  await queued(2);
  await slow.release({ done: true });
  const { name, owner, problem, nextInMs, message } = await standby;
  assert.deepEqual([name, owner, problem?.fence, nextInMs], ["AlreadyDoneError", "slow", slow.fence, 0]);
  assert.match(message, /the next run is already due$/);
  await nextTick;
});

test("a wrong argument gets an error that names field and limit", async () => {
  const locks = new FakeClient();
  const session = await locks.session();
  for (const [call, message] of [
    [() => locks.lock("a", { ttl: 60 }), /no option ttl .*ttlMs/],
    [() => locks.lock("a", 5000), /options must be an object/],
    [() => locks.lock("a", { ttlMs: 60 }), /ttlMs must be a number from 100 to 86400000, not 60/],
    [() => locks.lock("a", { waitMs: "10" }), /waitMs must be a number/],
    [() => locks.lock("a", { waitMs: Number.NaN }), /waitMs/],
    [() => locks.lock("a", { permits: 2 }), /limit must be/],
    [() => locks.lock("a", { permits: 3, limit: 2 }), /permits must be a number from 1 to 2/],
    [() => locks.lock("a", { shared: true, limit: 2 }), /either shared or permits/],
    [() => locks.lock("a", { metadata: { id: 1n } }), /metadata must be JSON/],
    [() => locks.lock("a", { session, ttlMs: 1000 }), /do not set ttlMs/],
    [() => locks.lock("a", { session: "17" }), /session must be/],
    [() => new FakeClient().lock("a", { session }), /same client/],
    [() => locks.lock(undefined), /name must be a string/],
    [() => locks.lock("\ud800"), /Unicode/],
    [() => locks.lock("é".repeat(257)), /1 to 512 bytes, not 514/],
    [() => locks.lock([]), /number of locks/],
    [() => locks.lock(["a", "a"]), /only once/],
    [() => locks.lock(["a", "b"], { everyMs: 5 }), /no option everyMs/],
    [() => locks.withLock("a", {}), /job must be/],
    [() => locks.withLock("a", async function* () {}), /job must be/],
    [() => locks.once("a", {}, () => {}), /everyMs/],
    [() => locks.once("a", { schedule: undefined }, () => {}), /needs a schedule/],
    [() => locks.once("a", { schedule: "" }, () => {}), /schedule must be/],
    [() => locks.lock("a", { schedule: null }), /schedule must be/],
    [() => locks.once("a", { schedule: "@daily UTC", everyMs: 5 }, () => {}), /either schedule or everyMs/],
    [() => locks.once("a", { schedule: "@daily UTC", strict: true }, () => {}), /strict only applies to everyMs/],
    [() => locks.lock(["a", "b"], { schedule: "@daily UTC" }), /no option schedule/],
    [() => locks.campaign("a", { schedule: "@daily UTC" }), /no option schedule/],
    [() => locks.lock("a", { strict: true }), /set everyMs/],
    [() => locks.close({ timeoutMs: -1 }), /timeoutMs/],
    [() => new Client({ agent: "http://proxy" }), /agent must be/],
    [() => locks.adopt("hft1_cut"), /ticket/],
    [() => new Client("http://n1"), /options must be an object/],
    [() => new Client({ endpoints: "ftp://n1" }), /is not a valid endpoint/],
    [() => new Client({ endpoints: "1=127.0.0.1:7201" }), /is a peer address/],
    [() => new Client({ endpoints: [] }), /at least one node/],
  ]) {
    await assert.rejects(async () => call(), message);
  }
  assert.deepEqual(locks.held(), []);
  await locks.close();
});

test("the clock counts a suspension, and ignores a step of the wall clock", () => {
  const at = { monotonic: 0, wall: 1e12, boot: 5000 };
  const clock = systemClock(...Object.keys(at).map((key) => () => at[key]));
  const pass = (ms, ...keys) => {
    for (const key of keys) at[key] += ms;
    return clock();
  };
  assert.equal(pass(100, "monotonic", "wall", "boot"), 100);
  assert.equal(pass(60_000, "wall"), 100);
  assert.equal(pass(-90_000, "wall"), 100);
  assert.equal(pass(7000, "wall", "boot"), 7100);
});

test("events are parsed alike wherever the stream is cut", async () => {
  const stream = ':\r\nid: 4\r\n\r\nevent: acquired\nid: 5\ndata: {"a":\ndata: 1}\n\nid: 6\ndata: {"cut';
  const random = seededRandom(1);
  for (let round = 0; round < 200; round++) {
    const text = stream.match(new RegExp(`.{1,${1 + random(9)}}`, "gs"));
    text.splice(random(text.length), 0, "");
    const messages = [];
    for await (const { id, data } of parseMessages({ text })) messages.push([id, data && JSON.parse(data)]);
    assert.deepEqual(messages, [
      ["4", ""],
      ["5", { a: 1 }],
    ]);
  }
});

test("a damaged revocation list is read, or refused by name", () => {
  const sequence = (...parts) => Buffer.concat([Buffer.of(0x30, Buffer.concat(parts).length), ...parts]);
  const [serial, issuer, time] = [Buffer.of(2, 1, 7), sequence(Buffer.of(5, 0)), Buffer.of(0x17, 0)];
  const list = sequence(sequence(sequence(), issuer, time, sequence(sequence(serial, time))));
  const file = join(temporaryDirectory(), "revoked.crl");
  writeFileSync(file, list);
  assert(new Revocations(file).has(sequence(sequence(serial, sequence(), issuer))));
  const random = seededRandom(2);
  let refused = 0;
  for (let round = 0; round < 1000; round++) {
    const damaged = Buffer.from(list.subarray(0, list.length - random(2) * random(list.length)));
    damaged[random(damaged.length)] = random(256);
    writeFileSync(file, damaged);
    try {
      new Revocations(file);
    } catch (error) {
      assert(error instanceof HoldfastError && error.message.startsWith(file), error);
      refused++;
    }
  }
  assert(refused > 0);
});
