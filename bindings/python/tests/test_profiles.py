"""A program with a user of its own, on a cluster of `keystead init`."""

import pickle
import subprocess

import pytest
import testbed
from servers import KEYSTEAD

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
