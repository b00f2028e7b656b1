/** The random bytes of tokens and default owners. */

import { randomFillSync } from "node:crypto";
import { openSync, readSync } from "node:fs";

/** It stays open, because opening it for each token noticeably lowers a client's throughput. */
let urandom: number | undefined;

/**
 * Node's generator keeps its state in the process, so two clones of a virtual machine would draw the same token. Linux
 * reseeds its own generator in a clone, so its bytes are mixed in.
 */
export function freshBytes(count: number): Buffer {
  const bytes = randomFillSync(Buffer.alloc(count));
  if (process.platform !== "linux") return bytes;
  try {
    urandom ??= openSync("/dev/urandom", "r");
    const fromKernel = Buffer.allocUnsafe(count);
    readSync(urandom, fromKernel);
    for (let at = 0; at < count; at++) bytes[at] = bytes.readUInt8(at) ^ fromKernel.readUInt8(at);
  } catch {
    // A sandbox may deny the file, or the process may have no descriptor left.
  }
  return bytes;
}
