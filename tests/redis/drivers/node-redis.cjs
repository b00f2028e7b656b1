// Drives a home-made lock over node-redis. `Driver` in tests/redis/libraries.py has the protocol.
const { randomUUID } = require("node:crypto");
const { createInterface } = require("node:readline");
const { createClient } = require("redis");

const IF_OWNED = `if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call(ARGV[2], KEYS[1], unpack(ARGV, 3))`;

async function main(address, name, ttl) {
  const client = createClient({ url: `redis://${address}`, name: "node-redis" });
  await client.connect();
  const token = randomUUID();
  const ifOwned = async (...command) =>
    (await client.eval(IF_OWNED, { keys: [name], arguments: [token, ...command] })) === 1;
  const steps = {
    take: async () => (await client.set(name, token, { NX: true, EX: Number(ttl) })) === "OK",
    extend: () => ifOwned("EXPIRE", ttl),
    release: () => ifOwned("DEL"),
  };
  for await (const step of createInterface({ input: process.stdin })) {
    console.log(String(await steps[step]().catch((error) => error)));
  }
  await client.quit();
}

main(...process.argv.slice(3));
