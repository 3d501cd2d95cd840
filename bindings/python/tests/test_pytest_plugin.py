"""The fixtures of the pytest plugin. Each test runs a pytest session of its own."""

from __future__ import annotations

import pytest

pytest_plugins = ["pytester"]


def run(pytester: pytest.Pytester, program: str, passed: int) -> None:
    pytester.makepyfile(program)
    result = pytester.runpytest_subprocess("-p", "no:cacheprovider")
    result.assert_outcomes(passed=passed)


def test_each_test_sees_an_empty_store_of_one_member(pytester: pytest.Pytester) -> None:
    run(
        pytester,
        """
        import pytest

        pids = set()

        @pytest.mark.parametrize("round", range(3))
        def test_alone(keystead_client, keystead_server, round):
            assert keystead_client.get("greeting") is None
            keystead_client.put("greeting", "hello")
            pids.add(keystead_server.pid)
            assert len(pids) == 1

        def test_cleaned(keystead_server):
            with keystead_server.client() as client:
                assert client.range(prefix="").kvs == []
        """,
        passed=4,
    )


def test_the_sync_and_asyncio_fixtures_share_a_namespace(pytester: pytest.Pytester) -> None:
    run(
        pytester,
        """
        import pytest

        @pytest.mark.asyncio
        async def test_both(keystead_async_client, keystead_client):
            await keystead_async_client.put("greeting", "hello")
            assert keystead_client.get("greeting").value == b"hello"

        def test_cleaned(keystead_server):
            with keystead_server.client() as client:
                assert client.range(prefix="").kvs == []
        """,
        passed=2,
    )


def test_a_test_may_close_its_client(pytester: pytest.Pytester) -> None:
    run(
        pytester,
        """
        import pytest

        @pytest.mark.asyncio
        async def test_closes(keystead_async_client, keystead_client):
            keystead_client.put("greeting", "hello")
            keystead_client.close()
            await keystead_async_client.close()

        def test_cleaned(keystead_server):
            with keystead_server.client() as client:
                assert client.range(prefix="").kvs == []
        """,
        passed=2,
    )


def test_a_session_that_uses_no_fixture_starts_no_member(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KEYSTEAD_BIN", "/nowhere/keystead")
    run(pytester, "def test_something_else(): pass", passed=1)


def test_a_missing_binary_fails_the_test_with_a_helpful_message(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KEYSTEAD_BIN", "/nowhere/keystead")
    pytester.makepyfile("def test_it(keystead_client): pass")
    result = pytester.runpytest_subprocess("-p", "no:cacheprovider")
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines(["*KEYSTEAD_BIN names no program that can be run: /nowhere/keystead*"])
