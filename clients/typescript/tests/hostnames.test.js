// Host names, with the system's resolver and a name server in the tests' own namespaces.

import assert from "node:assert/strict";
import dns from "node:dns";
import { Agent } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Client } from "holdfast-client";
import { Resolver } from "../dist/http/resolver.js";
import { BINARY, eventually, ROOT, start } from "./support.js";

const SKIPPED = 77;

test("host names work while DNS is slow or down", async (t) => {
  const args = ["--binary", BINARY, "--", process.execPath, "tests/driver.js"];
  const status = await start(join(ROOT, "clients/conformance/hostnames/check.py"), args, { stdio: "inherit" }).status;
  if (status === SKIPPED) t.skip("this system has no user namespaces");
  else assert.equal(status, 0);
});

test("a user's agent resolves the names itself", async (t) => {
  const system = t.mock.method(dns, "lookup", (_host, _options, done) => done(new Error("the system's resolver")));
  const agent = new Agent({ lookup: (_host, _options, done) => done(new Error("the agent's resolver")) });
  const locks = new Client({ endpoints: "n1.test,n2.test", agent, timeoutMs: 500 });
  await assert.rejects(locks.get("db"), /the agent's resolver/);
  assert.equal(system.mock.callCount(), 0);
  await locks.close();
});

/** Each lookup hangs until the test ends it. The name server responds only to probes of the `working` names. */
function hangingResolver(t, names, working) {
  const lookups = [];
  t.mock.method(dns, "lookup", (name, _options, done) => {
    lookups.push({ name, succeed: () => done(null, [{ address: "127.0.0.1", family: 4 }]) });
  });
  t.mock.method(dns.promises.Resolver.prototype, "resolve4", (name) =>
    working.includes(name) ? Promise.resolve([]) : new Promise(() => {}),
  );
  const resolver = new Resolver(names, () => {});
  t.after(() => {
    resolver.close();
    for (const lookup of lookups) lookup.succeed();
  });
  return { resolver, lookups, started: () => lookups.map((it) => it.name) };
}

test("names that hang are looked up one at a time, and do not delay a name that works", async (t) => {
  const { resolver, lookups, started } = hangingResolver(t, ["n1", "n2", "n3"], ["n3"]);
  resolver.refresh();
  await eventually(() => started().includes("n3"));
  assert.deepEqual(started(), ["n1", "n3"]);
  for (const lookup of [...lookups]) lookup.succeed();
  await eventually(() => started().includes("n2"));
});

test("one of several names gets the last slot only if its name server responds", async (t) => {
  const working = [];
  const { resolver, lookups, started } = hangingResolver(t, ["n1", "n2"], working);
  const began = performance.now();
  const other = resolver.fresh("n2", began);
  lookups[0].succeed();
  await other;
  for (let tries = 0; tries < 2; tries++) await assert.rejects(resolver.fresh("n1", began), /has not finished/);
  assert.deepEqual(started(), ["n2", "n1"]);

  working.push("n1");
  const retry = resolver.fresh("n1", began);
  await setImmediate();
  lookups[2].succeed();
  await retry;
});

test("a single name that hangs leaves the last slot to the application", async (t) => {
  const { resolver, started } = hangingResolver(t, ["n1"], []);
  await setImmediate(); // The lookups of the previous test give up their slots.
  const began = performance.now();
  for (let tries = 0; tries < 2; tries++) await assert.rejects(resolver.fresh("n1", began), /has not finished/);
  assert.deepEqual(started(), ["n1"]);
});
