"""Pickles clients and locks as the calls that made them, for libraries that send functions to other processes."""

from __future__ import annotations

import copyreg
import functools
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple, NoReturn, Self

from . import _native


class Origin(NamedTuple):
    """How a native client was made: the arguments of `open`, and the methods that were then called in turn."""

    endpoints: list[str] | None
    options: dict[str, Any]
    steps: tuple[tuple[Any, ...], ...] = ()

    @classmethod
    def of(cls, endpoints: list[str] | None, options: dict[str, Any]) -> Origin:
        """Makes the paths absolute, because the process that unpickles them may be in another directory."""
        paths = {name: _absolute(options[name]) for name in ("profile", "ca", "cert", "key")}
        return cls(endpoints, options | paths)

    def __repr__(self) -> str:
        """Has no arguments: debuggers and error trackers print a client's attributes, and these may hold a password."""
        return "<Origin>"

    def then(self, method: str, *args: object) -> Origin:
        return self._replace(steps=(*self.steps, (method, *args)))

    def repeat(self) -> Any:
        """Another such client, which connects with its first call."""
        # These calls only check their arguments, so waiting for them blocks no event loop.
        opening = _native.Client.open(self.endpoints, **self.options | {"lazy": True})  # type: ignore[attr-defined]
        native = opening.wait()
        for method, *args in self.steps:
            made = getattr(native, method)(*args)
            native = made.wait() if isinstance(made, _native.Call) else made
        return native


def _absolute(path: object) -> object:
    return Path(path).absolute() if path and isinstance(path, str | os.PathLike) else path


class PickledAsOrigin:
    """A client. It is unpickled as a new one, with a connection and sessions of its own."""

    _native: Any
    _origin: Origin

    @classmethod
    def _view(cls, native: Any, origin: Origin) -> Self:
        view = cls.__new__(cls)
        view._native, view._origin = native, origin
        return view

    def _derived(self, method: str, *args: object) -> Self:
        return self._view(getattr(self._native, method)(*args), self._origin.then(method, *args))

    def __reduce__(self) -> tuple[Any, ...]:
        return _unpickle, (type(self), self._origin)

    def __copy__(self) -> Self:
        return self._view(self._native, self._origin)


def _unpickle(kind: type[PickledAsOrigin], origin: Origin) -> PickledAsOrigin:
    return kind._view(origin.repeat(), origin)


class PickledAsCall:
    """The result of a method with `pickled_as_call`. It is unpickled as a new one, which holds nothing."""

    _made_by: Callable[[], Any]

    def __reduce__(self) -> tuple[Any, ...]:
        return self._made_by, ()


def pickled_as_call(method: Callable[..., PickledAsCall]) -> Callable[..., PickledAsCall]:
    """Decorates a method of a client that sends nothing and returns a `PickledAsCall`."""

    @functools.wraps(method)
    def make(client: object, /, *args: Any, **options: Any) -> PickledAsCall:
        made = method(client, *args, **options)
        made._made_by = functools.partial(getattr(client, method.__name__), *args, **options)
        return made

    return make


def refuse(what: str, _: object) -> NoReturn:
    raise TypeError(f"cannot pickle {what}, which belongs to this process: pass the client, and open one there")


for _kind, _what in {
    "Cache": "a cache",
    "Guard": "a guard or a leadership",
    "JobRun": "the run of a job",
    "Registration": "a registration",
    "Resolver": "a resolver",
    "Session": "a session",
    "Watcher": "a watch",
}.items():
    copyreg.pickle(getattr(_native, _kind), functools.partial(refuse, _what))
