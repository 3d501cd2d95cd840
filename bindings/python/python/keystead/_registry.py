"""Service discovery: registering an address, and resolving the addresses of a service. Uses the same keys as Go's
naming package.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterable, Sequence
from types import TracebackType
from typing import Any, Literal, Self

from ._blocks import Site
from ._check import CheckTask, start_thread
from ._cleanup import cleanup_on_error, release_in_background
from ._drop_warning import WarnsOnDrop
from ._errors import KeysteadError, Unavailable
from ._modes import Blocking, OnLoop, Opening, Returns
from ._reopen_after_fork import ReopenedAfterFork
from ._values import CheckFailure, Duration, Endpoint, RegistrationState, check_failure, endpoint, endpoints


def tag_list(tags: str | Iterable[str]) -> list[str]:
    """A text is one tag, and not a tag for each of its letters."""
    return [tags] if isinstance(tags, str) else list(tags)


def metadata_text(metadata: Any) -> str:
    """The JSON text of an address's metadata."""
    if isinstance(metadata, str) and metadata.lstrip().startswith(("{", "[")):
        with contextlib.suppress(ValueError):
            json.loads(metadata)
            Site().place.warn("the metadata is JSON text, and is registered as one string: pass `json.loads(text)`")
    try:
        return json.dumps(metadata, separators=(",", ":"), allow_nan=False)
    except TypeError as error:
        raise TypeError(f"the metadata cannot be written as JSON: {error}") from None
    except (ValueError, RecursionError) as error:
        raise ValueError(f"the metadata cannot be written as JSON: {error}") from None


class RegistrationMethods(WarnsOnDrop):
    """A registered address. If its session is lost, the client registers the address again. While its check fails, the
    address is out of the registry.

    As a context manager it is withdrawn at the end of the block. One that is garbage-collected is withdrawn in the
    background, with a `DroppedWarning`.
    """

    def __init__(self, native: Any, client: Any, place: Any) -> None:
        self._native = native
        self._client = client
        self._place = place
        self._withdrawn = False
        self._check_task = None

    @property
    def key(self) -> bytes:
        """The registration's key, as bytes."""
        return self._native.key

    @property
    def state(self) -> RegistrationState:
        """Whether the address is registered, as far as this process knows: a `RegistrationState`."""
        return RegistrationState(*self._native.state)

    @property
    def failure(self) -> CheckFailure | None:
        """Why the check fails, or the reason of its maintenance: a `CheckFailure`. None while the address is healthy."""
        return check_failure(self._native.failure)

    def changed(self, seen: RegistrationState, timeout: Duration | None = None) -> Returns[RegistrationState]:
        """Waits until the state differs from `seen` and returns it. Raises `DeadlineExceeded` if it did not change
        within `timeout` seconds, and `Closed` if it cannot change again.
        """
        return self._run(self._native.changed(seen, timeout), RegistrationState._make)

    def withdraw(self) -> Returns[None]:
        """Ends this registration and its check. The address stays in the registry only if it has other registrations.
        Raises `Closed` if it was withdrawn before.
        """
        return self._end(self._native.withdraw())

    def drain(self, wait: Duration) -> Returns[None]:
        """Withdraws the address and then waits for `wait`, so that callers learn of it and finish their requests. Keep
        serving until it returns. Raises `Closed` if it was withdrawn before.
        """
        return self._end(self._native.drain(wait))

    def _release_in_background(self):
        self._withdrawn = True
        self._native.withdraw().detach()

    def _end(self, call):
        self._withdrawn = True
        if self._check_task is not None:
            self._check_task.cancel()
        return self._finish(call)

    def __repr__(self):
        state = "withdrawn" if self._withdrawn else self.state.name
        return f"<{type(self).__name__} of {self.key!r}, {state}>"

    def _dropped(self):
        if self._withdrawn or self._client.closed or self.state.loss == "forked":
            return None
        return f"the registration {self.key!r} is withdrawn"


class Registration(RegistrationMethods, Blocking):
    __doc__ = RegistrationMethods.__doc__

    @classmethod
    def _open_checked(cls, call: Any, wrap: Any, runner: Any, function: Callable[[], object]) -> Any:
        start_thread(runner, function)
        return cls._open(call, wrap)

    def __enter__(self) -> Self:
        return self

    @cleanup_on_error(release_in_background)
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if not self._withdrawn:
            self.withdraw()


class AsyncRegistration(RegistrationMethods, OnLoop):
    __doc__ = RegistrationMethods.__doc__

    @classmethod
    def _open_checked(cls, call: Any, wrap: Any, runner: Any, function: Callable[[], object]) -> Any:
        async def register():
            task = CheckTask(runner, function)
            try:
                registration = await cls._run(call, wrap)
            except BaseException:
                task.cancel()
                raise
            registration._check_task = task
            return registration

        return Opening(register())

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if not self._withdrawn:
            await self.withdraw()


class ResolverMethods(ReopenedAfterFork):
    """The healthy addresses of a service, kept up to date in memory.

    As a context manager it closes at the end of the block. It also closes when it is garbage-collected. In a forked
    child, its first use waits up to 0.5 s for the addresses, and those of the parent apply until they are loaded.
    """

    def endpoints(self) -> list[Endpoint]:
        """All healthy endpoints, in the order of their keys: a list of `Endpoint`. Sends no request."""
        return endpoints(self._native.endpoints())

    def pick(self, how: Literal["round_robin", "random", "weighted"] = "round_robin") -> Endpoint | None:
        """Picks one endpoint: in turn, at random, or at random in proportion to the "weight" in its metadata. It avoids
        reported addresses and other zones while there is a choice. Returns None if none is registered. Sends no
        request.
        """
        picked = self._native.pick(how)
        return None if picked is None else endpoint(picked)

    def report_failure(self, address: str | Endpoint) -> None:
        """Reports that an address did not respond, so that `pick` of this resolver avoids it for a while. Sends no
        request.
        """
        self._native.report_failure(address.address if isinstance(address, Endpoint) else address)

    @property
    def error(self) -> KeysteadError | None:
        """Why the endpoints may be stale, such as `Unavailable` or `PermissionDenied`. None while they are current. The
        resolver retries by itself. Sends no request.
        """
        return self._native.error()

    def changed(self, seen: Sequence[Endpoint], timeout: Duration | None = None) -> Returns[list[Endpoint]]:
        """Waits until the endpoints differ from the list `seen` and returns them.

        Raises `DeadlineExceeded` if they did not change within `timeout` seconds, or `error` if they may be stale then.
        """
        try:
            texts = self._native.endpoints()
        except Unavailable:
            texts = []
        # The native half compares texts, and another language may write the same value differently.
        if endpoints(texts) != list(seen):
            texts = [(each.address, json.dumps(each.metadata)) for each in seen]
        return self._run(self._native.changed(texts, timeout), endpoints)

    def sync(self) -> Returns[int]:
        """Waits until the resolver knows every address that was registered before this call. Returns the revision."""
        return self._run(self._native.sync())

    def close(self) -> None:
        """Closes the resolver. Later calls raise `Closed`. Closing it again does nothing. Never blocks."""
        self._close()

    def __repr__(self):
        try:
            found = f"of {len(self._native.endpoints())} endpoints"
        except Unavailable:
            found = "that is not loaded"
        except KeysteadError:
            found = "that is closed"
        return f"<{type(self).__name__} {found}>"


class Resolver(ResolverMethods, Blocking):
    __doc__ = ResolverMethods.__doc__

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()


class AsyncResolver(ResolverMethods, OnLoop):
    __doc__ = ResolverMethods.__doc__

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()
