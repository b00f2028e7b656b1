// Three processes run the same schedules on three nodes. The cluster's leader is killed, and then a process at work.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { eventually, PROJECTS, start, startCluster, temporaryDirectory } from "./support.js";

const SCHEDULERS = ["nest", "croner", "node-cron", "coordinator"];

test("real schedulers", async (t) => {
  const { endpoints, roles, stop } = await startCluster();
  const log = join(temporaryDirectory(), "runs");
  writeFileSync(log, "");
  const env = { ...process.env, HOLDFAST_ENDPOINTS: String(endpoints) };
  const machines = [0, 1, 2].map(() => start(process.execPath, ["schedules.mjs", log], { cwd: PROJECTS, env }));
  t.after(() => {
    for (const machine of machines) machine.kill("SIGKILL");
    stop();
  });
  const read = (scheduler) => {
    const lines = readFileSync(log, "utf8").split("\n").slice(0, -1);
    return lines.map((line) => JSON.parse(line)).filter((it) => it.scheduler === scheduler);
  };
  const begun = (scheduler) => read(scheduler).filter((it) => it.event === "begin");
  const moreRuns = () =>
    Promise.all(
      SCHEDULERS.map((scheduler) => {
        const before = begun(scheduler).length;
        return eventually(() => begun(scheduler).length >= before + 3);
      }),
    );

  for (const machine of machines) assert.equal(await machine.line(), "started");
  await moreRuns();
  (await roles()).leader.kill("SIGKILL");
  await moreRuns();
  const killed = await eventually(() => {
    const { event, pid } = read("nest").at(-1);
    return event === "begin" && pid;
  });
  process.kill(killed, "SIGKILL");
  await moreRuns();

  for (const scheduler of ["nest", "croner", "node-cron"]) {
    await t.test(`${scheduler} has one runner at a time, with rising fences`, () => {
      let last = { event: "end", fence: 0 };
      for (const entry of read(scheduler)) {
        if (entry.event === "end") assert.equal(entry.fence, last.fence);
        else
          assert(
            entry.fence > last.fence && (last.event === "end" || last.pid === killed),
            JSON.stringify([last, entry]),
          );
        last = entry;
      }
    });
  }
  await t.test("node-cron's coordinator runs each tick once", () => {
    const ticks = begun("coordinator").map((it) => it.tick);
    assert.deepEqual(ticks, [...new Set(ticks)]);
  });
});
