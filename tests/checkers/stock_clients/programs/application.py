"""What the programs in Python share. ../clients.py describes their arguments, input and output."""

import itertools
import os
import sys
import time
from collections.abc import Callable
from threading import Thread

TTL_SECS, DEADLINE_SECS, INTERVAL_SECS = map(int, sys.argv[1:])
TICK = "/service/db/tick"


def tls_files(profile: str) -> list[str]:
    return [f"{profile}/{name}" for name in ("ca.crt", "client.crt", "client.key")]


class Application:
    def __init__(self, name: str) -> None:
        self.name, self.key = name, f"app/{name}"

    @classmethod
    def main(cls) -> None:
        for name, *urls in map(str.split, sys.stdin):
            Thread(target=cls(name).run, args=[urls], daemon=True).start()

    def run(self, urls: list[str]) -> None:
        raise NotImplementedError

    def keep_calling(self, **calls: Callable[[], int]) -> None:
        for call in itertools.cycle(calls.items()):
            Thread(target=self.call, args=call).start()
            time.sleep(INTERVAL_SECS)

    def call(self, kind: str, send: Callable[[], int]) -> bool:
        """`send` returns the id of the member that has responded."""
        began = time.time()
        try:
            self.report(kind, member=send(), at=began)
        except Exception as error:
            self.report("failure", f"{kind}: {error}", at=began)
            return False
        return True

    def report(self, kind: str, detail: object = "", member: int = 0, at: float | None = None) -> None:
        text = " ".join(str(detail).split())
        os.write(1, f"{self.name} {kind} {(at or time.time()) * 1000:.0f} {member} {text:.300}\n".encode())
