"""A FastAPI service with two workers that takes a lock in a dependency. Each worker is registered while its loop runs.

Needs a member on port 2379 or at `ETCDCTL_ENDPOINTS`: `python app.py 127.0.0.1:8000`
"""

import asyncio
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Annotated

import uvicorn
from fastapi import Depends, FastAPI, HTTPException

import keystead

client = keystead.AsyncClient(from_env=True, offline_start=True)  # a worker also starts while the cluster is down


async def healthy() -> None:
    """Fails while the event loop is blocked."""


async def drain_on_sigterm(registration: keystead.AsyncRegistration) -> None:
    # uvicorn closes its port before the lifespan ends, so it gets the signal only after the drain.
    terminated, stop = asyncio.Event(), signal.getsignal(signal.SIGTERM)
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, terminated.set)
    await terminated.wait()
    try:
        await registration.drain("1s")
    finally:
        if callable(stop):
            stop(signal.SIGTERM, None)


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    # The workers share one address, which stays registered while any of them is healthy.
    async with client.register("services/counter", sys.argv[1], check=healthy) as registration:
        draining = asyncio.create_task(drain_on_sigterm(registration))
        yield
        draining.cancel()


app = FastAPI(lifespan=lifespan)


@app.get("/ready")
async def ready() -> None:
    try:
        await client.ready("500ms")
    except keystead.KeysteadError as cause:
        raise HTTPException(503, str(cause)) from cause


async def locked(name: str) -> AsyncIterator[keystead.AsyncGuard]:
    try:
        async with client.lock(f"locks/{name}", timeout="30s") as guard:
            yield guard
    except (keystead.LockTimeout, keystead.Unavailable) as error:
        raise HTTPException(503, str(error)) from error


# scope="function" releases the lock before the response is sent.
@app.post("/counters/{name}")
async def count(name: str, guard: Annotated[keystead.AsyncGuard, Depends(locked, scope="function")]) -> int:
    before = await client.get(f"counters/{name}")
    number = int(before.value) + 1 if before else 1
    await guard.put(f"counters/{name}", str(number))
    return number


if __name__ == "__main__":
    host, port = sys.argv[1].rsplit(":", 1)
    uvicorn.run("app:app", host=host, port=int(port), workers=2, timeout_worker_healthcheck=60)
