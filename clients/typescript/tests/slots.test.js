import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, eventually, startCluster } from "./support.js";

test("slots show in grants, listings and events", async (t) => {
  const { endpoints, cli, stop } = await startCluster({ size: 1 });
  t.after(stop);
  await eventually(async () => JSON.parse(await cli("cluster status", "--json")).cluster_version >= 3);
  const locks = connect(t, { endpoints });
  const first = await locks.lock("gpus", { limit: 4 });
  const second = await locks.lock(["report", { name: "gpus", limit: 4 }]);
  assert.deepEqual([first.slots, second.slots, second.grants[1].slots], [[0], [], [1]]);
  await first.release();
  const { seq } = await locks.list("gpus");
  const third = await locks.lock("gpus", { limit: 4, permits: 2 });
  assert.deepEqual((await locks.adopt(third.detach())).slots, [0, 2]);
  assert.deepEqual(
    (await locks.list("gpus")).locks[0].holders.map((it) => it.slots),
    [[1], [0, 2]],
  );
  assert.deepEqual((await locks.watch("gpus", { since: seq }).next()).value.slots, [0, 2]);
});
