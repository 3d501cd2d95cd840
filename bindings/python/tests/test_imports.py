"""What a program pays for `import keystead`."""

import subprocess
import sys

import testbed

PROGRAM = """
import sys, threading
import keystead

with keystead.Client(sys.argv[1], namespace=sys.argv[2], deadline=60) as client:
    seen = threading.Event()
    with client.watch("k") as watch, client.lock("lock") as guard:
        watch.on_event(lambda event: seen.set())
        guard.put("k", "v")
        seen.wait()
    with client.register("api", "127.0.0.1:1", check=lambda: True), client.job("job", every="1h"):
        pass
    assert not {"asyncio", "httpx"} & sys.modules.keys()

    import asyncio

    assert asyncio.iscoroutinefunction(client.aio.close)
    assert asyncio.run(client.aio.get("k")).text == "v"
"""


def test_a_blocking_program_does_not_import_asyncio_and_can_use_it_later(
    keystead_member: testbed.Member, prefix: str
) -> None:
    subprocess.run([sys.executable, "-c", PROGRAM, keystead_member.endpoint, prefix], check=True)
