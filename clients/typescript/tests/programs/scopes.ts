// Tests `await using` as compiled for the target ES2022. This file does not need Node's type definitions.

import { Client, DeadlockError, type Held, LockLostError } from "holdfast-client";
import { FakeClient } from "holdfast-client/testing";

const locks = new Client();

async function ownLock(): Promise<boolean> {
  await using held = await locks.lock("scopes");
  return await locks.lock(held.name, { waitMs: Infinity }).then(
    () => false,
    (error) => error instanceof DeadlockError,
  );
}

async function takeTurns(): Promise<number> {
  for (let round = 0; round < 3; round++) {
    await using held: Held = await locks.lock("scopes", { waitMs: Infinity });
    await locks.get(held.name);
  }
  return 1;
}

async function unnoticedLoss(): Promise<void> {
  await using fake = new FakeClient();
  await using held = await fake.lock("scopes");
  fake.lose(held.name);
}

console.log(await ownLock(), (await Promise.all([takeTurns(), takeTurns(), takeTurns()])).length);
console.log(await unnoticedLoss().catch((error) => error instanceof LockLostError));
console.log((await locks.get("scopes")).holders.length);

export function misuse(): void {
  // @ts-expect-error: durations name their unit.
  void locks.lock("scopes", { ttl: 60 });
  // @ts-expect-error: a job needs its schedule or interval.
  locks.once("scopes", {}, () => {});
}
