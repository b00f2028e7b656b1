"""A FastAPI app whose locks are entered and left on the threads of its pool."""

import os
import time
from typing import Annotated

from fastapi import Depends, FastAPI
from fastapi.responses import StreamingResponse

import holdfast

NAME = os.environ["LOCK"]
app = FastAPI()
locks = holdfast.Client(timeout=60)
gpus = locks.lock(f"{NAME}/gpus", permits=(1, 3), wait=60, ttl=3600)


def gpu():
    with gpus as held:
        yield held


def account(number: int):
    with locks.lock(f"{NAME}/accounts/{number}", wait=60) as held:
        yield held


@app.get("/train")
def train(held: Annotated[holdfast.Held, Depends(gpu)]):
    return locks.check_fence(held.name, held.fence)


@app.get("/accounts/{number}")
def update(held: Annotated[holdfast.Held, Depends(account)]):
    return locks.check_fence(held.name, held.fence)


def rows():
    while True:
        yield "row\n"
        time.sleep(0.01)


@app.get("/stream/generator/1")
def stream_with_lock_inside():
    def locked_rows():
        with locks.lock(f"{NAME}/accounts/1", ttl=3600):
            yield from rows()

    return StreamingResponse(locked_rows())


@app.get("/stream/dependency/{number}", dependencies=[Depends(account)])
def stream_with_dependency():
    return StreamingResponse(rows())
