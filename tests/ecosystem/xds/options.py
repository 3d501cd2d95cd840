"""grpcio obeys `--service-config`, has no limit of open calls, and starts with any server of `--advertise`.

The server logs each likely mistake in the configs and the targets once.
"""

import asyncio
import json
import os
import re
from collections.abc import AsyncIterator
from contextlib import ExitStack
from typing import Any

import grpc
from processes import Xds, keystead, printed
from testbed import Cluster, free_port, until

# The least specific first, which is the wrong order for routes.
TIMEOUTS = [
    {"name": [{}], "timeout": "0.05s"},
    {"name": [{"service": "shop.Catalog"}]},
    {"name": [{"service": "shop.Catalog", "method": "Export"}], "timeout": "0.05s"},
]


class Backend:
    """`Follow` stays open. Any other method fails after the seconds in its request."""

    def __init__(self) -> None:
        self.attempts = 0

    def service(self, call: Any) -> Any:
        if call.method.endswith("/Follow"):
            return grpc.unary_stream_rpc_method_handler(self._follow)
        return grpc.unary_unary_rpc_method_handler(self._fail)

    async def _follow(self, *_: object) -> AsyncIterator[bytes]:
        yield b""
        await asyncio.Event().wait()

    async def _fail(self, delay_secs: bytes, context: Any) -> None:
        self.attempts += 1
        await asyncio.sleep(float(delay_secs))
        await context.abort(grpc.StatusCode.UNAVAILABLE)


async def check_calls(address: str) -> None:
    backend = Backend()
    server = grpc.aio.server(handlers=[backend])
    server.add_insecure_port(address)
    await server.start()

    api, reports = (grpc.aio.insecure_channel(f"xds:///{it}") for it in ("api", "services/reports"))
    for channel, method, attempts in [(api, "Cart/Get", 1), (api, "Catalog/Get", 3), (reports, "Catalog/Get", 1)]:
        backend.attempts = 0
        call = channel.unary_unary(f"/shop.{method}")(b"0.2")
        assert (await call.code(), backend.attempts) == (grpc.StatusCode.UNAVAILABLE, attempts), (method, call)
    for method in ("Cart/Get", "Catalog/Export"):
        assert await reports.unary_unary(f"/shop.{method}")(b"60").code() == grpc.StatusCode.DEADLINE_EXCEEDED, method

    streams = []
    for _ in range(11):
        streams += [api.unary_stream("/shop.Cart/Follow")(b"") for _ in range(100)]
        await asyncio.gather(*(it.read() for it in streams[-100:]))
    await asyncio.gather(api.close(), reports.close())
    await server.stop(60)


def check_warnings(xds: Xds) -> None:
    for target in ("ordres", "services/ordres", "ordres;tag=a", "api;tag=a"):
        with grpc.insecure_channel(f"xds:///{target}") as channel:
            assert channel.unary_unary("/shop.Cart/Get").future(b"", timeout=60).code() == grpc.StatusCode.UNAVAILABLE
    for message, services in [
        ("a timeout in a service config is too short", ["services/edge", "services/reports"]),
        ("a service config matches no registered service", ["services/edge", "services/later"]),
        ("a caller's target matches no registered service", ["services/ordres"]),
    ]:
        assert re.findall(f'WARN {message}(?:.* service="(.*?)")?', xds.log()) == services, message


def main(stack: ExitStack) -> None:
    endpoints, backend = f"--endpoints={stack.enter_context(Cluster()).endpoints[0]}", f"127.0.0.1:{free_port()}"
    for service in ("api", "reports"):
        assert keystead(endpoints, "put", f"services/{service}/{backend}", json.dumps({"Addr": backend}))
    configs = [printed("json"), "reports=" + json.dumps({"methodConfig": TIMEOUTS})]
    for service, timeout in [("edge", "2s"), ("later", "2.1s")]:
        configs.append(f"{service}=" + json.dumps({"methodConfig": [{"name": [{}], "timeout": timeout}]}))
    loaded = Xds(stack, endpoints, *(f"--service-config={it}" for it in configs))
    loading = Xds(stack, f"--endpoints=127.0.0.1:{free_port()}", f"--advertise=127.0.0.1,{loaded.address}")
    assert [it["server_uri"] for it in loading.bootstrap["xds_servers"]] == [loading.address, loaded.address]
    until(lambda: loaded.metric("revision"), "the registry")

    os.environ["GRPC_XDS_BOOTSTRAP_CONFIG"] = json.dumps(loading.bootstrap)
    asyncio.run(asyncio.wait_for(check_calls(backend), 180))
    check_warnings(loaded)


if __name__ == "__main__":
    with ExitStack() as cleanup:
        main(cleanup)
