// Subscribes to a channel with the default settings of a package, and prints each message.
const [variant, url, channel] = process.argv.slice(2);

if (variant.startsWith("ioredis")) {
  // It has no error listener, because it needs none to survive a restart of Redis.
  const { Redis } = require(variant);
  new Redis(url).on("message", (_, message) => console.log(message)).subscribe(channel);
} else {
  const client = require(variant).createClient({ url });
  client.on("error", (error) => console.error(`${variant}: ${error}`));
  client.connect().then(() => client.subscribe(channel, (message) => console.log(message)));
}
