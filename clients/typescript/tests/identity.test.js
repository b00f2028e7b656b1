// Tokens and default owners in processes that are clones of each other, or have the same label.

import assert from "node:assert/strict";
import crypto from "node:crypto";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { test } from "node:test";
import { FakeClient } from "holdfast-client/testing";
import { Requests } from "../dist/calls/requests.js";
import { startScript } from "./support.js";

function replace(t, module, name, replacement) {
  const { mock } = t.mock.method(module, name, replacement);
  syncBuiltinESMExports();
  t.after(() => {
    mock.restore();
    syncBuiltinESMExports();
  });
}

test("tokens differ even if Node's generator repeats itself", { skip: process.platform !== "linux" }, (t) => {
  replace(t, crypto, "randomFillSync", (buffer) => buffer.fill(7));
  assert.notEqual(new Requests().token, new Requests().token);
});

test("the buffer of a stubbed randomBytes is left alone", (t) => {
  const stubbed = Buffer.alloc(16, 7);
  replace(t, crypto, "randomBytes", () => stubbed);
  assert.notEqual(new Requests().token, new Requests().token);
  assert.deepEqual(stubbed, Buffer.alloc(16, 7));
});

test("tokens differ even if /dev/urandom cannot be read", (t) => {
  replace(t, fs, "readSync", () => assert.fail("access denied"));
  assert.notEqual(new Requests().token, new Requests().token);
});

test("processes with the same label number their owners differently", async () => {
  const source = `import { FakeClient } from "holdfast-client/testing";
    process.env.HOLDFAST_OWNER = "pod";
    await new FakeClient().withLock("db", ({ owner }) => console.log(owner));`;
  const [first, second] = await Promise.all([1, 2].map(() => startScript("unused", source).line()));
  assert.match(first, /^pod#\d{1,10}$/);
  assert.notEqual(first, second);
});

test("a long label is shortened by whole characters", async (t) => {
  t.after(() => delete process.env.HOLDFAST_OWNER);
  for (const start of ["", "a", "ab", "abc"]) {
    process.env.HOLDFAST_OWNER = start + "🔒".repeat(63);
    const owner = await new FakeClient().withLock("db", (held) => held.owner);
    assert.match(owner, /^[a-c]*🔒{60,}#\d+$/u);
    assert(Buffer.byteLength(owner) <= 256, owner);
  }
});
