"""Finds the event loop of asyncio, and explains its absence."""

import asyncio


def running_loop() -> asyncio.AbstractEventLoop:
    """The event loop of asyncio that runs the caller."""
    if (loop := asyncio._get_running_loop()) is None:
        raise RuntimeError(
            "AsyncClient needs a running event loop of asyncio, and this thread has none; "
            "under trio or curio, call the methods of `client.sync` on a worker thread"
        )
    return loop
