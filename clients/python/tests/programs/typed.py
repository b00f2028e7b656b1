"""What users' type checkers see. mypy --strict checks this file, and reports an ignore that is not needed."""

from typing import Literal, assert_type

import holdfast

locks = holdfast.Client()


@locks.once("job", every="0 4 * * * Europe/Berlin")
def job(number: int) -> str:
    with locks.lock("db", ttl=60, wait=None) as held:
        return str(assert_type(held, holdfast.Held))


@locks.singleton("job")
async def async_job() -> holdfast.LockInfo:
    async with locks.aio.session() as session, session.lock("db") as held:
        return await locks.aio.get(held.name, stale=True)


async def use() -> None:
    assert_type(job(1), str | None)
    assert_type(await async_job(), holdfast.LockInfo | None)
    assert_type(locks.leader("db"), holdfast.Leader | None)
    job("1")  # type: ignore[arg-type]
    locks.get(7)  # type: ignore[arg-type]
    assert_type(locks.lock("db").acquire(), holdfast.Held)
    assert_type(locks.lock("db").acquire(blocking=False), holdfast.Held | Literal[False])
    assert_type(await holdfast.AsyncClient().elect("db").acquire(), holdfast.AsyncLeadership)
    options: holdfast.LockOptions = {"ttl": 5}
    assert_type(locks.lock("db", **options), holdfast.Lock[holdfast.Held])
    locks.lock("db", timeout=5)  # type: ignore[call-arg]
