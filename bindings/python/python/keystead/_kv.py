"""The calls of a client that read and write keys."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Any, Literal

from ._modes import Returns
from ._native import Compare, DeleteResult, Header, KeyValue, Op, PutResult, RangeResult, TxnResult
from ._values import Data, Duration, HasLease
from ._watch import Scan


class KvMethods:
    def get(self, key: Data) -> Returns[KeyValue | None]:
        """Reads one key, linearizably. Returns a `KeyValue`, or None if the key does not exist.

        >>> client.put("greeting", "hello")
        >>> client.get("greeting").value
        b'hello'

        >>> await client.put("greeting", "hello")
        >>> (await client.get("greeting")).value
        b'hello'
        """
        return self._run(self._native.get_key(key))

    def range(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        limit: int = 0,
        revision: int = 0,
        sort_by: Literal["key", "version", "create_revision", "mod_revision", "value"] | None = None,
        descending: bool = False,
        serializable: bool = False,
        keys_only: bool = False,
        count_only: bool = False,
        min_mod_revision: int = 0,
        max_mod_revision: int = 0,
        min_create_revision: int = 0,
        max_create_revision: int = 0,
    ) -> Returns[RangeResult]:
        """Reads keys at one revision; 0 means the newest. Returns a `RangeResult`, which can be iterated over.

        `limit` 0 means all keys. `sort_by` is "key", "version", "create_revision", "mod_revision" or "value".
        `serializable=True` reads from the connected member without asking the others, so the result may be out of date.
        Raises `Compacted`, `FutureRevision`.
        """
        call = self._native.range(
            key,
            end,
            prefix,
            from_key,
            limit,
            revision,
            sort_by,
            descending,
            serializable,
            keys_only,
            count_only,
            min_mod_revision,
            max_mod_revision,
            min_create_revision,
            max_create_revision,
        )
        return self._run(call)

    def scan(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        revision: int = 0,
        page: int = 0,
        keys_only: bool = False,
        serializable: bool = False,
    ) -> Scan:
        """Reads a range of any size, in pages of `page` keys (500 by default), all at one revision. Iterate over the
        result.

        >>> for kv in client.scan(prefix="users/"):
        ...     print(kv.key)

        >>> async for kv in client.scan(prefix="users/"):
        ...     print(kv.key)
        """
        native = self._native.scan(key, end, prefix, from_key, revision, page, keys_only, serializable)
        return self._Scan(native)

    def put(
        self,
        key: Data,
        value: Data | None = None,
        *,
        lease: int | HasLease | None = None,
        prev_kv: bool = False,
        ignore_value: bool = False,
        ignore_lease: bool = False,
        if_mod_revision: int | None = None,
        if_value: Data | None = None,
        if_missing: bool = False,
        if_present: bool = False,
        ttl: Duration | None = None,
    ) -> Returns[PutResult]:
        """Writes one key. Returns a `PutResult`.

        `lease` is a lease, a session or a lease id that the key is attached to. Without it the key is attached to none.
        With `ttl`, at least one second, the key gets a new lease and is deleted after that time; this takes two requests.
        That lease remains until it expires, so pass one `lease` instead if you write a key often.

        A condition makes the write conditional; if it does not hold, the call raises `CompareFailed`, whose `current`
        is the current key. The conditions are: the last write was at `if_mod_revision` (0: the key does not exist), the
        value is `if_value`, `if_missing`, `if_present`.

        >>> client.put("owner", "me", if_missing=True)

        >>> await client.put("owner", "me", if_missing=True)

        Raises `LeaseNotFound`, `NoSpace`, `TooLarge`.
        """
        options = (prev_kv, ignore_value, ignore_lease, if_mod_revision, if_value, if_missing, if_present)
        # Also checks the arguments before a lease is granted.
        call = self._native.put(key, value, lease, *options)
        if ttl is None:
            return self._run(call)
        if lease is not None or ignore_lease:
            raise ValueError("ttl gives the key a new lease, so it cannot be combined with lease or ignore_lease")
        return self._put_with_lease(self._native.grant(ttl), lambda rest, new: rest.put(key, value, new, *options))

    def _with_rest_of_deadline(self, began: float) -> Any:
        """The native client for a further request of a call that began at this monotonic time."""
        left = self._native.deadline - (time.monotonic() - began)
        return self._native.with_options(max(left, 0.001), None)

    def delete(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        prev_kv: bool = False,
        if_mod_revision: int | None = None,
        if_value: Data | None = None,
    ) -> Returns[DeleteResult]:
        """Deletes keys. Returns a `DeleteResult`, whose `deleted` counts them. A key that does not exist is no error.

        A condition works as in `put` and needs a single key.
        """
        call = self._native.delete(key, end, prefix, from_key, prev_kv, if_mod_revision, if_value)
        return self._run(call)

    def txn(
        self, when: Sequence[Compare] = (), then: Sequence[Op] = (), otherwise: Sequence[Op] = (), *, once: bool = False
    ) -> Returns[TxnResult]:
        """Runs the operations of `then` if every compare of `when` holds, otherwise those of `otherwise`, all at one
        revision.

        Returns a `TxnResult`. It has no truth value; use its `succeeded`.

        >>> from keystead import Get, Key, Put
        >>> done = client.txn(
        ...     when=[Key("owner").missing()],
        ...     then=[Put("owner", "me")],
        ...     otherwise=[Get("owner")],
        ... )
        >>> done.succeeded
        True

        >>> from keystead import Get, Key, Put
        >>> done = await client.txn(
        ...     when=[Key("owner").missing()],
        ...     then=[Put("owner", "me")],
        ...     otherwise=[Get("owner")],
        ... )
        >>> done.succeeded
        True

        With `once=True` it runs exactly once, even if connections break: the client sends it again until its outcome is
        known. That costs one more write of a small key. `results` is None if the response with the results was lost.
        """
        return self._run(self._native.txn(list(when), list(then), list(otherwise), once))

    def compact(self, revision: int, *, physical: bool = False) -> Returns[Header]:
        """Compacts the history before a revision. With `physical=True` it waits until the space is free. Raises
        `Compacted`, `FutureRevision`.
        """
        return self._run(self._native.compact(revision, physical))
