/** The lists in `revoked.crl`. OpenSSL's own check demands a current list of each CA, and reads only one of several. */

import { HoldfastError } from "../model/errors.js";
import { readBytes } from "./credentials.js";
import { readPem } from "./pem.js";

const INTEGER = 0x02;
const SEQUENCE = 0x30;
/** A serial number of this many bytes is unique, and is matched against the list of any CA. */
const UNIQUE_BYTES = 16;

interface Element {
  readonly tag: number;
  readonly content: Buffer;
}

export class Revocations {
  readonly #revoked = new Set<string>();

  constructor(file: string | undefined) {
    if (!file) return;
    const bytes = readBytes(file);
    const isDer = bytes[0] === SEQUENCE && !bytes.includes("-----BEGIN");
    const lists = isDer ? [bytes] : readPem(file, bytes, "X509 CRL").map((it) => it.der);
    try {
      for (const list of lists.flatMap(elements)) this.#add(list);
    } catch (cause) {
      throw new HoldfastError(`${file} has a damaged revocation list; copy the file again`, { cause });
    }
  }

  has(certificate: Buffer): boolean {
    if (this.#revoked.size === 0) return false;
    const fields = signedFields(elements(certificate)[0]);
    const serial = fields.find((it) => it.tag === INTEGER);
    const [, issuer] = fields.filter((it) => it.tag === SEQUENCE);
    return this.#revoked.has(identify(issuer, serial));
  }

  #add(list: Element): void {
    const [, issuer, entries] = signedFields(list).filter((it) => it.tag === SEQUENCE);
    if (!issuer) throw new RangeError("the issuer is missing");
    for (const entry of entries ? children(entries) : []) this.#revoked.add(identify(issuer, children(entry)[0]));
  }
}

function identify(issuer: Element | undefined, serial: Element | undefined): string {
  if (!issuer || serial?.tag !== INTEGER) throw new RangeError("an issuer or a serial number is missing");
  const number = serial.content.toString("hex");
  return serial.content.length >= UNIQUE_BYTES ? number : `${issuer.content.toString("hex")} ${number}`;
}

/** The fields that the signature of a certificate or a list covers. */
function signedFields(signed: Element | undefined): Element[] {
  return children(children(signed)[0]);
}

function children(parent: Element | undefined): Element[] {
  if (parent?.tag !== SEQUENCE) throw new RangeError("a sequence is missing");
  return elements(parent.content);
}

/** Splits DER into its outermost elements. */
function elements(der: Buffer): Element[] {
  const found = [];
  for (let at = 0; at < der.length;) {
    const first = der.readUInt8(at + 1);
    const lengthBytes = first < 0x80 ? 0 : first - 0x80;
    const start = at + 2 + lengthBytes;
    const end = start + (first < 0x80 ? first : der.readUIntBE(at + 2, lengthBytes));
    if (end > der.length) throw new RangeError("an element is truncated");
    found.push({ tag: der.readUInt8(at), content: der.subarray(start, end) });
    at = end;
  }
  return found;
}
