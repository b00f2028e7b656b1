// The timeouts of readiness checks, with a scripted transport and clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Probes } from "../dist/calls/probes.js";

test("only consecutive timeouts lengthen a probe", async () => {
  let now = 0;
  let respond;
  const probes = new Probes({ send: () => respond() }, () => now);
  const probe = (response) => {
    now += 2000;
    respond = response;
    return probes.isReady(0);
  };
  /** Counts the requests of a probe at a frozen node. Only a first probe sends two. */
  const frozen = async () => {
    let requests = 0;
    const isReady = await probe(async () => {
      requests++;
      await null;
      now += 6000;
      return new Promise(() => {});
    });
    assert(!isReady);
    return requests;
  };
  assert(!(await probe(async () => ({ status: 503, text: [] }))));
  assert.deepEqual([await frozen(), await frozen()], [2, 1]);
  assert(await probe(async () => ({ status: 200, text: [] })));
  assert.equal(await frozen(), 2);
  now += 10_000;
  assert.equal(await frozen(), 2);
});
