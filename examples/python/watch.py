"""A watch: the current keys, then every change, even if the connection breaks.

Needs a member on port 2379 or at `ETCDCTL_ENDPOINTS`: `python examples/python/watch.py`
"""

import asyncio
import sys

from keystead import AsyncClient, Diff, Disconnected, Events, Reset, Resumed


async def main() -> None:
    async with AsyncClient(from_env=True, namespace="examples/watch/") as client:
        await client.delete(prefix="")
        await client.put("color", "red")
        await client.put("size", "small")

        # If history is compacted while the watch is disconnected, it reports the differences. For that it remembers up
        # to 1000 keys.
        async with client.watch(prefix="", state_first=True, on_gap="diff", max_keys=1000) as watch:
            async for notice in watch:
                if isinstance(notice, Reset):
                    for kv in notice.kvs:
                        print(f"at first {kv.key!r} is {kv.value!r}")
                    if notice.last:
                        await client.put("color", "green")
                        await client.delete("size")
                        await client.put("done", "")
                # The changes of one revision, or the differences after missing history.
                elif isinstance(notice, Events | Diff):
                    for event in notice.events:
                        print(
                            f"{event.key!r} is {event.value!r}" if event.kind == "put" else f"{event.key!r} was deleted"
                        )
                    if notice.events[-1].key == b"done":
                        break
                elif isinstance(notice, Disconnected):
                    print("disconnected:", notice.error, file=sys.stderr)
                elif isinstance(notice, Resumed):
                    print("connected again, no change was missed", file=sys.stderr)
        await client.delete(prefix="")


asyncio.run(main())
