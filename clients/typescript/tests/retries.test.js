// The failures that a call reports, with a scripted transport and clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Cluster } from "../dist/calls/cluster.js";
import { Failure } from "../dist/http/wire.js";

for (const [silentMs, cause] of [
  [500, /n1: refused/],
  [1000, /n1: no response in time/],
]) {
  test(`after a refusal, a last try of ${silentMs} ms reports ${cause.source}`, async () => {
    let now = 0;
    let tries = 0;
    const send = async () => {
      if (tries++ === 0) {
        now = 10_000 - silentMs - 100;
        throw new Failure("refused");
      }
      await null;
      now = 10_000;
      return new Promise(() => {});
    };
    // Each reading advances the clock, so that the pause between the tries ends.
    const settings = { clock: () => (now += 5), timeoutMs: 10_000 };
    const cluster = new Cluster({ endpoints: ["n1"], socketsMax: 64, send }, settings);
    await assert.rejects(cluster.call({ path: "/readyz", read: (it) => it }), { message: cause });
  });
}
