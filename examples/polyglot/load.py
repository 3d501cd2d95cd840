"""The callers: threads that send a steady stream of requests to the endpoints that a resolver picks."""

import contextlib
import http.client
import threading
from collections import Counter
from typing import Self

import keystead

CALLERS = 4
PAUSE_SECS = 0.2
TIMEOUT_SECS = 1

SLOW = "timed out and sent again"
LOST = "lost"


class Load:
    """Runs during a `with` block. `names` has the name of each address."""

    def __init__(self, resolver: keystead.Resolver, names: dict[str, str]) -> None:
        self._resolver = resolver
        self._names = names
        self._outcomes: list[str] = []
        self._stopped = threading.Event()
        self._callers = [threading.Thread(target=self._call) for _ in range(CALLERS)]

    def __enter__(self) -> Self:
        for caller in self._callers:
            caller.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        for caller in self._callers:
            caller.join()

    def outcomes(self) -> Counter[str]:
        """Counts the attempts so far: by the name of the service that responded, as `SLOW` or as `LOST`."""
        return Counter(self._outcomes.copy())

    def _call(self) -> None:
        while not self._stopped.wait(PAUSE_SECS):
            while not self._stopped.is_set() and (endpoint := self._pick()):
                outcome = self._ask(endpoint.address)
                self._outcomes.append(outcome)
                if outcome in (SLOW, LOST):
                    # The next picks avoid the address, even before its check has failed.
                    self._resolver.report_failure(endpoint.address)
                if outcome != SLOW:
                    break

    def _pick(self) -> keystead.Endpoint | None:
        try:
            return self._resolver.pick()
        except keystead.Unavailable:
            # The resolver has started before the cluster, and is not loaded yet.
            return None

    def _ask(self, address: str) -> str:
        try:
            with contextlib.closing(http.client.HTTPConnection(address, timeout=TIMEOUT_SECS)) as connection:
                connection.request("GET", "/")
                response = connection.getresponse()
                response.read()
                return self._names[address] if response.status == 200 else LOST
        except TimeoutError:
            return SLOW
        except (OSError, http.client.HTTPException):
            return LOST
