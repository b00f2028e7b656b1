/** API keys and identity tokens, and files that are read again when they change, so that they can rotate. */

import { readFileSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { TextDecoder } from "node:util"; // jsdom has no global one.
import { HoldfastError } from "../model/errors.js";
import type { ClientOptions } from "../model/options.js";
import { type Clock, monotonicClock } from "../time/clock.js";

const RETRY_MS = 1000;
const KEY_OR_TOKEN = /^(hfk_[!-~]+|eyJ[\w-]+\.[\w-]+\.[\w-]+)$/;

export type Reloading<T> = () => T;

/**
 * While changed files are unusable, such as in the middle of a copy, the last good value stays. The read is retried even
 * if the files do not change again, because its cause may pass, as a shortage of descriptors does.
 */
export function reloading<T>(
  files: readonly string[],
  load: () => T,
  warn: (message: string) => void,
  now: Clock = monotonicClock,
): Reloading<T> {
  let tried = files.map(version).join();
  let value = load();
  let retryAt = Infinity;
  return () => {
    const current = files.map(version).join();
    const hasChanged = current !== tried;
    if (hasChanged || now() >= retryAt) {
      tried = current;
      try {
        value = load();
        retryAt = Infinity;
      } catch (error) {
        retryAt = now() + RETRY_MS;
        if (hasChanged) warn(`the previous credentials stay in use: ${(error as Error).message}`);
      }
    }
    return value;
  };
}

function version(file: string): string {
  try {
    const status = statSync(file, { throwIfNoEntry: false });
    return status ? `${status.ino} ${status.size} ${status.mtimeMs} ${status.ctimeMs}` : "";
  } catch {
    return "";
  }
}

/** The decoder drops a byte order mark. */
function readText(file: string): string {
  const bytes = readBytes(file);
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    throw new HoldfastError(`${file} is not UTF-8 text; save it as UTF-8`);
  }
}

export function readBytes(file: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    throw new HoldfastError(`cannot read ${file}: ${(error as Error).message.split(",")[0]}`);
  }
}

/** Options override the environment, and a key file overrides a key. */
export function apiKeySource(options: ClientOptions, warn: (message: string) => void): () => string | undefined {
  const { HOLDFAST_API_KEY, HOLDFAST_API_KEY_FILE } = process.env;
  const { apiKey, apiKeyFile } =
    options.apiKey || options.apiKeyFile ? options : { apiKey: HOLDFAST_API_KEY, apiKeyFile: HOLDFAST_API_KEY_FILE };
  if (apiKeyFile) {
    if (KEY_OR_TOKEN.test(apiKeyFile.trim()))
      throw new HoldfastError("cannot read the API key file: the value is a key, not a path");
    const file = resolve(apiKeyFile);
    return reloading([file], () => checkKey(readText(file), file), warn);
  }
  const key = apiKey ? checkKey(apiKey, options.apiKey ? "apiKey" : "HOLDFAST_API_KEY") : undefined;
  return () => key;
}

function checkKey(text: string, source: string): string {
  if (KEY_OR_TOKEN.test(text.trim())) return text.trim();
  throw new HoldfastError(
    `${source} must be one API key, which begins with hfk_, or one identity token (JWT); \`holdfast access key\` creates a key`,
  );
}
