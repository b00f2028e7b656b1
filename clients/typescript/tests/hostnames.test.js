// Host names, with the system's resolver and a name server in the tests' own namespaces.

import assert from "node:assert/strict";
import dns from "node:dns";
import { Agent } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { Client } from "holdfast-client";
import { BINARY, ROOT, start } from "./support.js";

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
