"""The client from Django's settings, and locks that end with a transaction of a real database."""

import contextlib

import django
import pytest
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import connection, transaction
from django.test import TestCase, override_settings
from servers import until

from keystead.django import client, transaction_lock


@pytest.fixture(scope="module", autouse=True)
def _project():
    settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
    django.setup()


@pytest.fixture(autouse=True)
def _settings(keystead_member, prefix):
    with override_settings(KEYSTEAD={"ENDPOINTS": keystead_member.endpoint, "namespace": prefix}), client():
        yield


def is_locked(name):
    return client().lock(name).locked()


def test_the_client_comes_from_the_settings(keystead_member, monkeypatch):
    assert client() is client() and client().endpoints == [keystead_member.endpoint]
    with override_settings(KEYSTEAD={"HOST": "a"}), pytest.raises(ImproperlyConfigured, match="host"):
        client()
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", keystead_member.endpoint)
    with override_settings(KEYSTEAD={}):
        del settings.KEYSTEAD
        assert client().endpoints == [keystead_member.endpoint]


def test_a_profile_comes_from_the_settings_or_else_from_the_environment(keystead_member, monkeypatch, tmp_path):
    (tmp_path / "endpoints").write_text(keystead_member.endpoint)
    with override_settings(KEYSTEAD={"PROFILE": tmp_path}):
        assert client().endpoints == [keystead_member.endpoint]
    monkeypatch.setenv("KEYSTEAD_PROFILE", str(tmp_path))
    with override_settings(KEYSTEAD={"NAMESPACE": "shop/"}):
        assert client().endpoints == [keystead_member.endpoint]
    with override_settings(KEYSTEAD={"PROFILE": tmp_path / "x"}), pytest.raises(ImproperlyConfigured, match="profile"):
        client()


def test_a_lock_lasts_until_the_outermost_block_has_committed(monkeypatch):
    at_commit = []
    monkeypatch.setattr(
        connection, "_commit", lambda: at_commit.append(is_locked("x")) or connection.connection.commit()
    )
    with pytest.raises(ZeroDivisionError), transaction.atomic():
        transaction.on_commit(lambda: at_commit.append(is_locked("x")) or 1 / 0)
        with transaction.atomic():
            guard = transaction_lock("x")
        assert transaction_lock(b"x") is guard
    assert at_commit == [True, False]


def test_a_rollback_releases_the_locks_of_its_block():
    with pytest.raises(ZeroDivisionError), transaction.atomic():
        kept = transaction_lock("outer")
        with contextlib.suppress(KeyError), transaction.atomic():
            transaction_lock("outer"), transaction_lock("inner")
            raise KeyError
        until(lambda: not is_locked("inner"), "release")
        assert is_locked("outer")
        raise ZeroDivisionError
    until(lambda: not is_locked("outer") and not kept.held, "release")


def test_a_loss_does_not_make_a_committed_transaction_look_failed(caplog):
    with transaction.atomic():
        client().delete(transaction_lock("x").key)
    assert "was lost or not released" in caplog.text


def test_captured_hooks_run_once_and_release_their_lock():
    ran = []
    with transaction.atomic():
        for name in "aba":
            with TestCase.captureOnCommitCallbacks(execute=True), transaction.atomic():
                transaction.on_commit(lambda name=name: ran.append((name, is_locked(name))))
                assert transaction_lock(name).held
        assert ran == [("a", False), ("b", False), ("a", False)]
        transaction.set_rollback(True)


def test_a_lock_needs_a_transaction():
    with pytest.raises(transaction.TransactionManagementError, match="atomic"):
        transaction_lock("x")
