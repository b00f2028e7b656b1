/**
 * Parses PEM files however they were concatenated or saved. OpenSSL silently skips a block after a byte order mark or a
 * missing newline, which could hide a CA or a revocation list.
 */

import { HoldfastError } from "../model/errors.js";

/** Returns the blocks whose label ends with `kind`. There is at least one. */
export function readPem(file: string, bytes: Buffer, kind: string): { label: string; der: Buffer }[] {
  const text = bytes.toString("latin1");
  if (/^(\xff\xfe|\xfe\xff)/.test(text)) throw new HoldfastError(`${file} is saved as UTF-16; save it as UTF-8`);
  const markers = [...text.matchAll(/-----(BEGIN|END) ([A-Z0-9 ]+)-----/g)];
  const blocks = [];
  for (let index = 0; index < markers.length; index += 2) {
    const [begin, end] = [markers[index], markers[index + 1]];
    const label = begin?.[2] ?? "";
    if (begin?.[1] !== "BEGIN" || end?.[1] !== "END" || end[2] !== label) {
      throw new HoldfastError(`${file} has a truncated ${label} block; copy the file again`);
    }
    const der = Buffer.from(text.slice(begin.index + begin[0].length, end.index), "base64");
    if (label.endsWith(kind)) blocks.push({ label, der });
  }
  if (blocks.length === 0) throw new HoldfastError(`${file} has no PEM block of type ${kind}`);
  return blocks;
}
