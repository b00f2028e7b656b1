// The manual's recipes for a nightly job, each with its real scheduler on two machines. Only `check --release` runs this.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import { eventually, HOUR, PROJECTS, ROOT, start, startCluster } from "./support.js";

const esbuild = createRequire(join(PROJECTS, "package.json"))("esbuild");
const page = readFileSync(join(ROOT, "docs/clients/typescript.md"), "utf8");

function fromPage(pattern) {
  const match = pattern.exec(page);
  assert(match, `the manual has nothing like ${pattern}`);
  return match[0];
}

const SCHEDULERS = {
  NestJS: `import "reflect-metadata";
    import { Injectable, Module } from "@nestjs/common";
    import { NestFactory } from "@nestjs/core";
    import { Cron, ScheduleModule } from "@nestjs/schedule";
    @Injectable() class Reports { ${fromPage(/^@Cron\(.*?^}$/ms)} }
    @Module({ imports: [ScheduleModule.forRoot()], providers: [Reports] }) class App {}
    await NestFactory.createApplicationContext(App, { logger: ["error"] });`,
  croner: `import { Cron } from "croner"; ${fromPage(/^new Cron\(.*/m)}`,
  "node-cron": `import cron from "node-cron"; ${fromPage(/^cron\.schedule\(\w+, report,.*/m)}`,
};

// The job fails at each machine's first trigger, so a takeover at the same trigger cannot complete the run.
const LOCKS = `import { Client } from "holdfast-client";
  const locks = {
    once(name, options, job) {
      const wrapper = new Client({ timeoutMs: 30000 }).once(name, options, (held, trigger) => {
        if (trigger === 1) throw new Error("the database is down");
        return job(held);
      });
      let triggers = 0;
      return async () => console.log("outcome:", (await wrapper(++triggers)) ?? "skipped");
    },
  };`;

/** The trigger fires every second, but only in the current hours of the recipe's time zone. */
function program(scheduler) {
  const format = new Intl.DateTimeFormat("en", { timeZone: "Europe/Berlin", hour: "numeric", hourCycle: "h23" });
  const hours = new Set([0, HOUR / 6].map((ms) => Number(format.format(Date.now() + ms))));
  const source = [
    LOCKS,
    // The period from one leap day to the next does not end during the test.
    fromPage(/^const DUE = .*?^}\);$/ms).replace("0 4 * * *", "0 4 29 2 *"),
    fromPage(/^const TRIGGER = .*/m).replace("0 4-7", `* * ${[...hours]}`),
    scheduler,
  ].join("\n");
  const tsconfigRaw = { compilerOptions: { experimentalDecorators: true } };
  return esbuild.transformSync(source, { loader: "ts", tsconfigRaw }).code;
}

function startMachine(t, source, endpoints) {
  const env = { ...process.env, HOLDFAST_ENDPOINTS: String(endpoints), TZ: "UTC" };
  const options = { cwd: PROJECTS, env, stdio: "pipe" };
  const child = start(process.execPath, ["--input-type=module", "--eval", source], options);
  t.after(() => child.kill("SIGKILL"));
  const machine = { output: "", count: (outcome) => machine.output.split(`outcome: ${outcome}\n`).length - 1 };
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (machine.output += data));
  return machine;
}

for (const [name, scheduler] of Object.entries(SCHEDULERS)) {
  test(`a later trigger of ${name} retries a failed run, but not a completed one`, async (t) => {
    const { endpoints, stop } = await startCluster({ size: 1 });
    t.after(stop);
    const machines = [0, 1].map(() => startMachine(t, program(scheduler), endpoints));
    const output = () => machines.map((it) => it.output).join("\n");
    const completed = () => machines[0].count("done") + machines[1].count("done");
    const until = (condition) => eventually(condition).catch((error) => assert.fail(`${error.message}\n${output()}`));

    await until(completed);
    const skipped = machines.map((it) => it.count("skipped"));
    await until(() => completed() > 1 || machines.every((it, index) => it.count("skipped") >= skipped[index] + 3));
    assert.equal(completed(), 1, output());
    assert.match(output(), /the database is down/, "the scheduler logs the failure");
  });
}
