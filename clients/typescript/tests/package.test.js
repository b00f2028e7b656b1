// The packed package in a project outside the checkout, with the examples of the manual.

import assert from "node:assert/strict";
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { PACKAGE, ROOT, run, startCluster, TARBALL, temporaryDirectory } from "./support.js";

test("the packed package", async (t) => {
  const cwd = temporaryDirectory();
  const { endpoints, stop } = await startCluster({ size: 1 });
  t.after(stop);
  const env = { ...process.env, HOLDFAST_ENDPOINTS: String(endpoints), npm_config_cache: temporaryDirectory() };
  const call = async (program, args) => {
    const failed = (error) => assert.fail(`${error.message}\n${error.stdout}`);
    return (await run(program, args, { cwd, env }).catch(failed)).stdout;
  };

  writeFileSync(join(cwd, "package.json"), '{"type":"module"}');
  await call("npm", ["install", "--offline", "--no-audit", TARBALL]);

  // An example that needs a scheduler's package cannot run here.
  const pages = [join(ROOT, "docs/clients/typescript.md"), join(PACKAGE, "README.md")].map((it) =>
    readFileSync(it, "utf8"),
  );
  const blocks = [...pages.join("").matchAll(/^```ts\n(.*?)^```/gms)].map(([, code]) => code);
  const prelude = 'import { Client } from "holdfast-client";\nconst locks = new Client();\n';
  const examples = blocks.map((code, index) => {
    writeFileSync(join(cwd, `example-${index}.ts`), /const locks =/.test(code) ? code : prelude + code);
    return { file: `example-${index}`, printed: [...code.matchAll(/\/\/ prints: (.*)/g)].map(([, line]) => line) };
  });
  assert(examples.length >= 8);
  cpSync(join(PACKAGE, "tests/programs/scopes.ts"), join(cwd, "scopes.ts"));
  const compilerOptions = { strict: true, target: "es2022", module: "nodenext", types: [], skipDefaultLibCheck: true };
  writeFileSync(join(cwd, "tsconfig.json"), JSON.stringify({ compilerOptions }));
  await call("tsc", []);

  await t.test("has no dependencies", () => {
    assert.deepEqual(readdirSync(join(cwd, "node_modules")), [".package-lock.json", "holdfast-client"]);
  });
  await t.test("releases at the end of `await using`, and refuses a wait for its lock", async () => {
    assert.equal(await call(process.execPath, ["scopes.js"]), "true 3\ntrue\n0\n");
  });
  for (const { file, printed } of examples) {
    await t.test(`runs ${file} of the manual`, async () => {
      const lines = (await call(process.execPath, [`${file}.js`])).split("\n");
      for (const line of printed) assert(lines.includes(line), `${line} is not in ${lines}`);
    });
  }
});
