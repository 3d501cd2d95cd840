# bindings/generate writes this file from the annotations in _admin.py.

import os
from collections.abc import Coroutine, Iterable
from typing import Any, Literal

from ._native import Header
from ._values import Alarm, AuthStatus, Data, Hash, Member, Permission, SavedSnapshot, Status

class Maintenance:
    """Maintenance of the member that the client is connected to. `Client.at` selects a certain member."""
    def __init__(self, client: Any) -> None: ...
    def status(self) -> Status:
        """Reads the member's status: a `Status`."""
    def defragment(self) -> Header:
        """Returns unused disk space to the file system."""
    def hash(self, revision: int = 0) -> Hash:
        """Computes the hash of the stored keys up to a revision; 0 means the newest. Returns a `Hash`."""
    def alarms(self) -> list[Alarm]:
        """The active alarms: a list of `Alarm`."""
    def disarm(self, alarm: Alarm) -> list[Alarm]:
        """Clears an `Alarm`. Returns the cleared ones."""
    def move_leader(self, target: int) -> Header:
        """Transfers leadership to the member with this id. Raises `NotLeader` if the connected member is not the
        leader.
        """
    def save_snapshot(self, path: str | os.PathLike[str]) -> SavedSnapshot:
        """Saves a snapshot to a file. Returns a `SavedSnapshot`.

        The file appears only when it is complete, synced to disk and verified. Raises `FileFailed` if it cannot be
        written, `Corrupt` if the received data does not match its digest.
        """

class AsyncMaintenance:
    """Maintenance of the member that the client is connected to. `Client.at` selects a certain member."""
    def __init__(self, client: Any) -> None: ...
    def status(self) -> Coroutine[Any, Any, Status]:
        """Reads the member's status: a `Status`."""
    def defragment(self) -> Coroutine[Any, Any, Header]:
        """Returns unused disk space to the file system."""
    def hash(self, revision: int = 0) -> Coroutine[Any, Any, Hash]:
        """Computes the hash of the stored keys up to a revision; 0 means the newest. Returns a `Hash`."""
    def alarms(self) -> Coroutine[Any, Any, list[Alarm]]:
        """The active alarms: a list of `Alarm`."""
    def disarm(self, alarm: Alarm) -> Coroutine[Any, Any, list[Alarm]]:
        """Clears an `Alarm`. Returns the cleared ones."""
    def move_leader(self, target: int) -> Coroutine[Any, Any, Header]:
        """Transfers leadership to the member with this id. Raises `NotLeader` if the connected member is not the
        leader.
        """
    def save_snapshot(self, path: str | os.PathLike[str]) -> Coroutine[Any, Any, SavedSnapshot]:
        """Saves a snapshot to a file. Returns a `SavedSnapshot`.

        The file appears only when it is complete, synced to disk and verified. Raises `FileFailed` if it cannot be
        written, `Corrupt` if the received data does not match its digest.
        """

class Cluster:
    """Cluster membership."""
    def __init__(self, client: Any) -> None: ...
    def members(self, *, linearizable: bool = True) -> list[Member]:
        """Lists the members: a list of `Member`. With `linearizable=True` a quorum confirms the list; otherwise the
        connected member returns what it knows.
        """
    def add_member(self, peer_urls: Iterable[str], *, is_learner: bool = False) -> Member:
        """Adds a member to the cluster. Start its process afterwards. With `is_learner=True` it has no vote. Returns
        the `Member`.
        """
    def remove_member(self, id: int) -> list[Member]:
        """Removes a member. Returns the remaining ones. Raises `NotFound`."""
    def update_member(self, id: int, peer_urls: Iterable[str]) -> list[Member]:
        """Changes the URLs at which the other members reach this member. Raises `NotFound`."""
    def promote_member(self, id: int) -> list[Member]:
        """Promotes a learner to a voting member. Raises `NotFound`, `FailedPrecondition`."""

class AsyncCluster:
    """Cluster membership."""
    def __init__(self, client: Any) -> None: ...
    def members(self, *, linearizable: bool = True) -> Coroutine[Any, Any, list[Member]]:
        """Lists the members: a list of `Member`. With `linearizable=True` a quorum confirms the list; otherwise the
        connected member returns what it knows.
        """
    def add_member(self, peer_urls: Iterable[str], *, is_learner: bool = False) -> Coroutine[Any, Any, Member]:
        """Adds a member to the cluster. Start its process afterwards. With `is_learner=True` it has no vote. Returns
        the `Member`.
        """
    def remove_member(self, id: int) -> Coroutine[Any, Any, list[Member]]:
        """Removes a member. Returns the remaining ones. Raises `NotFound`."""
    def update_member(self, id: int, peer_urls: Iterable[str]) -> Coroutine[Any, Any, list[Member]]:
        """Changes the URLs at which the other members reach this member. Raises `NotFound`."""
    def promote_member(self, id: int) -> Coroutine[Any, Any, list[Member]]:
        """Promotes a learner to a voting member. Raises `NotFound`, `FailedPrecondition`."""

