"""Runs a test with the sync and the asyncio client, so that it is written once. `do` returns the result of a call of
either client.
"""

import asyncio
import contextlib

import keystead


class Sync:
    """The sync client, on the calling thread."""

    name = "sync"

    def connect(self, endpoints, **options):
        return keystead.Client(endpoints, **options)

    def do(self, response):
        return response

    def function(self, steps):
        """Turns a generator into a function: it yields calls and receives their results."""

        def run(*given):
            running, response = steps(*given), None
            with contextlib.suppress(StopIteration):
                while True:
                    response = running.send(response)

        return run

    @contextlib.contextmanager
    def entered(self, manager):
        with manager as entered:
            yield entered

    def take(self, iterable, count):
        iterator = iter(iterable)
        return [next(iterator) for _ in range(count)]

    def all(self, iterable):
        return list(iterable)

    def close(self):
        pass


class Asyncio:
    """The asyncio client, in an event loop of its own."""

    name = "asyncio"

    def __init__(self):
        self.loop = asyncio.new_event_loop()

    def connect(self, endpoints, **options):
        return keystead.AsyncClient(endpoints, **options)

    def do(self, call):
        async def awaited():
            return await call

        return self.loop.run_until_complete(awaited())

    def function(self, steps):
        async def run(*given):
            running, response = steps(*given), None
            with contextlib.suppress(StopIteration):
                while True:
                    response = await running.send(response)

        return run

    @contextlib.contextmanager
    def entered(self, manager):
        """Enters and leaves the context manager in a single task, as `async with` does. The test's block runs in
        between.
        """
        entered, leave = self.loop.create_future(), self.loop.create_future()
        body = self.loop.create_task(self._body(manager, entered, leave))
        self.loop.run_until_complete(asyncio.wait([entered, body], return_when=asyncio.FIRST_COMPLETED))
        if not entered.done():
            body.result()
        try:
            yield entered.result()
        except BaseException as error:
            if not leave.done():
                leave.set_exception(error)
        if not leave.done():
            leave.set_result(None)
        self.loop.run_until_complete(body)

    @staticmethod
    async def _body(manager, entered, leave):
        async with manager as value:
            entered.set_result(value)
            await leave

    def take(self, iterable, count):
        iterator = aiter(iterable)
        return [self.do(anext(iterator)) for _ in range(count)]

    def all(self, iterable):
        async def taken():
            return [each async for each in iterable]

        return self.loop.run_until_complete(taken())

    def close(self):
        self.loop.close()
