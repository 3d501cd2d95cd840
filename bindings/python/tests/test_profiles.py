"""A program with a user of its own, on a cluster of `keystead init`."""

import pickle
import shutil
import subprocess
from pathlib import Path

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


@pytest.mark.parametrize(
    "start",
    [
        "client = connect(profile=profile); client.get(key)",
        "client = connect(endpoints, ca=profile / 'ca.crt', cert=profile / 'client.crt', key=profile / 'client.key'); client.get(key)",
        "client = connect(profile=profile)",
        "listed.write_text('https://127.0.0.1:' + sys.argv[2]); client = connect(profile=profile); "
        "listed.write_text(endpoints); client.get(key)",
    ],
    ids=["profile", "files", "never-connected", "moved-cluster"],
)
def test_a_forked_child_that_drops_its_privileges_keeps_its_credentials(
    cluster: Path, tmp_path: Path, start: str
) -> None:
    program = f"""
        import functools, logging, os, pathlib, sys, keystead
        from testbed import until

        logging.disable()
        connect = functools.partial(keystead.Client, deadline=60, dial_timeout=60, lazy=True)
        profile, key = pathlib.Path(sys.argv[1]), "app/" + sys.argv[1]
        listed = profile / "endpoints"
        with connect(profile=profile) as first:
            endpoints = first.endpoints[0]
        {start}
        config = client.config(key, int, default=1) if "client.get" in {start!r} else None
        if (child := os.fork()) == 0:
            profile.chmod(0)
            if os.getuid() == 0:
                os.setuid(65534)
            client.put(key, "2")
            until(lambda: config is None or (config.current, config.error) == (2, None), "the child's value")
            os._exit(0)
        status = os.waitpid(child, 0)[1]
        profile.chmod(0o700)
        assert status == 0
        """
    run(program, str(shutil.copytree(cluster / "worker", tmp_path / "worker")), str(testbed.free_port()))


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
