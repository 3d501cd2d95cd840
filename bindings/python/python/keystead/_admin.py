"""Administration: maintenance, cluster members, users and roles."""

from __future__ import annotations

import os
from collections.abc import Iterable
from typing import Any, Literal

from ._modes import Blocking, OnLoop, Returns
from ._native import Header
from ._values import Alarm, AuthStatus, Data, Hash, Member, Permission, SavedSnapshot, Status, status


def _urls(given):
    # A `str` is a sequence as well, of single characters.
    if isinstance(given, str | bytes):
        raise TypeError(f"expected a list of URLs, such as [{given!r}], not {type(given).__name__}")
    return list(given)


def _each(kind):
    return lambda found: [kind._make(each) for each in found]


class MaintenanceMethods:
    """Maintenance of the member that the client is connected to. `Client.at` selects a certain member."""

    def __init__(self, client: Any) -> None:
        self._client = client

    def status(self) -> Returns[Status]:
        """Reads the member's status: a `Status`."""
        return self._run(self._client.status(), status)

    def defragment(self) -> Returns[Header]:
        """Returns unused disk space to the file system."""
        return self._run(self._client.defragment())

    def hash(self, revision: int = 0) -> Returns[Hash]:
        """Computes the hash of the stored keys up to a revision; 0 means the newest. Returns a `Hash`."""
        return self._run(self._client.hash(revision), Hash._make)

    def alarms(self) -> Returns[list[Alarm]]:
        """The active alarms: a list of `Alarm`."""
        return self._run(self._client.alarms(), _each(Alarm))

    def disarm(self, alarm: Alarm) -> Returns[list[Alarm]]:
        """Clears an `Alarm`. Returns the cleared ones."""
        if not isinstance(alarm, Alarm):
            raise TypeError(f"expected an Alarm from alarms(), not {type(alarm).__name__}")
        return self._run(self._client.disarm(alarm.member_id, alarm.kind), _each(Alarm))

    def move_leader(self, target: int) -> Returns[Header]:
        """Transfers leadership to the member with this id. Raises `NotLeader` if the connected member is not the
        leader.
        """
        return self._run(self._client.move_leader(target))

    def save_snapshot(self, path: str | os.PathLike[str]) -> Returns[SavedSnapshot]:
        """Saves a snapshot to a file. Returns a `SavedSnapshot`.

        The file appears only when it is complete, synced to disk and verified. Raises `FileFailed` if it cannot be
        written, `Corrupt` if the received data does not match its digest.
        """
        return self._run(self._client.save_snapshot(path), SavedSnapshot._make)


class ClusterMethods:
    """Cluster membership."""

    def __init__(self, client: Any) -> None:
        self._client = client

    def members(self, *, linearizable: bool = True) -> Returns[list[Member]]:
        """Lists the members: a list of `Member`. With `linearizable=True` a quorum confirms the list; otherwise the
        connected member returns what it knows.
        """
        return self._run(self._client.members(linearizable), _each(Member))

    def add_member(self, peer_urls: Iterable[str], *, is_learner: bool = False) -> Returns[Member]:
        """Adds a member to the cluster. Start its process afterwards. With `is_learner=True` it has no vote. Returns
        the `Member`.
        """
        return self._run(self._client.add_member(_urls(peer_urls), is_learner), Member._make)

    def remove_member(self, id: int) -> Returns[list[Member]]:
        """Removes a member. Returns the remaining ones. Raises `NotFound`."""
        return self._run(self._client.remove_member(id), _each(Member))

    def update_member(self, id: int, peer_urls: Iterable[str]) -> Returns[list[Member]]:
        """Changes the URLs at which the other members reach this member. Raises `NotFound`."""
        return self._run(self._client.update_member(id, _urls(peer_urls)), _each(Member))

    def promote_member(self, id: int) -> Returns[list[Member]]:
        """Promotes a learner to a voting member. Raises `NotFound`, `FailedPrecondition`."""
        return self._run(self._client.promote_member(id), _each(Member))


class AuthMethods:
    """Users, roles and permissions."""

    def __init__(self, client: Any) -> None:
        self._client = client

    def enable(self) -> Returns[Header]:
        """Enables authentication. A user root with the role root must exist."""
        return self._run(self._client.enable_auth())

    def disable(self) -> Returns[Header]:
        """Disables authentication."""
        return self._run(self._client.disable_auth())

    def status(self) -> Returns[AuthStatus]:
        """Reads whether authentication is on: an `AuthStatus`."""
        return self._run(self._client.auth_status(), AuthStatus._make)

    def add_user(self, name: str, password: str | None = None) -> Returns[Header]:
        """Adds a user. A user without a password can log in only with a TLS certificate. Raises `FailedPrecondition`
        if the user exists.
        """
        return self._run(self._client.add_user(name, password))

    def delete_user(self, name: str) -> Returns[Header]:
        """Deletes a user. Raises `NotFound`."""
        return self._run(self._client.delete_user(name))

    def user(self, name: str) -> Returns[list[str]]:
        """The roles of a user: a list of names. Raises `NotFound`."""
        return self._run(self._client.user(name))

    def users(self) -> Returns[list[str]]:
        """All users: a list of names."""
        return self._run(self._client.users())

    def change_password(self, name: str, password: str) -> Returns[Header]:
        """Changes the password of a user. Raises `NotFound`."""
        return self._run(self._client.change_password(name, password))

    def grant_role(self, user: str, role: str) -> Returns[Header]:
        """Grants a role to a user. Raises `NotFound`."""
        return self._run(self._client.grant_role(user, role))

    def revoke_role(self, user: str, role: str) -> Returns[Header]:
        """Revokes a role from a user. Raises `NotFound`, or `FailedPrecondition` if the user does not have the role."""
        return self._run(self._client.revoke_role(user, role))

    def add_role(self, name: str) -> Returns[Header]:
        """Adds a role without permissions. Raises `FailedPrecondition` if the role exists."""
        return self._run(self._client.add_role(name))

    def delete_role(self, name: str) -> Returns[Header]:
        """Deletes a role. Raises `NotFound`."""
        return self._run(self._client.delete_role(name))

    def role(self, name: str) -> Returns[list[Permission]]:
        """The permissions of a role: a list of `Permission`. Raises `NotFound`."""
        return self._run(self._client.role(name), _each(Permission))

    def roles(self) -> Returns[list[str]]:
        """All roles: a list of names."""
        return self._run(self._client.roles())

    def grant_permission(
        self,
        role: str,
        access: Literal["read", "write", "readwrite"],
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> Returns[Header]:
        """Lets a role "read", "write" or "readwrite" a range of keys. The client's namespace is not added to these
        keys.
        """
        return self._run(self._client.grant_permission(role, access, key, end, prefix, from_key))

    def revoke_permission(
        self,
        role: str,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> Returns[Header]:
        """Revokes a permission. The range must be exactly the one that was granted. Raises `FailedPrecondition`."""
        return self._run(self._client.revoke_permission(role, key, end, prefix, from_key))


class Maintenance(MaintenanceMethods, Blocking):
    __doc__ = MaintenanceMethods.__doc__


class AsyncMaintenance(MaintenanceMethods, OnLoop):
    __doc__ = MaintenanceMethods.__doc__


class Cluster(ClusterMethods, Blocking):
    __doc__ = ClusterMethods.__doc__


class AsyncCluster(ClusterMethods, OnLoop):
    __doc__ = ClusterMethods.__doc__


class Auth(AuthMethods, Blocking):
    __doc__ = AuthMethods.__doc__


class AsyncAuth(AuthMethods, OnLoop):
    __doc__ = AuthMethods.__doc__
