# bindings/generate writes this file from the annotations in _live_config.py.

from collections.abc import Callable
from types import TracebackType
from typing import Any, Generic, Self, TypeVar

from ._config_follower import Follower
from ._errors import KeysteadError

_T = TypeVar("_T")

class LiveConfig(Generic[_T]):
    """The parsed value of one key, which follows every change. An invalid or deleted value is logged once, and the
    last good one stays.

    It closes with its client, and as a context manager at the end of the block. Without a callback, it also closes
    when it is garbage-collected. In a forked child, its first use waits up to half a second for the current value.
    """
    def __init__(self, follower: Follower, callback: Callable[[Any], object] | None) -> None: ...
    @property
    def current(self) -> _T:
        """The last good value, also during an outage and after `close`. Sends no request."""
    @property
    def error(self) -> KeysteadError | None:
        """Why `current` may differ from the stored value, or None: `InvalidArgument` with the parser's exception as
        its `__cause__`, `NotFound`, or the error of a cache, such as `Unavailable`. It is `DeadlineExceeded` while the
        parser or the callback has blocked for 10 s, and `Closed` once the updates have ended. Sends no request.
        """
    def close(self) -> None:
        """Ends the updates. Closing it again does nothing. Never blocks."""
    def __enter__(self) -> Self: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class AsyncLiveConfig(Generic[_T]):
    """The parsed value of one key, which follows every change. An invalid or deleted value is logged once, and the
    last good one stays.

    It closes with its client, and as a context manager at the end of the block. Without a callback, it also closes
    when it is garbage-collected. In a forked child, its first use waits up to half a second for the current value.
    """
    def __init__(self, follower: Follower, callback: Callable[[Any], object] | None) -> None: ...
    @property
    def current(self) -> _T:
        """The last good value, also during an outage and after `close`. Sends no request."""
    @property
    def error(self) -> KeysteadError | None:
        """Why `current` may differ from the stored value, or None: `InvalidArgument` with the parser's exception as
        its `__cause__`, `NotFound`, or the error of a cache, such as `Unavailable`. It is `DeadlineExceeded` while the
        parser or the callback has blocked for 10 s, and `Closed` once the updates have ended. Sends no request.
        """
    def close(self) -> None:
        """Ends the updates. Closing it again does nothing. Never blocks."""
    async def __aenter__(self) -> Self: ...
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...
