"""Errors that lead from the names of python-etcd3 and redis-py to those of this package."""

import functools
from collections.abc import Callable, Mapping
from typing import Any, TypeVar, cast

_Function = TypeVar("_Function", bound=Callable[..., Any])

METHODS = {
    "add_watch_callback": "watch(key).on_event(callback)",
    "add_watch_prefix_callback": "watch(prefix=...).on_event(callback)",
    "delete_prefix": "delete(prefix=...)",
    "exists": "get(key) is not None",
    "get_all": 'range(prefix="")',
    "get_lease_info": "time_to_live(lease)",
    "get_prefix": "range(prefix=...)",
    "get_range": "range(key, end=...)",
    "incr": "update_and_get(key, function)",
    "keys": "range(prefix=..., keys_only=True)",
    "members": "cluster.members()",
    "put_if_not_exists": "put(key, value, if_missing=True)",
    "refresh_lease": "keep_alive(lease)",
    "replace": "put(key, new, if_value=old)",
    "revoke_lease": "revoke(lease)",
    "scan_iter": "scan(prefix=...)",
    "set": "put(key, value)",
    "setex": "put(key, value, ttl=...)",
    "setnx": "put(key, value, if_missing=True)",
    "status": "maintenance.status()",
    "transaction": "txn(when=[...], then=[...], otherwise=[...])",
    "watch_prefix": "watch(prefix=...)",
}
CLIENT_KEYWORDS = {
    "ca_cert": "ca=",
    "cert_cert": "cert=",
    "cert_key": "key=",
    "host": 'endpoints="http://HOST:PORT"',
    "port": 'endpoints="http://HOST:PORT"',
    "socket_connect_timeout": "dial_timeout=",
    "socket_timeout": "deadline=",
    "timeout": "deadline=",
    "username": "user=",
}
LOCK_KEYWORDS = {"blocking": "timeout=0 to try once", "blocking_timeout": "timeout="}


class SuggestsOwnNames:
    """A client."""

    def __getattr__(self, name: str) -> Any:
        if name in METHODS:
            raise AttributeError(f"{type(self).__name__!r} object has no attribute {name!r}; use {METHODS[name]}")
        return object.__getattribute__(self, name)


def suggests(keywords: Mapping[str, str]) -> Callable[[_Function], _Function]:
    """Makes a function reject each of `keywords` with what to use instead."""

    def decorate(function: _Function) -> _Function:
        @functools.wraps(function)
        def checked(*args: Any, **options: Any) -> Any:
            for name in options:
                if name in keywords:
                    raise TypeError(f"got an unexpected keyword argument {name!r}; use {keywords[name]}")
            return function(*args, **options)

        return cast(_Function, checked)

    return decorate
