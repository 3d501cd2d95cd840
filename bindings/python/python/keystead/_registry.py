"""Service discovery: registering an address, and resolving the addresses of a service. Uses the same keys as Go's
naming package.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from types import TracebackType
from typing import Any, Literal, Self

from ._errors import KeysteadError
from ._kept import Kept
from ._modes import Blocking, OnLoop, Returns
from ._reopened import Reopened
from ._values import Endpoint, RegistrationState, endpoint, endpoints


class RegistrationVerbs(Kept):
    """A registered address. If its session is lost, the client registers the address again.

    As a context manager it is withdrawn at the end of the block. One that is garbage-collected is withdrawn in the
    background, with a `DroppedWarning`.
    """

    def __init__(self, native: Any, client: Any, place: Any) -> None:
        self._native = native
        self._client = client
        self._place = place
        self._withdrawn = False

    @property
    def key(self) -> bytes:
        """The registration's key, as bytes."""
        return self._native.key

    @property
    def state(self) -> RegistrationState:
        """Whether the address is registered, as far as this process knows: a `RegistrationState`."""
        return RegistrationState(*self._native.state)

    def changed(self, seen: RegistrationState) -> Returns[RegistrationState]:
        """Waits until the state differs from `seen` and returns it. Raises `Closed`."""
        return self._run(self._native.changed(seen), RegistrationState._make)

    def withdraw(self) -> Returns[None]:
        """Removes the address from the registry. Raises `Closed` if it was withdrawn before."""
        self._withdrawn = True
        return self._finish(self._native.withdraw())

    def __repr__(self):
        state = "withdrawn" if self._withdrawn else self.state.name
        return f"<{type(self).__name__} of {self.key!r}, {state}>"

    def _dropped(self):
        if self._withdrawn or self._client.closed or self.state.loss == "forked":
            return None
        return f"the registration {self.key!r} is withdrawn"


class Registration(RegistrationVerbs, Blocking):
    __doc__ = RegistrationVerbs.__doc__

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if not self._withdrawn:
            self.withdraw()


class AsyncRegistration(RegistrationVerbs, OnLoop):
    __doc__ = RegistrationVerbs.__doc__

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if not self._withdrawn:
            await self.withdraw()


class ResolverVerbs(Reopened):
    """The registered addresses of a service, kept up to date in memory.

    As a context manager it closes at the end of the block. It also closes when it is garbage-collected. In a forked
    child, its first use waits until the addresses are loaded again.
    """

    def endpoints(self) -> list[Endpoint]:
        """All registered endpoints, in the order of their keys: a list of `Endpoint`. Sends nothing."""
        return endpoints(self._native.endpoints())

    def pick(self, how: Literal["round_robin", "random"] = "round_robin") -> Endpoint | None:
        """Picks one endpoint, by "round_robin" or "random". Returns None if none is registered. Sends nothing."""
        if how not in ("round_robin", "random"):
            raise ValueError(f"how must be 'round_robin' or 'random', not {how!r}")
        picked = self._native.pick(how == "random")
        return None if picked is None else endpoint(picked)

    def changed(self, seen: Sequence[Endpoint]) -> Returns[list[Endpoint]]:
        """Waits until the endpoints differ from the list `seen` and returns them."""
        seen = [(each.address, json.dumps(each.metadata)) for each in seen]
        return self._run(self._native.changed(seen), endpoints)

    def sync(self) -> Returns[int]:
        """Waits until the resolver knows every address that was registered before this call. Returns the revision."""
        return self._run(self._native.sync())

    def close(self) -> None:
        """Closes the resolver. Later calls raise `Closed`. Closing it again does nothing. Never blocks."""
        self._close()

    def __repr__(self):
        try:
            found = f"of {len(self._native.endpoints())} endpoints"
        except KeysteadError:
            found = "that is closed"
        return f"<{type(self).__name__} {found}>"


class Resolver(ResolverVerbs, Blocking):
    __doc__ = ResolverVerbs.__doc__

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()


class AsyncResolver(ResolverVerbs, OnLoop):
    __doc__ = ResolverVerbs.__doc__

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()
