# bindings/generate writes this file from the annotations in _registry.py.

from collections.abc import Callable, Coroutine, Sequence
from types import TracebackType
from typing import Any, Literal, Self

from ._errors import KeysteadError
from ._native import Call
from ._values import CheckFailure, Duration, Endpoint, RegistrationState

class Registration:
    """A registered address. If its session is lost, the client registers the address again. While its check fails, the
    address is out of the registry.

    As a context manager it is withdrawn at the end of the block. One that is garbage-collected is withdrawn in the
    background, with a `DroppedWarning`.
    """
    def __init__(self, native: Any, client: Any, place: Any) -> None: ...
    @property
    def key(self) -> bytes:
        """The registration's key, as bytes."""
    @property
    def state(self) -> RegistrationState:
        """Whether the address is registered, as far as this process knows: a `RegistrationState`."""
    @property
    def failure(self) -> CheckFailure | None:
        """Why the check fails, or the reason of its maintenance: a `CheckFailure`. None while the address is healthy."""
    def changed(self, seen: RegistrationState, timeout: Duration | None = None) -> RegistrationState:
        """Waits until the state differs from `seen` and returns it. Raises `DeadlineExceeded` if it did not change
        within `timeout` seconds, and `Closed` if it cannot change again.
        """
    def withdraw(self) -> None:
        """Ends this registration and its check. The address stays in the registry only if it has other registrations.
        Raises `Closed` if it was withdrawn before.
        """
    def drain(self, wait: Duration) -> None:
        """Withdraws the address and then waits for `wait`, so that callers learn of it and finish their requests. Keep
        serving until it returns. Raises `Closed` if it was withdrawn before.
        """
    def __enter__(self) -> Self: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class AsyncRegistration:
    """A registered address. If its session is lost, the client registers the address again. While its check fails, the
    address is out of the registry.

    As a context manager it is withdrawn at the end of the block. One that is garbage-collected is withdrawn in the
    background, with a `DroppedWarning`.
    """
    def __init__(self, native: Any, client: Any, place: Any) -> None: ...
    @property
    def key(self) -> bytes:
        """The registration's key, as bytes."""
    @property
    def state(self) -> RegistrationState:
        """Whether the address is registered, as far as this process knows: a `RegistrationState`."""
    @property
    def failure(self) -> CheckFailure | None:
        """Why the check fails, or the reason of its maintenance: a `CheckFailure`. None while the address is healthy."""
    def changed(
        self, seen: RegistrationState, timeout: Duration | None = None
    ) -> Coroutine[Any, Any, RegistrationState]:
        """Waits until the state differs from `seen` and returns it. Raises `DeadlineExceeded` if it did not change
        within `timeout` seconds, and `Closed` if it cannot change again.
        """
    def withdraw(self) -> Coroutine[Any, Any, None]:
        """Ends this registration and its check. The address stays in the registry only if it has other registrations.
        Raises `Closed` if it was withdrawn before.
        """
    def drain(self, wait: Duration) -> Coroutine[Any, Any, None]:
        """Withdraws the address and then waits for `wait`, so that callers learn of it and finish their requests. Keep
        serving until it returns. Raises `Closed` if it was withdrawn before.
        """
    async def __aenter__(self) -> Self: ...
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class Resolver:
    """The healthy addresses of a service, kept up to date in memory.

    As a context manager it closes at the end of the block. It also closes when it is garbage-collected. In a forked
    child, its first use waits up to 0.5 s for the addresses, and those of the parent apply until they are loaded.
    """
    def __init__(self, native: Any, opening: Callable[[Any], Call]) -> None: ...
    def endpoints(self) -> list[Endpoint]:
        """All healthy endpoints, in the order of their keys: a list of `Endpoint`. Sends no request."""
    def pick(self, how: Literal["round_robin", "random", "weighted"] = "round_robin") -> Endpoint | None:
        """Picks one endpoint: in turn, at random, or at random in proportion to the "weight" in its metadata. It avoids
        reported addresses and other zones while there is a choice. Returns None if none is registered. Sends no
        request.
        """
    def report_failure(self, address: str | Endpoint) -> None:
        """Reports that an address did not respond, so that `pick` of this resolver avoids it for a while. Sends no
        request.
        """
    @property
    def error(self) -> KeysteadError | None:
        """Why the endpoints may be stale, such as `Unavailable` or `PermissionDenied`. None while they are current. The
        resolver retries by itself. Sends no request.
        """
    def changed(self, seen: Sequence[Endpoint], timeout: Duration | None = None) -> list[Endpoint]:
        """Waits until the endpoints differ from the list `seen` and returns them.

        Raises `DeadlineExceeded` if they did not change within `timeout` seconds, or `error` if they may be stale then.
        """
    def sync(self) -> int:
        """Waits until the resolver knows every address that was registered before this call. Returns the revision."""
    def close(self) -> None:
        """Closes the resolver. Later calls raise `Closed`. Closing it again does nothing. Never blocks."""
    def __enter__(self) -> Self: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class AsyncResolver:
    """The healthy addresses of a service, kept up to date in memory.

    As a context manager it closes at the end of the block. It also closes when it is garbage-collected. In a forked
    child, its first use waits up to 0.5 s for the addresses, and those of the parent apply until they are loaded.
    """
    def __init__(self, native: Any, opening: Callable[[Any], Call]) -> None: ...
    def endpoints(self) -> list[Endpoint]:
        """All healthy endpoints, in the order of their keys: a list of `Endpoint`. Sends no request."""
    def pick(self, how: Literal["round_robin", "random", "weighted"] = "round_robin") -> Endpoint | None:
        """Picks one endpoint: in turn, at random, or at random in proportion to the "weight" in its metadata. It avoids
        reported addresses and other zones while there is a choice. Returns None if none is registered. Sends no
        request.
        """
    def report_failure(self, address: str | Endpoint) -> None:
        """Reports that an address did not respond, so that `pick` of this resolver avoids it for a while. Sends no
        request.
        """
    @property
    def error(self) -> KeysteadError | None:
        """Why the endpoints may be stale, such as `Unavailable` or `PermissionDenied`. None while they are current. The
        resolver retries by itself. Sends no request.
        """
    def changed(self, seen: Sequence[Endpoint], timeout: Duration | None = None) -> Coroutine[Any, Any, list[Endpoint]]:
        """Waits until the endpoints differ from the list `seen` and returns them.

        Raises `DeadlineExceeded` if they did not change within `timeout` seconds, or `error` if they may be stale then.
        """
    def sync(self) -> Coroutine[Any, Any, int]:
        """Waits until the resolver knows every address that was registered before this call. Returns the revision."""
    def close(self) -> None:
        """Closes the resolver. Later calls raise `Closed`. Closing it again does nothing. Never blocks."""
    async def __aenter__(self) -> Self: ...
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...
