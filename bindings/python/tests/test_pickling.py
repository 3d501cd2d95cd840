"""Clients and locks travel to other processes, as joblib, Dask and multiprocessing send them."""

import copy
import pickle

import pytest

import keystead


@pytest.fixture
def member(keystead_member):
    """The server makes no difference to these tests."""
    return keystead_member


def travelled(thing):
    return pickle.loads(pickle.dumps(thing))


def test_a_client_is_unpickled_as_a_new_one_with_the_same_options(face, client, other, member):
    view = face.do(client.namespace("a/").at(member.endpoint)).with_options(deadline="42s").namespace("b/")
    twin, shallow = travelled(view), copy.copy(view)
    face.do(client.close())
    face.do(twin.put("k", "v"))
    assert type(twin) is type(client) and twin._native.deadline == 42 and other.get("a/b/k").value == b"v"
    face.do(twin.close())
    assert type(travelled(other.aio)) is keystead.AsyncClient and shallow._native is view._native


def test_an_unpickled_lock_is_the_same_lock_and_holds_nothing(other):
    lock = other.lock("x", timeout=0)
    with lock:
        twin = travelled(lock)
        assert twin.locked() and not twin.owned() and not twin.acquire()
    with twin:
        assert lock.locked()


def test_whatever_only_names_keys_can_be_pickled(other):
    job = other.job("j", every="1h", tick=keystead.Tick.scheduled(1))
    for thing in [
        other.rwlock("r"),
        other.semaphore("s", 2),
        other.barrier("b"),
        other.queue("q"),
        other.election("e"),
        job,
    ]:
        assert type(travelled(thing)) is type(thing)
    with travelled(job) as first, job as second:
        assert first and not second


@pytest.mark.parametrize(
    "opening",
    [
        lambda client: client.lock("x"),
        lambda client: client.session(),
        lambda client: client.watch("k"),
        lambda client: client.cache("k"),
        lambda client: client.resolve("s"),
        lambda client: client.register("s", "a:1"),
        lambda client: client.job("j", every="1h"),
    ],
)
def test_what_belongs_to_a_process_says_what_to_do(other, opening):
    with opening(other) as opened, pytest.raises(TypeError, match="pass the client"):
        pickle.dumps(opened)


def test_the_error_of_a_server_can_be_pickled():
    error = keystead.ServerStartError("reason", "log")
    assert (str(travelled(error)), travelled(error).log) == (str(error), "log")
