"""A FastAPI service with two workers that takes a lock in a dependency and registers itself.

Needs a member on port 2379 or at `ETCDCTL_ENDPOINTS`: `python app.py 127.0.0.1:8000`
"""

import sys
from collections.abc import AsyncIterator
from typing import Annotated

import uvicorn
from fastapi import Depends, FastAPI, HTTPException

import keystead

app = FastAPI()
client = keystead.AsyncClient(from_env=True)  # connects with its first call


async def locked(name: str) -> AsyncIterator[keystead.AsyncGuard]:
    try:
        async with client.lock(f"locks/{name}", timeout="30s") as guard:
            yield guard
    except keystead.LockTimeout as error:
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
    # The workers share one address, so their supervisor registers it.
    with client.sync.register("services/counter", f"{host}:{port}"):
        uvicorn.run("app:app", host=host, port=int(port), workers=2, timeout_worker_healthcheck=60)
