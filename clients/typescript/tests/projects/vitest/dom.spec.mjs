// @vitest-environment happy-dom

import { Client } from "holdfast-client";
import { FakeClient } from "holdfast-client/testing";
import { expect, test } from "vitest";
import domTests from "../dom.cjs";

domTests({ test, expect }, [Client, FakeClient]);

test("the end of the process releases a forgotten lock", async () => {
  const held = await new FakeClient().lock("db");
  process.emit("beforeExit", 0);
  expect(held.isHeld).toBe(false);
});
