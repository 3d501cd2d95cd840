"""A program with a user of its own, on a cluster of `keystead init`."""

import pickle
import subprocess

import pytest
import testbed
from servers import KEYSTEAD
from test_processes import run

import keystead


@pytest.fixture(scope="module")
def cluster():
    """The directory of a running cluster. Its user `worker` may write below `app/`, and read the jobs of `shop/`."""
    with testbed.Reference(members=1) as deployment:
        access = ["--prefix", "app/", "--read-prefix", "shop/__jobs/"]
        subprocess.run([KEYSTEAD, "cert", "user", deployment.directory, "worker", *access], check=True)
        yield deployment.directory


@pytest.mark.parametrize(
    "paths",
    [
        {"profile": "worker"},
        {"ca": "worker/ca.crt", "cert": "worker/client.crt", "key": "worker/client.key"},
    ],
)
def test_relative_paths_are_unpickled_in_another_directory(cluster, paths, monkeypatch, tmp_path):
    with keystead.Client(profile=cluster / "worker", lazy=True) as known:
        endpoints = None if "profile" in paths else known.endpoints
    monkeypatch.chdir(cluster)
    with keystead.Client(endpoints, deadline=60, lazy=True, **paths) as client:
        monkeypatch.chdir(tmp_path)
        with pickle.loads(pickle.dumps(client)) as twin:
            twin.put("app/k", "v")


@pytest.mark.parametrize("namespace", ["", "shop/"])
@pytest.mark.parametrize("tick", [None, keystead.Tick.clock()])
def test_a_job_that_is_refused_names_its_key(cluster, namespace, tick):
    with (
        keystead.Client(profile=cluster / "worker", namespace=namespace, deadline=60, lazy=True) as client,
        pytest.raises(keystead.PermissionDenied, match=f"the key {namespace}__jobs/report"),
        client.job("report", every="1h", tick=tick),
    ):
        pass


def test_a_namespace_keeps_a_job_within_the_keys_of_its_user(cluster):
    with keystead.Client(profile=cluster / "worker", namespace="app/", deadline=60, lazy=True) as client:
        report = client.job("report", every="1h", tick=lambda: keystead.Tick.scheduled(1))(lambda: "ran")
        assert [report(), report()] == ["ran", None]


def test_a_forked_child_logs_in_during_a_second_rotation_of_the_password(pausable, tmp_path):
    with keystead.Client(pausable.endpoint, deadline=60) as admin:
        admin.auth.add_user("root", "first")
        admin.auth.grant_role("root", "root")
        admin.auth.enable()
    for name, text in {"endpoints": pausable.endpoint, "user": "root", "password": "first"}.items():
        (tmp_path / name).write_text(text)

    program = """
        import os, pathlib, sys, keystead
        password = pathlib.Path(sys.argv[1], "password")
        client = keystead.Client(profile=sys.argv[1], deadline=60, dial_timeout=60)
        password.write_text("second")
        client.auth.change_password("root", "second")
        client.put("k", "parent")

        # The cluster does not have this one yet, and no longer has the one that the parent started with.
        password.write_text("third")
        if (child := os.fork()) == 0:
            client.put("k", "child")
            os._exit(0)
        os.waitpid(child, 0)
        print(client.get("k").value.decode())
        """
    assert run(program, str(tmp_path)) == ["child"]
