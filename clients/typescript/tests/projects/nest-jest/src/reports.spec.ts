import { Test } from "@nestjs/testing";
import { Client, WaitTimeoutError } from "holdfast-client";
import { FakeClient } from "holdfast-client/testing";
import { Reports, ReportsModule } from "./reports";

afterEach(() => jest.useRealTimers());

test("the injected client runs the report once", async () => {
  const app = await Test.createTestingModule({ imports: [ReportsModule] }).compile();
  jest.useFakeTimers();
  expect(await app.get(Reports).nightly()).toBe("made");
  expect(await app.get(Reports).nightly()).toBeUndefined();
  await app.close();
});

test("the stand-in follows fake timers", async () => {
  const locks = new FakeClient();
  const app = await Test.createTestingModule({ imports: [ReportsModule] })
    .overrideProvider(Client)
    .useValue(locks)
    .compile();
  jest.useFakeTimers();
  const held = await locks.lock("db");
  const waiting = locks.lock("db", { waitMs: 3_600_000 }).catch((error: unknown) => error);
  expect(await app.get(Reports).nightly()).toBe("made");
  jest.advanceTimersByTime(86_400_000);
  expect(await app.get(Reports).nightly()).toBe("made");
  expect(await waiting).toBeInstanceOf(WaitTimeoutError);
  expect(held.isHeld).toBe(true);
  await app.close();
});
