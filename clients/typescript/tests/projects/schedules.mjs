// One machine with a job in each scheduler. It appends the begin and the end of each run to a file.

import "reflect-metadata";
import { appendFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { Cron as NestCron, ScheduleModule } from "@nestjs/schedule";
import { Cron } from "croner";
import { Client, nodeCronCoordinator } from "holdfast-client";
import cron from "node-cron";

const EVERY_SECOND = "* * * * * *";
const ZONE = "Europe/Berlin";
const locks = new Client();

async function work(fields) {
  const log = (event) => appendFileSync(process.argv[2], `${JSON.stringify({ ...fields, event, pid: process.pid })}\n`);
  log("begin");
  await setTimeout(300);
  log("end");
}

const job = (scheduler) =>
  locks.once(scheduler, { schedule: `${EVERY_SECOND} ${ZONE}`, ttlMs: 8000 }, ({ fence }) =>
    work({ scheduler, fence }),
  );

class Reports {
  report = job("nest");

  tick() {
    return this.report();
  }
}
class App {}
// JavaScript has no syntax for NestJS's decorators.
const tick = Object.getOwnPropertyDescriptor(Reports.prototype, "tick");
NestCron(EVERY_SECOND, { timeZone: ZONE })(Reports.prototype, "tick", tick);
Module({ imports: [ScheduleModule.forRoot()], providers: [Reports] })(App);
await NestFactory.createApplicationContext(App, { logger: ["error"] });

new Cron(EVERY_SECOND, { timezone: ZONE, catch: console.error }, job("croner"));
cron.schedule(EVERY_SECOND, job("node-cron"), { timezone: ZONE });
cron.schedule(EVERY_SECOND, ({ date }) => work({ scheduler: "coordinator", tick: date }), {
  name: "report",
  distributed: true,
  runCoordinator: nodeCronCoordinator(locks),
});
console.log("started");
