/** The TypeScript client for Holdfast, a distributed lock service. Start with {@link Client}. */

export { Client } from "./client.js";
export * from "./model/errors.js";
export type * from "./model/held.js";
export type * from "./model/options.js";
export type * from "./model/responses.js";
export { nodeCronCoordinator, type RunCoordinator } from "./node-cron.js";
