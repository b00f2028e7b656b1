import assert from "node:assert/strict";
import { once } from "node:events";
import { copyFileSync, cpSync, mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { AccessDeniedError, Client, UnreachableError } from "holdfast-client";
import { HttpTransport } from "../dist/http/transport.js";
import {
  BINARY,
  connect,
  loopbackHost,
  outlive,
  ROOT,
  run,
  start,
  startCluster,
  temporaryDirectory,
} from "./support.js";

test("the shared certificate cases", async (t) => {
  const nodes = start("python3", ["-B", join(ROOT, "clients/conformance/certificates/serve.py")]);
  t.after(() => nodes.stdin.end() && nodes.status);
  for (const { name, certs, endpoint, refusal } of JSON.parse(await nodes.line())) {
    await t.test(name, async (t) => {
      const list = async () => (await connect(t, { endpoints: endpoint, certs }).list()).locks;
      if (refusal === null) assert.deepEqual(await list(), []);
      else
        await assert.rejects(
          list,
          (it) => !(it instanceof UnreachableError) && new RegExp(refusal, "i").test(it.message),
        );
    });
  }
});

test("a secured node", async (t) => {
  const cwd = temporaryDirectory();
  const at = (...names) => join(cwd, ...names);
  const holdfast = async (line) => (await run(BINARY, line.split(" "), { cwd })).stdout;
  const host = loopbackHost();
  for (const line of ["ca", `node n1 --host ${host}`, "operator olga", "client billing"])
    await holdfast(`certs ${line}`);
  const { endpoints, cli, stop } = await startCluster({ size: 1, host, nodeCerts: at("n1"), certs: at("olga") });
  t.after(stop);
  const operator = connect(t, { endpoints, certs: at("olga") });
  mkdirSync(at("trust"));
  copyFileSync(at("ca.crt"), at("trust/ca.crt"));
  const newKey = async () => (await holdfast("access key billing")).trim().split("\n");
  const allow = (hash) => {
    writeFileSync(
      at("access.toml"),
      `[billing]\ncertificates = ["billing"]\nkeys = ["${hash}"]\nhold = ["invoices/*"]\n`,
    );
    return cli("access apply", at("access.toml"));
  };
  const [key, hash] = await newKey();
  await allow(hash);

  await t.test("takes a certificate from the environment, and is denied what it has no permission for", async (t) => {
    Object.assign(process.env, { HOLDFAST_CERTS: at("billing"), HOLDFAST_ENDPOINTS: new URL(endpoints[0]).host });
    const locks = connect(t, {});
    delete process.env.HOLDFAST_CERTS;
    delete process.env.HOLDFAST_ENDPOINTS;
    await locks.withLock("invoices/1", () => {});
    await assert.rejects(locks.lock("payroll"), { name: "AccessDeniedError", code: "forbidden" });
    await assert.rejects(locks.watch("payroll").next(), AccessDeniedError);
  });

  await t.test("names the cause of a failed connection", async (t) => {
    await assert.rejects(connect(t, { endpoints }).list(), { code: "tls_failed", message: /HOLDFAST_CERTS/ });
    await assert.rejects(connect(t, { endpoints }).lock("invoices/1"), AccessDeniedError);
    await assert.rejects(connect(t, { endpoints: endpoints[0].replace("https", "http") }).list(), /tls_required/);
    await assert.rejects(connect(t, { endpoints, certs: at("trust") }).list(), { code: "unauthenticated" });
  });

  await t.test("a replaced key file is used at once, and a broken one is not", async (t) => {
    writeFileSync(at("key"), `\ufeff${key}\r\n`);
    const locks = connect(t, { endpoints, certs: at("trust"), apiKeyFile: at("key") });
    const held = await locks.lock("invoices/2");
    writeFileSync(at("key"), "");
    await locks.get(held.name);
    assert.match(locks.warnings[0], /previous credentials/);
    const [nextKey, nextHash] = await newKey();
    writeFileSync(at("key"), nextKey);
    await allow(nextHash);
    await held.release();
    await assert.rejects(connect(t, { endpoints, certs: at("trust"), apiKey: key }).get(held.name), AccessDeniedError);
  });

  await t.test("a holder keeps its lock when its identity token rotates", async (t) => {
    const issuer = start("python3", [join(ROOT, "clients/conformance/issuer.py"), "first", "second"]);
    t.after(() => issuer.stdin.end() && issuer.status);
    const [url, first, second] = (await issuer.line()).split(" ");
    const rotate = (subject, token) => {
      writeFileSync(at("token"), token);
      const entry = `issuer = "${url}", audience = "holdfast", claims.sub = "${subject}"`;
      writeFileSync(at("access.toml"), `[billing]\ncertificates = ["billing"]\ntokens = [{ ${entry} }]\nhold = ["*"]`);
      return cli("access apply", at("access.toml"));
    };
    await rotate("first", first);
    const locks = connect(t, { endpoints, certs: at("trust"), apiKeyFile: at("token") });
    const held = await locks.lock("rotated", { ttlMs: 4000 });
    await rotate("second", second);
    await outlive(operator, held, 4000);
    await held.release();
    await assert.rejects(connect(t, { endpoints, certs: at("trust"), apiKey: first }).list(), AccessDeniedError);
  });

  await t.test("a name of another cluster has its own error", async () => {
    await cli("prefixes remove", "us/");
    await assert.rejects(operator.lock("us/db"), { name: "WrongClusterError", code: "wrong_cluster" });
  });

  await t.test("a holder whose certificate was renewed keeps its lock", async (t) => {
    await holdfast("certs operator oscar --out next");
    await holdfast("certs operator oscar --valid-for 6s");
    cpSync(at("oscar"), at("expired"), { recursive: true });
    const locks = connect(t, { endpoints, certs: at("oscar") });
    const held = await locks.lock("renewed", { ttlMs: 4000 });
    cpSync(at("next"), at("oscar"), { recursive: true });
    await outlive(operator, held, 10_000);
    await held.release();
    const refusal = { name: "AccessDeniedError", message: /tls\.crt.*oscar.*expired on/ };
    await assert.rejects(connect(t, { endpoints, certs: at("expired") }).list(), refusal);
  });

  await t.test("a running client refuses a node once its list revokes it", async (t) => {
    const locks = connect(t, { endpoints, certs: at("billing") });
    await locks.get("invoices/1");
    cpSync(at("n1"), at("copy"), { recursive: true });
    await holdfast("certs revoke copy");
    copyFileSync(at("revoked.crl"), at("billing/revoked.crl"));
    await assert.rejects(locks.get("invoices/1"), { code: "tls_failed", message: /"n1".*is revoked/ });
  });
});

test("a key or token makes an endpoint without a scheme use HTTPS, unless it is on loopback", () => {
  const apiKeyFile = join(temporaryDirectory(), "token");
  writeFileSync(apiKeyFile, "eyJa.b.c");
  const remote = ["n1:7101", "n1:80", "192.0.2.1:7101", "[2001:db8::1]:7101", "127.0.0.1.test:1", "localhost.test:1"];
  const local = ["localhost:7101", "127.8.9.1:7101", "[::1]:7101", "[::ffff:7f00:1]:7101"];
  const urls = (endpoints, options) => new HttpTransport({ endpoints, ...options }, assert.fail).endpoints;
  const under = (scheme, addresses) => addresses.map((it) => `${scheme}://${it}`);
  for (const credential of [{ apiKey: "hfk_a" }, { apiKeyFile }]) {
    assert.deepEqual(urls(remote, credential), under("https", remote));
    assert.deepEqual(urls(local, credential), under("http", local));
    assert.deepEqual(urls("LOCALHOST:1 http://n1:7101", credential), ["http://localhost:1", "http://n1:7101"]);
  }
  assert.deepEqual(urls("n1:7101", {}), ["http://n1:7101"]);
});

test("the error for an endpoint without TLS mentions http://", async (t) => {
  const server = createServer().listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const locks = connect(t, { endpoints: `https://127.0.0.1:${server.address().port}`, apiKey: "hfk_a" });
  await assert.rejects(locks.list(), { code: "tls_failed", message: /does not use TLS.* http:\/\// });
});

test("a key file that is not UTF-8 is rejected with the remedy", () => {
  const apiKeyFile = join(temporaryDirectory(), "key");
  for (const bytes of [Buffer.from("\ufeffhfk_secret", "utf16le"), Buffer.from("hfk_secret\xe9", "latin1")]) {
    writeFileSync(apiKeyFile, bytes);
    assert.throws(() => new Client({ apiKeyFile }), { message: `${apiKeyFile} is not UTF-8 text; save it as UTF-8` });
  }
});

test("a key never shows in a message", () => {
  for (const options of [{ apiKey: "secret" }, { apiKeyFile: "hfk_secret" }, { endpoints: "http://me:secret@n1" }]) {
    assert.throws(
      () => new Client(options),
      (error) => !error.stack.includes("secret"),
    );
  }
});