class Auth:
    """Users, roles and permissions."""
    def __init__(self, client: Any) -> None: ...
    def enable(self) -> Header:
        """Enables authentication. A user root with the role root must exist."""
    def disable(self) -> Header:
        """Disables authentication."""
    def status(self) -> AuthStatus:
        """Reads whether authentication is on: an `AuthStatus`."""
    def add_user(self, name: str, password: str | None = None) -> Header:
        """Adds a user. A user without a password can log in only with a TLS certificate. Raises `FailedPrecondition`
        if the user exists.
        """
    def delete_user(self, name: str) -> Header:
        """Deletes a user. Raises `NotFound`."""
    def user(self, name: str) -> list[str]:
        """The roles of a user: a list of names. Raises `NotFound`."""
    def users(self) -> list[str]:
        """All users: a list of names."""
    def change_password(self, name: str, password: str) -> Header:
        """Changes the password of a user. Raises `NotFound`."""
    def grant_role(self, user: str, role: str) -> Header:
        """Grants a role to a user. Raises `NotFound`."""
    def revoke_role(self, user: str, role: str) -> Header:
        """Revokes a role from a user. Raises `NotFound`, or `FailedPrecondition` if the user does not have the role."""
    def add_role(self, name: str) -> Header:
        """Adds a role without permissions. Raises `FailedPrecondition` if the role exists."""
    def delete_role(self, name: str) -> Header:
        """Deletes a role. Raises `NotFound`."""
    def role(self, name: str) -> list[Permission]:
        """The permissions of a role: a list of `Permission`. Raises `NotFound`."""
    def roles(self) -> list[str]:
        """All roles: a list of names."""
    def grant_permission(
        self,
        role: str,
        access: Literal["read", "write", "readwrite"],
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> Header:
        """Lets a role "read", "write" or "readwrite" a range of keys. The client's namespace is not added to these
        keys.
        """
    def revoke_permission(
        self,
        role: str,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> Header:
        """Revokes a permission. The range must be exactly the one that was granted. Raises `FailedPrecondition`."""

class AsyncAuth:
    """Users, roles and permissions."""
    def __init__(self, client: Any) -> None: ...
    def enable(self) -> Coroutine[Any, Any, Header]:
        """Enables authentication. A user root with the role root must exist."""
    def disable(self) -> Coroutine[Any, Any, Header]:
        """Disables authentication."""
    def status(self) -> Coroutine[Any, Any, AuthStatus]:
        """Reads whether authentication is on: an `AuthStatus`."""
    def add_user(self, name: str, password: str | None = None) -> Coroutine[Any, Any, Header]:
        """Adds a user. A user without a password can log in only with a TLS certificate. Raises `FailedPrecondition`
        if the user exists.
        """
    def delete_user(self, name: str) -> Coroutine[Any, Any, Header]:
        """Deletes a user. Raises `NotFound`."""
    def user(self, name: str) -> Coroutine[Any, Any, list[str]]:
        """The roles of a user: a list of names. Raises `NotFound`."""
    def users(self) -> Coroutine[Any, Any, list[str]]:
        """All users: a list of names."""
    def change_password(self, name: str, password: str) -> Coroutine[Any, Any, Header]:
        """Changes the password of a user. Raises `NotFound`."""
    def grant_role(self, user: str, role: str) -> Coroutine[Any, Any, Header]:
        """Grants a role to a user. Raises `NotFound`."""
    def revoke_role(self, user: str, role: str) -> Coroutine[Any, Any, Header]:
        """Revokes a role from a user. Raises `NotFound`, or `FailedPrecondition` if the user does not have the role."""
    def add_role(self, name: str) -> Coroutine[Any, Any, Header]:
        """Adds a role without permissions. Raises `FailedPrecondition` if the role exists."""
    def delete_role(self, name: str) -> Coroutine[Any, Any, Header]:
        """Deletes a role. Raises `NotFound`."""
    def role(self, name: str) -> Coroutine[Any, Any, list[Permission]]:
        """The permissions of a role: a list of `Permission`. Raises `NotFound`."""
    def roles(self) -> Coroutine[Any, Any, list[str]]:
        """All roles: a list of names."""
    def grant_permission(
        self,
        role: str,
        access: Literal["read", "write", "readwrite"],
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> Coroutine[Any, Any, Header]:
        """Lets a role "read", "write" or "readwrite" a range of keys. The client's namespace is not added to these
        keys.
        """
    def revoke_permission(
        self,
        role: str,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> Coroutine[Any, Any, Header]:
        """Revokes a permission. The range must be exactly the one that was granted. Raises `FailedPrecondition`."""
