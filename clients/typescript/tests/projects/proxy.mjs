// Takes a lock through a proxy, and prints where the proxy has connected to.

import { once } from "node:events";
import { createServer } from "node:http";
import { connect } from "node:net";
import { pipeline } from "node:stream";
import { Client } from "holdfast-client";
import { HttpsProxyAgent } from "https-proxy-agent";

const targets = new Set();
const proxy = createServer().on("connect", ({ url }, socket) => {
  targets.add(url);
  const [host, port] = url.split(":");
  socket.write("HTTP/1.1 200 OK\r\n\r\n");
  pipeline(socket, connect(port, host), socket, () => {});
});
await once(proxy.listen(0, "127.0.0.1"), "listening");

const agent = new HttpsProxyAgent(`http://127.0.0.1:${proxy.address().port}`, { keepAlive: true });
await new Client({ agent, timeoutMs: 30_000 }).withLock("proxied", () => {});
console.log(...targets);
agent.destroy();
proxy.close();
