"""A gRPC proxy that fails chosen requests with any status, and forwards all others to a member."""

import asyncio
import collections
import threading
from collections.abc import AsyncIterator
from typing import Any

import grpc  # type: ignore[import-untyped]
from testbed import free_port


class FailingProxy:
    """Runs on a thread of its own until the process exits."""

    def __init__(self, member: str) -> None:
        self._address = f"127.0.0.1:{free_port()}"
        self.endpoint = f"http://{self._address}"
        # The requests that have failed, by marker.
        self.failures: collections.Counter[bytes] = collections.Counter()
        self._statuses: dict[bytes, tuple[str, str]] = {}
        self._started = threading.Event()
        threading.Thread(target=asyncio.run, args=[self._serve(member.removeprefix("http://"))], daemon=True).start()
        if not self._started.wait(60):
            raise TimeoutError("the proxy has not started")

    def fail(self, marker: bytes, code: str, message: str) -> None:
        """Fails each transaction that contains `marker`. `code` is a name such as `NOT_FOUND`."""
        self._statuses[marker] = code, message

    def repair(self, marker: bytes) -> None:
        del self._statuses[marker]

    async def _serve(self, member: str) -> None:
        self._channel = grpc.aio.insecure_channel(member, [("grpc.enable_http_proxy", 0)])
        server = grpc.aio.server(handlers=[self], options=[("grpc.http2.max_ping_strikes", 0)])
        server.add_insecure_port(self._address)
        await server.start()
        self._started.set()
        await server.wait_for_termination()

    def service(self, call: Any) -> Any:
        """gRPC asks this for the handler of each call."""

        async def transaction(request: bytes, context: Any) -> bytes:
            for marker, (code, message) in list(self._statuses.items()):
                if marker in request:
                    self.failures[marker] += 1
                    await context.abort(grpc.StatusCode[code], message)
            try:
                return bytes(await self._channel.unary_unary(call.method)(request))
            except grpc.aio.AioRpcError as error:
                await context.abort(error.code(), error.details())
                raise

        async def other(requests: AsyncIterator[bytes], context: Any) -> AsyncIterator[bytes]:
            try:
                async for response in self._channel.stream_stream(call.method)(requests):
                    yield response
            except grpc.aio.AioRpcError as error:
                await context.abort(error.code(), error.details())

        if call.method == "/etcdserverpb.KV/Txn":
            return grpc.unary_unary_rpc_method_handler(transaction)
        return grpc.stream_stream_rpc_method_handler(other)
