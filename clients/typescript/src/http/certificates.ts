/** Loads a certificate directory, as created by `holdfast certs`, and explains handshake failures. */

import { createPrivateKey, type KeyObject, randomBytes, X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import type { AgentOptions } from "node:https";
import { resolve } from "node:path";
import { checkServerIdentity, createSecureContext, type DetailedPeerCertificate } from "node:tls";
import { HoldfastError } from "../model/errors.js";
import { readBytes } from "./credentials.js";
import { readPem } from "./pem.js";
import { Revocations } from "./revocations.js";

type Files = Record<"ca" | "certificate" | "key" | "revoked", string>;

const UNTRUSTED = /^(UNABLE_TO_(GET_ISSUER|VERIFY)|(DEPTH_ZERO_)?SELF_SIGNED|CERT_(UNTRUSTED|SIGNATURE|REJECTED))/;
const REVOKED = "HOLDFAST_REVOKED";

export class Certificates {
  readonly options: AgentOptions = {};
  readonly #files: Files | undefined;
  readonly #own: X509Certificate[] = [];

  static files(directory: string | undefined): Files | undefined {
    if (!directory) return undefined;
    const at = (name: string) => resolve(directory, name);
    return { ca: at("ca.crt"), certificate: at("tls.crt"), key: at("tls.key"), revoked: at("revoked.crl") };
  }

  /** Without files, it trusts Node's own authorities. */
  constructor(files: Files | undefined) {
    this.#files = files;
    if (!files) return;
    const trust = { ca: readCertificates(files.ca).map(String), allowPartialTrustChain: true };
    let identity = {};
    if (existsSync(files.certificate) || existsSync(files.key)) {
      this.#own = readCertificates(files.certificate);
      const key = readKey(files.key);
      checkKey(key, this.#own, files);
      identity = { cert: this.#own.join(""), key: key.export({ type: "pkcs8", format: "pem" }) };
    }
    const revocations = new Revocations(existsSync(files.revoked) ? files.revoked : undefined);
    this.options = {
      secureContext: createSecureContext({ ...trust, ...identity }),
      // A user's agent pools connections and sessions by this name, so those of other certificates are not reused.
      sessionIdContext: randomBytes(8).toString("hex"),
      // A resumed session would skip the checks of the node's certificate.
      maxCachedSessions: 0,
      checkServerIdentity(host, node) {
        const revoked = chainOf(node as DetailedPeerCertificate).find((it) => revocations.has(it.raw));
        if (!revoked) return checkServerIdentity(host, node);
        const message = `the certificate "${revoked.subject?.CN}" of the node's chain is revoked in ${files.revoked}`;
        return Object.assign(new Error(message), { code: REVOKED });
      },
    };
  }

  /** Explains a certificate or TLS handshake error in one sentence. */
  explain({ code = "", message }: NodeJS.ErrnoException): string | undefined {
    const trusted = this.#files?.ca ?? "the system's CAs; set certs or HOLDFAST_CERTS to a directory with ca.crt";
    if (code === REVOKED) return message;
    if (UNTRUSTED.test(code)) return `the node's certificate is not signed by a CA that is trusted in ${trusted}`;
    if (code === "CERT_HAS_EXPIRED") return "the node's certificate, or a CA in its chain, has expired; renew it";
    if (code === "CERT_NOT_YET_VALID") return "the node's certificate is not valid yet; check this machine's clock";
    if (code === "ERR_TLS_CERT_ALTNAME_INVALID") return `the node's certificate is for another host (${message})`;
    if (code === "INVALID_PURPOSE") return "the node's certificate is not a server certificate";
    if (/wrong version number|packet length too long/.test(message))
      return "the endpoint does not use TLS; to connect without encryption, write it with http://";
    const alert = /alert ([a-z ]*(?:certificate|ca|decrypt|access)[a-z ]*)/.exec(message)?.[1];
    return alert && this.#explainAlert(alert);
  }

  #explainAlert(alert: string): string {
    if (this.#own.length === 0)
      return "the node requires a client certificate; set certs to a directory with tls.crt and tls.key";
    const refused = `the node rejected ${this.#files?.certificate}`;
    const expired = this.#own.find((it) => Date.parse(it.validTo) < Date.now());
    if (expired)
      return `${refused}: "${expired.subject.replaceAll("\n", ", ")}" expired on ${expired.validTo}; renew it`;
    if (alert.includes("expired")) return `${refused}: by the node's clock it has expired, or is not valid yet`;
    if (alert.includes("revoked")) return `${refused}: it is revoked; get a new one`;
    if (/unknown ca|decrypt/.test(alert)) return `${refused}: the node does not trust the CA that signed it`;
    return `${refused} (${alert})`;
  }
}

function readCertificates(file: string): X509Certificate[] {
  return readPem(file, readBytes(file), "CERTIFICATE").map(({ der }) => {
    try {
      return new X509Certificate(Uint8Array.from(der));
    } catch (cause) {
      throw new HoldfastError(`${file} has a damaged certificate; copy the file again`, { cause });
    }
  });
}

function readKey(file: string): KeyObject {
  const bytes = readBytes(file);
  if (bytes.includes("ENCRYPTED")) throw new HoldfastError(`${file} is encrypted; decrypt it with \`openssl pkey\``);
  const [block] = readPem(file, bytes, "PRIVATE KEY");
  const type = block?.label === "RSA PRIVATE KEY" ? "pkcs1" : block?.label === "EC PRIVATE KEY" ? "sec1" : "pkcs8";
  try {
    return createPrivateKey({ key: block?.der ?? "", format: "der", type });
  } catch (cause) {
    throw new HoldfastError(`${file} has a damaged key; copy the file again`, { cause });
  }
}

function checkKey(key: KeyObject, chain: X509Certificate[], files: Files): void {
  const place = chain.findIndex((it) => it.checkPrivateKey(key));
  if (place < 0) throw new HoldfastError(`${files.key} does not match ${files.certificate}; copy both again`);
  if (place > 0) {
    throw new HoldfastError(`${files.certificate} is in the wrong order: put the key's certificate before the CAs`);
  }
}

function chainOf(node: DetailedPeerCertificate): DetailedPeerCertificate[] {
  const chain: DetailedPeerCertificate[] = [];
  for (let it = node; it?.raw && !chain.includes(it); it = it.issuerCertificate) chain.push(it);
  return chain;
}
