"""Performs the steps of ../lifecycles.py with Python's blocking client, or with the argument `asyncio` with the other."""

import asyncio
import inspect
import sys
import threading
from typing import Any

import keystead

IS_ASYNC = sys.argv[1:] == ["asyncio"]


class Exotic(BaseException):
    """Like the timeouts of gevent."""


def throw(thrown: str) -> None:
    if kind := {"error": ValueError, "exotic": Exotic, "exit": SystemExit}.get(thrown):
        raise kind("planted")


async def settled(result: Any) -> Any:
    """The result of a method of either client."""
    return await result if inspect.isawaitable(result) else result


def kind_of(error: keystead.KeysteadError | None) -> str:
    return "none" if error is None else type(error).__name__


class Subject:
    """The objects of one situation."""

    def __init__(self, name: str, endpoint: str) -> None:
        self.name = name
        self.objects: dict[str, Any] = {"client": (keystead.AsyncClient if IS_ASYNC else keystead.Client)(endpoint)}
        self.client = self.objects["client"]
        self.terms = self.notified = 0
        self.unblocked = threading.Event()

    async def perform(self, step: list[str]) -> None:
        match step:
            case ["session", thrown]:
                await self._open_session(thrown)
            case ["lead", work, refusals, *size]:
                self._lead(work, refusals, int(size[0]) if size else 0)
            case ["config"]:
                opening = self.client.config(
                    f"{self.name}/config",
                    lambda stored: self._trigger("parser", stored.decode()),
                    on_change=lambda value: self._trigger("callback", value),
                )
                self.objects["config"] = await settled(opening)
            case ["unblock"]:
                self.unblocked.set()
            case ["stop", "candidate"]:
                self.objects["candidate"].stop()
            case ["close", what]:
                await settled(self.objects[what].close())
            case ["leave", "session"] if IS_ASYNC:
                async with self.objects["session"]:
                    pass
            case ["leave", "session"]:
                with self.objects["session"]:
                    pass
            case _:
                assert step[0] in ("connect", "state"), step

    def _trigger(self, function: str, value: str) -> str:
        if value == f"{function}:block":
            self.unblocked.wait()
        throw(value.removeprefix(f"{function}:"))
        return value

    async def _open_session(self, thrown: str) -> None:
        def on_lost(_: str) -> None:
            self.notified += 1
            throw(thrown)

        session = self.objects["session"] = await settled(self.client.session(30))
        await settled(session.put(f"{self.name}/key", ""))
        self.objects["guard"] = await settled(self.client.lock(f"{self.name}/lock", session=session).lock())
        if IS_ASYNC:
            # An asynchronous session has no callback, so the application awaits the loss.
            self.objects["loss"] = asyncio.ensure_future(session.lost())
            self.objects["loss"].add_done_callback(lambda _: on_lost(""))
        else:
            session.on_lost(on_lost)

    def _lead(self, work: str, refusals: str, size: int) -> None:
        def begin() -> None:
            self.terms += 1
            throw(work)

        def on_thread(leadership: keystead.Leadership, stop: threading.Event) -> None:
            begin()
            if work == "invalid_call":
                leadership.put("", "")
            if work == "wait":
                stop.wait()

        async def in_task(leadership: keystead.AsyncLeadership) -> None:
            begin()
            if work == "invalid_call":
                await leadership.put("", "")
            if work == "wait":
                await asyncio.Event().wait()

        options = {} if refusals == "default" else {"retry_refusals": refusals == "retry"}
        election = self.client.election(f"{self.name}/election", session=self.objects.get("session"))
        value = f"{self.name}-value".ljust(size)
        self.objects["candidate"] = election.lead(value, in_task if IS_ASYNC else on_thread, **options)

    def state(self) -> str:
        fields: dict[str, object] = {"terms": self.terms, "notified": self.notified}
        if (it := self.objects.get("candidate")) is not None:
            fields |= {"active": it.active, "leads": it.leads, "error": kind_of(it.error)}
        if (it := self.objects.get("guard")) is not None:
            fields["held"] = it.held
        if (it := self.objects.get("config")) is not None:
            fields |= {"value": it.current, "config_error": kind_of(it.error)}
        return " ".join(f"{name}={value}".lower() for name, value in fields.items())


async def main() -> None:
    subjects: dict[str, Subject] = {}
    while line := await asyncio.to_thread(sys.stdin.readline):
        name, *step = line.split()
        if step[0] == "connect":
            subjects[name] = Subject(name, step[1])
        await subjects[name].perform(step)
        print(subjects[name].state(), flush=True)


asyncio.run(main())
