"""The pytest plugin: one Keystead member for the whole test session, and for each test a client with a namespace of
its own.

pytest loads it automatically where the package `keystead` is installed. If no test uses the fixtures, it costs only the
import. The member's binary is found as by `keystead.Server`.
"""

from __future__ import annotations

import uuid
from collections.abc import AsyncIterator, Iterator
from typing import TYPE_CHECKING

import pytest

from keystead import Server

if TYPE_CHECKING:
    from keystead import AsyncClient, Client


@pytest.fixture(scope="session")
def keystead_server() -> Iterator[Server]:
    """A member that starts for the first test that needs it and stops after the last test."""
    with Server() as server:
        yield server


@pytest.fixture
def keystead_namespace() -> str:
    """The prefix of all keys that `keystead_client` and `keystead_async_client` use in this test."""
    return f"pytest/{uuid.uuid4().hex}/"


@pytest.fixture
def keystead_client(keystead_server: Server, keystead_namespace: str) -> Iterator[Client]:
    """A client that starts with an empty store: it has a namespace of its own, whose keys are deleted after the
    test.
    """
    with keystead_server.client(namespace=keystead_namespace) as client:
        yield client
    _clear(keystead_server, keystead_namespace)


def _clear(server: Server, namespace: str) -> None:
    """Deletes the keys of a test. The test may have closed its own client."""
    with server.client(namespace=namespace) as client:
        client.delete(prefix="")


try:
    import pytest_asyncio
except ImportError:
    pass
else:

    @pytest_asyncio.fixture
    async def keystead_async_client(keystead_server: Server, keystead_namespace: str) -> AsyncIterator[AsyncClient]:
        """An asyncio client with the same namespace as `keystead_client`. Needs pytest-asyncio."""
        async with keystead_server.async_client(namespace=keystead_namespace) as client:
            yield client
        _clear(keystead_server, keystead_namespace)
