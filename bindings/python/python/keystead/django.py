"""A client from Django's settings, and locks that last as long as a database transaction."""

import functools
import weakref
from collections.abc import Callable
from typing import Any

from django import conf  # type: ignore[import-untyped]
from django.core.exceptions import ImproperlyConfigured  # type: ignore[import-untyped]
from django.core.signals import setting_changed  # type: ignore[import-untyped]
from django.db import transaction  # type: ignore[import-untyped]

from . import _log
from ._client import Client
from ._errors import KeysteadError
from ._guard import Guard
from ._values import Data, Duration

__all__ = ["client", "transaction_lock"]

_shared: Client | None = None


def client() -> Client:
    """The client of this process, with the options in the setting `KEYSTEAD`. It connects with its first call.

    The setting is a dict with the arguments of `keystead.Client`, in either case: `{"ENDPOINTS": [...], "USER": ...}`.
    If it names neither endpoints nor a profile, the client reads the environment, as with `from_env`. `client().aio` is
    the client for async views.

    Raises `ImproperlyConfigured` if the client refuses an option.
    """
    global _shared
    # Threads that arrive together may each make one. The spare ones are freed.
    _shared = _shared or _from_settings()
    return _shared


def _from_settings() -> Client:
    options = getattr(conf.settings, "KEYSTEAD", {})
    if not isinstance(options, dict):
        raise ImproperlyConfigured(f"the setting KEYSTEAD must be a dict, not {type(options).__name__}")
    arguments: dict[str, Any] = {"lazy": True} | {str(name).lower(): value for name, value in options.items()}
    arguments.setdefault("from_env", arguments.get("endpoints") is None)
    try:
        return Client(**arguments)
    except (TypeError, ValueError) as error:
        raise ImproperlyConfigured(f"the setting KEYSTEAD is not valid: {error}") from error


def _follow_override(setting: str, **_: object) -> None:
    global _shared
    if setting == "KEYSTEAD":
        _shared = None


setting_changed.connect(_follow_override)


def transaction_lock(
    name: Data, *, timeout: Duration | None = None, ttl: Duration | None = None, using: str | None = None
) -> Guard:
    """Takes a lock, and holds it until the current transaction of the database `using` has committed or rolled back. So
    the next holder sees what this one wrote. Returns the guard, which the caller need not keep.

    If the transaction holds the lock already, this returns the same guard. The rollback of an inner `atomic` block
    releases the locks that were first taken inside it. `timeout` and `ttl` are as in `Client.lock`.

    Raises `TransactionManagementError` outside an `atomic` block, and `LockTimeout`.
    """
    connection = transaction.get_connection(using)
    if not connection.in_atomic_block:
        raise transaction.TransactionManagementError("transaction_lock needs an `atomic` block or ATOMIC_REQUESTS")
    key = name.encode() if isinstance(name, str) else bytes(name)
    if held := [release.guard for release in _pending(connection) if release.name == key]:
        held[0].check()
        return held[0]
    guard = client().lock(name, timeout=timeout, ttl=ttl).lock()
    # Django skips the remaining hooks when one raises an exception, and the application's hooks may need the lock. So
    # earlier hooks release it first. They keep their positions, which `captureOnCommitCallbacks` relies on.
    release = _Release(key, guard)
    connection.run_on_commit[:] = [
        (savepoints, _after(release, hook), *rest) for savepoints, hook, *rest in connection.run_on_commit
    ]
    connection.on_commit(release)
    return guard


def _pending(connection: Any) -> list["_Release"]:
    """The locks that the current transaction holds. In a `TestCase`, hooks stay in the list after they have run."""
    return [hook for _, hook, *_ in connection.run_on_commit if isinstance(hook, _Release) and hook.is_pending]


def _after(release: "_Release", hook: Callable[[], object]) -> Callable[[], object]:
    """A hook that runs `release` first, unless a rollback has dropped that."""
    if isinstance(hook, _Release):
        return hook
    wrapped = hook if isinstance(hook, _AfterReleases) else _AfterReleases(hook)
    wrapped.releases.append(weakref.ref(release))
    return wrapped


class _AfterReleases:
    """A commit hook of the application that was registered before some locks were taken."""

    def __init__(self, hook: Callable[[], object]) -> None:
        # Django logs this name when a robust hook fails.
        self.__qualname__ = repr(hook)
        functools.update_wrapper(self, hook, updated=())
        self._hook = hook
        self.releases: list[weakref.ref[_Release]] = []

    def __call__(self) -> object:
        for reference in self.releases:
            if release := reference():
                release()
        return self._hook()


class _Release:
    """The commit hook that releases a lock. Django has no hook for a rollback, but it drops the commit hooks then."""

    def __init__(self, name: bytes, guard: Guard) -> None:
        self.name, self.guard = name, guard
        self._on_drop = weakref.finalize(self, guard._release_in_background)
        self._on_drop.atexit = False

    @property
    def is_pending(self) -> bool:
        return self._on_drop.alive

    def __call__(self) -> None:
        if not self._on_drop.detach():
            return
        try:
            self.guard.unlock()
        except KeysteadError as error:
            # The transaction has committed, so the caller must not believe that it has failed.
            _log.failure(f"the lock {self.name!r} was lost or not released when its transaction committed", error)
