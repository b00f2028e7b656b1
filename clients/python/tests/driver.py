"""The conformance driver: `driver.py sync` or `driver.py async`."""

import asyncio
import json
import os
import queue
import signal
import sys
import threading
from contextlib import suppress

import holdfast
from support import Clock


def options_of(command):
    options = {key.removesuffix("_ms"): value / 1000 for key, value in command.items() if key.endswith("_ms")}
    options |= {key: command[key] for key in ("shared", "value", "strict") if key in command}
    if "schedule" in command:
        options["once"] = command["schedule"]
    if "permits" in command:
        options["permits"] = command["permits"], command["limit"]
    return options


def failure_of(error):
    match error:
        case holdfast.WaitTimeout():
            return {"error": "wait_timeout"}
        case holdfast.LockBusy():
            return {"error": "busy", "holder": error.holder and error.holder.owner}
        case holdfast.Deadlock():
            return {"error": "deadlock", "cycle": error.cycle}
        case holdfast.AlreadyDone():
            return {"error": "already_done"}
        case holdfast.Refused():
            return {"error": "refused", "code": error.code}
        case holdfast.LockLost():
            return {"error": "lost"}
        case holdfast.Unreachable():
            return {"error": "unreachable"}
        case KeyboardInterrupt() | asyncio.CancelledError():
            return {"error": "cancelled"}
    return {"error": repr(error)}


def emit(event, **fields):
    os.write(1, json.dumps({"event": event, **fields}).encode() + b"\n")


class Driver:
    """The main thread makes the calls. Another thread reads the commands, and answers those that do not wait."""

    def __init__(self):
        self.clock = Clock()
        self.calls = queue.Queue()
        self.held = self.session = None
        self.locks = holdfast.Client(clock=self.clock)
        self.finish = queue.Queue()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for command in map(json.loads, sys.stdin):
            match command["command"]:
                case "advance":
                    self.clock.jump(command["ms"] / 1000)
                    emit("advanced")
                case "status":
                    state = "held" if self.held.is_held else "lost" if self.held.loss_reason else "released"
                    emit("status", state=state, reason=self.held.loss_reason, time_left_ms=self.held.time_left * 1000)
                case "cancel":
                    self.cancel()
                case "finish":
                    self.finish.put(command.get("done", False))
                case "burst":
                    threading.Thread(target=asyncio.run, args=[self.burst(command)], daemon=True).start()
                case "work" if command.get("deaf"):
                    self.start_deaf_work(self.locks.lock(command["name"], **options_of(command)))
                case "crowd":
                    threading.Thread(target=asyncio.run, args=[self.crowd(command)], daemon=True).start()
                case _:
                    self.calls.put(command)
        os._exit(0)

    async def crowd(self, command):
        async def wait(number):
            try:
                await self.locks.aio.lock(f"crowd/{number % command['locks']}", **options_of(command)).acquire()
            except holdfast.HoldfastError:
                emit("crowd_failed")

        waiters = asyncio.gather(*map(wait, range(command["count"])))
        asyncio.get_running_loop().call_soon(emit, "crowded")
        await waiters

    async def burst(self, command):
        async def hold(number):
            with suppress(holdfast.HoldfastError):
                async with self.locks.aio.lock(f"{command['name']}/{number}", ttl=command["ttl_ms"] / 1000):
                    await asyncio.sleep(command["hold_ms"] / 1000)

        await asyncio.gather(*map(hold, range(command["count"])))
        emit("burst")

    def start_deaf_work(self, lock):
        """Starts work that ignores the stop signal. Always uses a thread, since the signal cancels `async with`."""

        def work():
            with suppress(holdfast.LockLost), lock as held:
                emit("acquired", fence=held.fence)
                self.finish.get()

        threading.Thread(target=work, daemon=True).start()

    def call(self, locks, command):
        """Returns the result, or with the async client a coroutine."""
        options = options_of(command)
        match command:
            case {"command": "acquire", "names": names}:
                return locks.lock_many(names, **options).acquire()
            case {"command": "acquire", "name": name}:
                return (self.session or locks).lock(name, **options).acquire()
            case {"command": "campaign", "name": name}:
                return locks.elect(name, **options).acquire()
            case {"command": "open_session"}:
                return locks.session(**options).acquire()
            case {"command": "release"}:
                return self.held.release(done=command.get("done", False))
            case {"command": "hand_over", "to": to}:
                return self.held.hand_over(to)
            case {"command": "work", "name": name}:
                return self.start_work(locks.lock(name, **options))
            case {"command": "close"}:
                return self.close(**options)
            case {"command": "watch", "prefix": prefix}:
                return self.follow(locks.watch(prefix))

    def report(self, result):
        if result is None:
            emit("released")
        elif isinstance(result, str):
            emit(result)
        elif isinstance(result, holdfast.Session | holdfast.AsyncSession):
            self.session = result
            emit("opened")
        else:
            self.held = result
            self.report_loss(result.lost)
            emit("acquired", fence=result.fence, slots=result.slots)


class SyncDriver(Driver):
    def run(self):
        signal.signal(signal.SIGUSR1, signal.default_int_handler)
        locks = self.locks
        for command in iter(self.calls.get, None):
            try:
                self.report(self.call(locks, command))
            except BaseException as error:
                emit("failed", **failure_of(error))

    def cancel(self):
        # The kernel may give a signal to any thread. On this one it does not interrupt the main thread's wait.
        signal.pthread_kill(threading.get_ident(), signal.SIGUSR1)

    def start_work(self, lock):
        def work():
            with suppress(holdfast.LockLost), lock as held:
                self.report(held)
                if self.finish.get():
                    held.release(done=True)

        threading.Thread(target=work, daemon=True).start()
        return "started"

    def close(self, timeout):
        self.locks.close(timeout=timeout)
        return "closed"

    def follow(self, watch):
        for event in watch:
            emit("watched", kind=event.kind, seq=event.seq)

    def report_loss(self, lost):
        def watch(held):
            while self.held is held:
                if lost.wait(1):
                    emit("lost")
                    return

        threading.Thread(target=watch, args=[self.held], daemon=True).start()


class AsyncDriver(Driver):
    async def run(self):
        locks = self.locks.aio
        while command := await asyncio.to_thread(self.calls.get):
            self.task = asyncio.create_task(self.call(locks, command))
            try:
                self.report(await self.task)
            except BaseException as error:
                emit("failed", **failure_of(error))

    def cancel(self):
        self.task.get_loop().call_soon_threadsafe(self.task.cancel)

    async def start_work(self, lock):
        async def work():
            with suppress(holdfast.LockLost):
                async with lock as held:
                    self.report(held)
                    finish = asyncio.create_task(asyncio.to_thread(self.finish.get))
                    with suppress(asyncio.CancelledError):
                        await asyncio.shield(finish)
                    if await finish:
                        await held.release(done=True)

        self.work = asyncio.create_task(work())
        return "started"

    async def close(self, timeout):
        await self.locks.aio.aclose(timeout=timeout)
        return "closed"

    async def follow(self, watch):
        async for event in watch:
            emit("watched", kind=event.kind, seq=event.seq)

    def report_loss(self, lost):
        self.loss = asyncio.create_task(lost.wait())
        self.loss.add_done_callback(lambda _: emit("lost"))


if __name__ == "__main__":
    if sys.argv[1] == "async":
        asyncio.run(AsyncDriver().run())
    else:
        SyncDriver().run()
