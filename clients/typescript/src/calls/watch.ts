/** The stream of events. It continues at another node after the last whole event. */

import { Failure, parseObject, RESPONSE_LENGTH_MAX, type Reply, readReply, withQuery } from "../http/wire.js";
import type { LockEvent, ResetEvent } from "../model/responses.js";
import { throwIfAborted } from "../time/signals.js";
import { childController } from "../time/wait.js";
import { type Cluster, Retries } from "./cluster.js";

/** A node sends a heartbeat every 15 s. */
const SILENCE_MAX_MS = 35_000;

export async function* watch(
  cluster: Cluster,
  filter: { prefix: string } | { name: string },
  since: number | undefined,
  signals: (AbortSignal | undefined)[],
  firstRetries?: Retries,
): AsyncGenerator<LockEvent | ResetEvent, never, undefined> {
  const { clock, settings } = cluster;
  const watching = childController(...signals);
  const { signal } = watching;
  let retries = firstRetries ?? new Retries(cluster);
  try {
    for (;;) {
      throwIfAborted(signal);
      const { node } = cluster;
      const request = childController(signal);
      const receive = async <T>(next: Promise<T>, withinMs: number) => {
        const until = clock() + withinMs;
        while (!(await cluster.awaitOrProbe(node, next, until, signal))) {
          if (clock() >= until) throw new Failure("the event stream timed out");
        }
        return next;
      };
      let isOpen = false;
      try {
        const path = withQuery("/v1/events", { ...filter, since });
        const sent = cluster.transport.send(node, { path, callBegan: retries.began }, request.signal);
        const reply = await receive(sent, settings.timeoutMs);
        const isStream = reply.status === 200 && String(reply.headers["content-type"]).startsWith("text/event-stream");
        if (!isStream)
          await receive(
            readReply(reply, () => undefined),
            settings.timeoutMs,
          );
        isOpen = true;
        since ??= wholeNumber(reply.headers["holdfast-seq"]);
        const messages = parseMessages(reply);
        for (;;) {
          const { done, value } = await receive(messages.next(), SILENCE_MAX_MS);
          if (done) throw new Failure("the event stream ended");
          since = wholeNumber(value.id) ?? since;
          const { event, ...fields } = parseObject(value.data) ?? {};
          if (event) yield { kind: event, slots: [], ...fields } as unknown as LockEvent;
        }
      } catch (error) {
        throwIfAborted(signal);
        if (isOpen) retries = Retries.afterContact(cluster);
        await retries.after(node, error, signal);
      } finally {
        request.abort();
      }
    }
  } finally {
    watching.abort();
  }
}

/** Parses server-sent events. A message that the stream's end cuts off is dropped. */
export async function* parseMessages({ text }: Pick<Reply, "text">): AsyncGenerator<{ id: string; data: string }> {
  let rest = "";
  let message = { id: "", data: "" };
  for await (const chunk of text) {
    const lines = (rest + chunk).split(/\r?\n/);
    rest = lines.pop() ?? "";
    if (rest.length + message.data.length > RESPONSE_LENGTH_MAX) throw new Failure("an event is too large");
    for (const line of lines) {
      if (line.startsWith("id:")) message.id = line.slice(3).trim();
      if (line.startsWith("data:")) message.data += `${line.slice(5)}\n`;
      if (line !== "") continue;
      yield message;
      message = { id: "", data: "" };
    }
  }
}

function wholeNumber(text: unknown): number | undefined {
  return /^\d+$/.test(String(text)) ? Number(text) : undefined;
}
