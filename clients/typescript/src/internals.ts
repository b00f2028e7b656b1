/** How the stand-in reaches into its client, without a trace in the public types. */

import type { Registry } from "./holds/registry.js";
import type { Transport } from "./http/wire.js";

/** The transport that replaces HTTP for a client with these options. */
export const injected = new WeakMap<object, Transport>();

/** The registry of a client. */
export const registries = new WeakMap<object, Registry>();
