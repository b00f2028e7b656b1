/** Serialises a hold, to pass it to another thread or process. */

import { Requests } from "../calls/requests.js";
import type { Target } from "../calls/target.js";

const PREFIX = "hft1_";

export function writeTicket({ target: { kind, claims, fields }, token }: Requests): string {
  const { owner, once, schedule } = fields;
  const target: Target = { kind, claims, fields: { owner, once, schedule }, waitMs: 0 };
  return PREFIX + Buffer.from(JSON.stringify({ target, token })).toString("base64url");
}

export function readTicket(ticket: string): Requests {
  try {
    const { target, token } = JSON.parse(Buffer.from(ticket.slice(PREFIX.length), "base64url").toString());
    if (ticket.startsWith(PREFIX) && target.claims[0].name && target.fields && token)
      return new Requests(target, token);
  } catch {
    // The message below must not show the secret.
  }
  throw new TypeError("the ticket must be the complete string returned by `held.detach()`");
}
