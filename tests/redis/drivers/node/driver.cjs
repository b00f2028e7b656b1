// Drives Node's lock libraries. tests/redis/libraries/drivers.py has the protocol.
// Each variant loads only its own packages, because a test starts many of these processes.
const { randomUUID } = require("node:crypto");
const { createInterface } = require("node:readline");

const MASTER = "mymaster";
const IF_OWNED = `if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call(ARGV[2], KEYS[1], unpack(ARGV, 3))`;

const [variant, route, addresses, name, ttlS, timeoutS] = process.argv.slice(2);
const ttlMs = ttlS * 1000;
const timeoutMs = timeoutS * 1000;
const servers = addresses.split(",").map((address) => {
  const [host, port] = address.split(":");
  return { host, port: Number(port) };
});
const report = (error) => console.error(`${variant}: ${error}`);

function connectIoredis() {
  const { Redis } = require("ioredis");
  const sentinels = { name: MASTER, sentinels: servers, sentinelCommandTimeout: timeoutMs, failoverDetector: true };
  const target = route === "sentinels" ? sentinels : servers[0];
  return new Redis({ ...target, socketTimeout: timeoutMs }).on("error", report);
}

async function nodeRedis() {
  const { createClient, createSentinel } = require("redis");
  const options = { pingInterval: timeoutMs / 2, socket: { socketTimeout: timeoutMs } };
  const client =
    route === "sentinels"
      ? createSentinel({ name: MASTER, sentinelRootNodes: servers, sentinelClientOptions: options })
      : createClient({ url: `redis://${addresses}`, name: "node-redis" });
  await client.on("error", report).connect();
  let token;
  const ifOwned = async (...command) =>
    (await client.eval(IF_OWNED, { keys: [name], arguments: [token, ...command] })) === 1;
  return {
    async take() {
      token = randomUUID();
      return (await client.set(name, token, { condition: "NX", expiration: { type: "PX", value: ttlMs } })) === "OK";
    },
    extend: () => ifOwned("EXPIRE", ttlS),
    release: () => ifOwned("DEL"),
  };
}

function nodeRedlock() {
  const { default: Redlock, ResourceLockedError } = require("redlock");
  const redlock = new Redlock([connectIoredis()], { retryCount: 0 });
  const resources = name.split(",");
  let held;
  async function hold(attempt) {
    try {
      held = await attempt;
      return true;
    } catch (error) {
      const votes = await error.attempts?.at(-1);
      const [cause] = votes?.votesAgainst.values() ?? [error];
      if (cause instanceof ResourceLockedError) return false;
      throw cause;
    }
  }
  return {
    take: () => hold(redlock.acquire(resources, ttlMs)),
    wait: () => hold(redlock.acquire(resources, ttlMs, { retryCount: -1 })),
    extend: () => hold(held.extend(ttlMs)),
    release: () => held.release().then(() => true),
  };
}

function redisSemaphore(kind, ...permits) {
  const Kind = require("redis-semaphore")[kind];
  const client = kind.startsWith("Redlock") ? [connectIoredis()] : connectIoredis();
  const options = { lockTimeout: ttlMs, refreshInterval: ttlMs / 3, acquireTimeout: 90_000, onLockLost: report };
  let held;
  function acquire(acquireAttemptsLimit) {
    held = new Kind(client, name, ...permits, { ...options, acquireAttemptsLimit });
    return held.tryAcquire();
  }
  return {
    take: () => acquire(1),
    wait: () => acquire(Number.POSITIVE_INFINITY),
    release: () => held.release().then(() => true),
  };
}

const VARIANTS = {
  "node-redis": nodeRedis,
  "node-redlock": nodeRedlock,
  "redis-semaphore/mutex": () => redisSemaphore("Mutex"),
  "redis-semaphore/semaphore": () => redisSemaphore("Semaphore", 1),
  // Two holders would need four of the three permits, so this semaphore is exclusive.
  "redis-semaphore/multi-semaphore": () => redisSemaphore("MultiSemaphore", 3, 2),
  "redis-semaphore/redlock-mutex": () => redisSemaphore("RedlockMutex"),
  "redis-semaphore/redlock-semaphore": () => redisSemaphore("RedlockSemaphore", 1),
  "redis-semaphore/redlock-multi-semaphore": () => redisSemaphore("RedlockMultiSemaphore", 3, 2),
  "redis-semaphore/two-permits": () => redisSemaphore("Semaphore", 2),
};

async function main() {
  const steps = await VARIANTS[variant]();
  for await (const step of createInterface({ input: process.stdin })) {
    console.log(JSON.stringify(await steps[step]().catch(String)));
  }
  process.exit();
}

main();
