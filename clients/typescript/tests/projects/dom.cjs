// The tests for environments that replace Node's AbortSignal and URL with those of an emulated browser.

module.exports = ({ test, expect }, clients) => {
  for (const Client of clients) {
    test(`${Client.name} locks, waits, cancels, observes and closes`, async () => {
      expect(typeof document).toBe("object");
      const locks = new Client();
      const name = `dom/${Math.random()}`;
      const leaders = locks.observe(name);
      expect((await leaders.next()).value).toBeNull();
      const session = await locks.session();
      const held = await locks.lock(name, { session });
      expect((await leaders.next()).value.fence).toBe(held.fence);
      expect(await locks.tryLock(name, { waitMs: 50 })).toBeNull();

      const caller = new AbortController();
      const waiting = locks.lock(name, { waitMs: Infinity, signal: caller.signal });
      caller.abort(new Error("cancelled"));
      await expect(waiting).rejects.toThrow("cancelled");
      expect(await locks.withLock(`${name}/job`, ({ signal }) => signal.aborted)).toBe(false);

      const { signal } = held;
      expect(signal).toBeInstanceOf(AbortSignal);
      signal.throwIfAborted();
      const closed = expect(leaders.next()).rejects.toThrow("the client is closed");
      await Promise.all([locks.close(), closed]);
      expect([signal.aborted, signal.reason.name]).toEqual([true, "LockLostError"]);
      expect(() => signal.throwIfAborted()).toThrow("is not held");
    });
  }
};
