// A serverless function. It answers with the name of the error that a second caller gets.

import { Client } from "holdfast-client";

const locks = new Client({ timeoutMs: 30_000 });

export function handler({ order }) {
  return locks.withLock(`orders/${order}`, ({ name }) => locks.lock(name).catch((error) => error.name));
}
