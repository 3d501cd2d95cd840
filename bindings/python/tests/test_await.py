"""A forgotten `await` is an error, for Python and for mypy: with --strict, mypy reports a `type: ignore` that is not needed."""

# mypy: enable-error-code="truthy-bool"

from __future__ import annotations

import asyncio
import dis
import inspect

import pytest

import keystead
from keystead import Server


async def test_a_call_that_was_not_awaited_has_no_truth_value(keystead_server: Server) -> None:
    async with keystead_server.async_client() as client:
        guard = await client.lock("held").lock()
        watch = await client.watch("k")
        for call in [
            client.get("k"),
            client.try_lock("free"),
            client.lock("free").lock(),
            client.lock("free").try_lock(),
            client.update("k", lambda now: "v"),
            client.watch("k"),
            watch.next(),
            watch.next_batch(),
            guard.put("k", "v"),
            guard.unlock(),
            client.close(),
        ]:
            with pytest.raises(TypeError, match="`await` is missing"):
                bool(call)
            call.close()
        assert guard.held and await client.get("k") is None


def test_no_method_returns_a_coroutine_with_a_truth_value() -> None:
    for name in keystead.__all__:
        if name.startswith("Async"):
            for method, function in inspect.getmembers(getattr(keystead, name), inspect.isfunction):
                # In Python 3.11, `awaited` has the flag without the instruction.
                suspends = any(each.opname == "RETURN_GENERATOR" for each in dis.get_instructions(function))
                is_async = suspends and function.__code__.co_flags & inspect.CO_COROUTINE
                assert method.startswith("__") or not is_async, f"{name}.{method} lacks the decorator `awaited`"


async def test_a_forgotten_await_is_reported(keystead_server: Server) -> None:
    async with keystead_server.async_client() as client:
        with pytest.warns(RuntimeWarning, match="coroutine 'keystead call' was never awaited"):
            client.put("k", "v")  # type: ignore[unused-coroutine]
        with pytest.warns(RuntimeWarning), pytest.raises(TypeError, match="`await` is missing"):
            print("taken" if client.try_lock("free") else "held")  # type: ignore[truthy-bool]
        with pytest.warns(RuntimeWarning), pytest.raises(AttributeError, match="`await` is missing"):
            print(client.get("k").value)  # type: ignore[attr-defined]


async def test_asyncio_takes_a_call_wherever_it_takes_a_coroutine(keystead_server: Server) -> None:
    async with keystead_server.async_client() as client:
        await asyncio.wait_for(client.put("k", "v"), 60)
        task = asyncio.create_task(client.get("k"), name="reading")
        async with asyncio.TaskGroup() as group:
            guard = group.create_task(client.try_lock("free"))
        first, second = await asyncio.gather(client.get("k"), asyncio.ensure_future(client.get("k")))
        assert first == second == await task
        assert guard.result()
        call = client.get("k")
        assert asyncio.iscoroutine(call) and inspect.isawaitable(call)
        await call
        with pytest.raises(RuntimeError, match="already awaited"):
            await call
        assert asyncio.iscoroutinefunction(client.close)
