// How long an observer tolerates an outage, with the fake's transport and a scripted clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "holdfast-client";
import { Failure } from "../dist/http/wire.js";
import { injected } from "../dist/internals.js";
import { MemoryTransport } from "../dist/testing/transport.js";
import { HOUR } from "./support.js";

/** `fail(path, count)` makes the next requests for a path fail. Each failure takes a little more than the timeout. */
function open(t) {
  let now = 0;
  let outage = { count: 0 };
  const transport = new MemoryTransport();
  const send = transport.send.bind(transport);
  transport.send = async (node, request, signal) => {
    if (outage.count === 0 || !request.path.startsWith(outage.path)) return send(node, request, signal);
    outage.count--;
    now += 11_000;
    throw new Failure("no quorum");
  };
  const options = { clock: () => performance.now() + now };
  injected.set(options, transport);
  const locks = new Client(options);
  t.after(() => locks.close());
  const fail = (path, count) => {
    outage = { path, count };
  };
  return { locks, fail };
}

for (const path of ["/v1/events", "/v1/elections"]) {
  for (const [failures, expected] of [
    [5, "a"],
    [6, "UnreachableError"],
  ]) {
    test(`an observer with a result gets ${expected} after ${path} has failed for ${failures} timeouts`, async (t) => {
      const { locks, fail } = open(t);
      const leaders = locks.observe("db");
      await leaders.next();
      await locks.lock("db", { owner: "a", ttlMs: HOUR });
      fail(path, failures);
      const next = leaders.next().then(({ value }) => value.owner);
      assert.equal(await next.catch((error) => error.name), expected);
    });
  }
}

test("the first read of an observer and the first connection of a watch fail after one timeout", async (t) => {
  const { locks, fail } = open(t);
  for (const stream of [locks.observe("db"), locks.watch("db")]) {
    fail("/v1", 1);
    await assert.rejects(stream.next(), { name: "UnreachableError" });
  }
});
