// Closes the connections of the manual's fenced write, as a restart of PostgreSQL would.

import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import pg from "pg";

async function eventually(condition) {
  for (const until = performance.now() + 60_000; !(await condition()); await setTimeout(25))
    assert(performance.now() < until, `never true: ${condition}`);
}

/** Runs the write once on a connection that is closed during a query, and once before its idle connection is closed. */
export async function writeWithTerminations(pool, write) {
  const admin = new pg.Client();
  await admin.connect();
  const terminate = async (condition) => {
    await admin.query("SELECT pg_stat_clear_snapshot()");
    const others = `pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()`;
    return (await admin.query(`SELECT pg_terminate_backend(pid) FROM ${others} AND ${condition}`)).rowCount;
  };
  try {
    await admin.query("BEGIN; LOCK TABLE holdfast_fences");
    const terminated = assert.rejects(write(), { code: "57P01" });
    await eventually(() => terminate("wait_event_type = 'Lock'"));
    await terminated;
    await admin.query("ROLLBACK");

    await write();
    assert.equal(await terminate("state = 'idle'"), 1);
    await eventually(() => pool.totalCount === 0);
  } finally {
    await admin.end();
  }
}
