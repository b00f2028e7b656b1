import { Client, WaitTimeoutError } from "holdfast-client";
import { FakeClient } from "holdfast-client/testing";
import { afterEach, beforeEach, expect, test, vi } from "vitest";

const HOUR = 3_600_000;

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

test("fake time ends a wait of the stand-in, and no hold", async () => {
  const locks = new FakeClient();
  const held = await locks.lock("db");
  const waiting = locks.lock("db", { waitMs: HOUR }).catch((error) => error);
  await vi.advanceTimersByTimeAsync(HOUR);
  expect(await waiting).toBeInstanceOf(WaitTimeoutError);
  expect([held.isHeld, vi.getTimerCount()]).toEqual([true, 0]);
  await locks.close();
});

test("a strict job runs only after its whole interval", async () => {
  const locks = new FakeClient();
  const jobs = [false, true].map((strict) => locks.once(`job/${strict}`, { everyMs: HOUR, strict }, () => "ran"));
  const runAfter = (ms) => {
    vi.advanceTimersByTime(ms);
    return Promise.all(jobs.map((job) => job()));
  };
  expect(await runAfter(0)).toEqual(["ran", "ran"]);
  expect(await runAfter(0.9 * HOUR)).toEqual(["ran", undefined]);
  expect(await runAfter(0.1 * HOUR)).toEqual([undefined, "ran"]);
});

test("a real client renews while the timers stand still", async () => {
  const locks = new Client({ timeoutMs: 30_000 });
  await locks.withLock("vitest", { ttlMs: 4000 }, async () => {
    vi.advanceTimersByTime(HOUR);
    expect(await locks.tryLock("vitest", { owner: "another machine", waitMs: 4500 })).toBeNull();
  });
  await locks.close();
});
