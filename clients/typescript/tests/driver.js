// The driver of the conformance kit. Its README describes the commands and events.

import dns from "node:dns";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import * as holdfast from "holdfast-client";

// The host name cases count each query for an address as a lookup, so the client's probes must ask for something else.
dns.promises.Resolver.prototype.resolve4 = dns.promises.Resolver.prototype.resolveTxt;

let offset = 0;
const locks = new holdfast.Client({ clock: () => performance.now() + offset, logger: { warn() {} } });
const cancel = new AbortController();
let held;
let session;
let finish;

const emit = (event, fields) => console.log(JSON.stringify({ event, ...fields }));

function store(granted) {
  held = granted;
  held.signal.addEventListener("abort", () => emit("lost"));
  emit("acquired", { fence: held.fence, slots: held.slots });
}

const commands = {
  advance({ ms }) {
    offset += ms;
    emit("advanced");
  },
  async acquire({ name, names, shared, permits, limit, strict, schedule, ...given }) {
    const times = { ttlMs: given.ttl_ms, waitMs: given.wait_ms, maxHoldMs: given.max_hold_ms, everyMs: given.once_ms };
    const options = { ...times, shared, permits, limit, strict, schedule, session, signal: cancel.signal };
    store(await locks.lock(names ?? name, options));
  },
  campaign: async ({ name, ttl_ms, value }) => store(await locks.campaign(name, { ttlMs: ttl_ms, value })),
  crowd({ count, locks: names, ttl_ms, wait_ms }) {
    for (let number = 0; number < count; number++) {
      locks.lock(`crowd/${number % names}`, { ttlMs: ttl_ms, waitMs: wait_ms }).catch(() => emit("crowd_failed"));
    }
    emit("crowded");
  },
  async burst({ name, count, ttl_ms, hold_ms }) {
    const hold = (_, number) => locks.withLock(`${name}/${number}`, { ttlMs: ttl_ms }, () => setTimeout(hold_ms));
    await Promise.allSettled(Array.from({ length: count }, hold));
    emit("burst");
  },
  work: ({ name, ttl_ms, wait_ms, once_ms, schedule, deaf }) =>
    locks.withLock(name, { ttlMs: ttl_ms, waitMs: wait_ms, everyMs: once_ms, schedule }, async (granted) => {
      if (deaf) emit("acquired", { fence: granted.fence });
      else store(granted);
      const done = await new Promise((resolve) => {
        finish = resolve;
      });
      if (done) await granted.release({ done });
    }),
  finish: ({ done }) => finish(done),
  close: ({ timeout_ms }) => locks.close({ timeoutMs: timeout_ms }).then(() => emit("closed")),
  cancel: () => cancel.abort(),
  async open_session({ ttl_ms }) {
    session = await locks.session({ ttlMs: ttl_ms });
    emit("opened");
  },
  release: ({ done }) => held.release({ done }).then(() => emit("released")),
  hand_over: ({ to }) => held.handOver(to).then(() => emit("released")),
  status() {
    const state = held.isHeld ? "held" : held.signal.aborted ? "lost" : "released";
    emit("status", { state, time_left_ms: held.timeLeftMs, reason: held.signal.reason?.reason });
  },
  async watch({ prefix }) {
    for await (const { kind, seq } of locks.watch(prefix)) emit("watched", { kind, seq });
  },
};

function failure(error) {
  if (error === cancel.signal.reason) return { error: "cancelled" };
  if (error instanceof holdfast.WaitTimeoutError) return { error: "wait_timeout" };
  if (error instanceof holdfast.LockBusyError) return { error: "busy", holder: error.holder?.owner };
  if (error instanceof holdfast.DeadlockError) return { error: "deadlock", cycle: error.cycle };
  if (error instanceof holdfast.AlreadyDoneError) return { error: "already_done" };
  if (error instanceof holdfast.RefusedError) return { error: "refused", code: error.code };
  if (error instanceof holdfast.LockLostError) return { error: "lost" };
  if (error instanceof holdfast.UnreachableError) return { error: "unreachable" };
  throw error;
}

createInterface({ input: process.stdin }).on("line", async (line) => {
  const command = JSON.parse(line);
  try {
    await commands[command.command](command);
  } catch (error) {
    emit("failed", failure(error));
  }
});
