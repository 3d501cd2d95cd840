"""The callers: threads that send a steady stream of requests through the transport for httpx."""

import threading
from collections import Counter
from typing import Self

import httpx

import keystead
from keystead.httpx import NoEndpoint, Transport

CALLERS = 4
PAUSE_SECS = 0.2
TIMEOUT_SECS = 1

SLOW = "timed out"
LOST = "lost"


class Load:
    """Runs during a `with` block. `names` has the name of each address."""

    def __init__(self, resolver: keystead.Resolver, names: dict[str, str]) -> None:
        self._http = httpx.Client(mounts={"all://greeter": Transport(resolver)}, timeout=TIMEOUT_SECS)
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
        self._http.close()

    def outcomes(self) -> Counter[str]:
        """Counts the requests so far: by the name of the service that responded, as `SLOW` or as `LOST`."""
        return Counter(self._outcomes.copy())

    def _call(self) -> None:
        while not self._stopped.wait(PAUSE_SECS):
            try:
                response = self._http.get("http://greeter/").raise_for_status()
                self._outcomes.append(self._names[response.extensions["keystead_address"]])
            except NoEndpoint:
                # The callers may start before the first service.
                if self._outcomes:
                    self._outcomes.append(LOST)
            except httpx.TimeoutException:
                self._outcomes.append(SLOW)
            except httpx.HTTPError:
                self._outcomes.append(LOST)
