// The packed package with the usual tools and frameworks. The directory `projects` pins their versions.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { BINARY, loopbackHost, PROJECTS, ROOT, run, startCluster, TARBALL, temporaryDirectory } from "./support.js";

test("the packed package", async (t) => {
  const [host, pki] = [loopbackHost(), temporaryDirectory()];
  for (const args of [["ca"], ["node", "n1", "--host", host], ["operator", "olga"]])
    await run(BINARY, ["certs", ...args], { cwd: pki });
  const certs = join(pki, "olga");
  const { endpoints, stop } = await startCluster({ size: 1, host, nodeCerts: join(pki, "n1"), certs });
  t.after(stop);
  const PATH = `${join(PROJECTS, "node_modules/.bin")}:${process.env.PATH}`;
  const env = { ...process.env, PATH, HOLDFAST_ENDPOINTS: String(endpoints), HOLDFAST_CERTS: certs };
  const call = async (program, args, cwd = PROJECTS) => {
    const failed = (error) => assert.fail(`${error.message}\n${error.stdout}`);
    return (await run(program, args, { cwd, env }).catch(failed)).stdout;
  };

  await t.test("passes publint", () => call("publint", ["run", "--strict", TARBALL]));
  await t.test("passes arethetypeswrong", () => call("attw", ["--no-definitely-typed", TARBALL]));
  await t.test("compiles in a CommonJS project of NestJS", () => call("tsc", ["--project", "nest-jest", "--noEmit"]));
  await t.test("works in Jest", () =>
    call("jest", ["--runInBand", `--cacheDirectory=${temporaryDirectory()}`], join(PROJECTS, "nest-jest")),
  );
  await t.test("works in Vitest", () => call("vitest", ["run", "--dir=vitest", "--no-cache", "--testTimeout=120000"]));
  await t.test("keeps its certificates through a proxy's agent", async () => {
    assert.equal(await call("node", ["proxy.mjs"]), `${new URL(endpoints[0]).host}\n`);
  });
  await t.test("commits the manual's fenced write, unless it is stale or disconnected", async (t) => {
    const page = readFileSync(join(ROOT, "docs/clients/typescript.md"), "utf8");
    const [, example] = /^```js\n(import pg .*?)^```/ms.exec(page);
    const source = `import { Client } from "holdfast-client";
      import { writeWithTerminations } from "./terminations.mjs";
      const client = new Client({ timeoutMs: 30000 });
      const locks = { withLock: (...args) => writeWithTerminations(pool, () => client.withLock(...args)) };
      ${example}`;
    const command = [process.execPath, "--input-type=module", "--eval", source];
    await run(join(ROOT, "clients/conformance/fenced_write.py"), command, { cwd: PROJECTS, env }).catch((error) => {
      if (error.code !== 77) throw error;
      t.skip("PostgreSQL is not installed");
    });
  });
  await t.test("is one module for import and require", async () => {
    const source =
      'import("holdfast-client").then((it) => console.log(it.Client === require("holdfast-client").Client))';
    assert.equal(await call("node", ["--eval", source]), "true\n");
  });
  for (const [format, file] of [
    ["cjs", "handler.cjs"],
    ["esm", "handler.mjs"],
  ]) {
    await t.test(`runs in a minified ${format} bundle of a serverless function`, async () => {
      const directory = temporaryDirectory();
      const options = [
        "--bundle",
        "--minify",
        "--platform=node",
        `--format=${format}`,
        `--outfile=${directory}/${file}`,
      ];
      await call("esbuild", ["handler.mjs", ...options]);
      const source = `import("./${file}").then((it) => it.handler({ order: 7 })).then(console.log)`;
      assert.equal(await call("node", ["--eval", source], directory), "LockBusyError\n");
    });
  }
});
