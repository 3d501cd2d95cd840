"""Installs the Helm chart and operates the cluster while an application holds a lock and writes.

Then restores the backup into a new release. No step runs a membership command. `tests/kubernetes/run` starts this on a node.
"""

import contextlib
import itertools
import json
import shlex
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
CHART = HERE.parents[1] / "packaging/helm/keystead"
BACKUP_URL = "/backup/keystead"
# Far above what any step takes on a busy machine.
TIMEOUT_SECS = 420


class CommandFailed(Exception):
    """A command exited with an error. The message has its stderr."""


def run(command: str) -> str:
    result = subprocess.run(shlex.split(command), cwd=HERE, capture_output=True, text=True, timeout=TIMEOUT_SECS)
    if result.returncode != 0:
        raise CommandFailed(f"{command}: {result.stderr.strip()}")
    return result.stdout


def assert_refused(command: str, cause: str) -> None:
    try:
        outcome = f"success: {run(command)}"
    except CommandFailed as error:
        outcome = str(error)
    assert cause in outcome, f"{command} must fail with {cause!r}, but got {outcome}"


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECS
    last_error = None
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except CommandFailed as error:
            last_error = error
        time.sleep(2)
    raise TimeoutError(f"gave up waiting until {what}") from last_error


def get(resource: str) -> Any:
    return json.loads(run(f"kubectl get {resource} --output json"))


class Release:
    """An installation of the chart."""

    def __init__(self, name: str, options: str) -> None:
        self.name = name
        self.pods = f"pods --selector app.kubernetes.io/instance={name},app.kubernetes.io/component=member"
        run(f"helm install {name} {shlex.quote(str(CHART))} --values values.yaml {options}")
        self.wait_for_members(3)

    def upgrade(self, options: str) -> None:
        run(self.upgrade_command(options))

    def upgrade_command(self, options: str) -> str:
        return f"helm upgrade {self.name} {shlex.quote(str(CHART))} --reuse-values {options}"

    def keystead(self, arguments: str, index: int = 0) -> str:
        return run(f"kubectl exec {self.name}-{index} --container member -- keystead {arguments}")

    def wait_for_members(self, count: int) -> None:
        """Waits until `count` pods are ready and up to date, and exactly these are the voting members."""
        names = [f"{self.name}-{index}" for index in range(count)]

        def is_complete() -> bool:
            workload = get(f"statefulset {self.name}")
            status = workload["status"]
            if status.get("observedGeneration") != workload["metadata"]["generation"]:
                return False
            pods = get(self.pods)["items"]
            if len(pods) != count or not all(is_ready(pod, status["updateRevision"]) for pod in pods):
                return False
            members = self.members()
            voters = sorted(member.get("name", "") for member in members if not member.get("isLearner"))
            return voters == names and len(members) == count

        wait_until(f"{names} are ready and the only members", is_complete)
        for pod in get(self.pods)["items"]:
            restarts = pod["status"]["containerStatuses"][0]["restartCount"]
            assert restarts == 0, f"{pod['metadata']['name']} crashed or failed its liveness probe"

    def members(self) -> Any:
        return json.loads(self.keystead("member list -w json"))["members"]

    def pod_ids(self) -> set[str]:
        return {pod["metadata"]["uid"] for pod in get(self.pods)["items"]}

    def secrets(self) -> dict[str, Any]:
        secrets = get(f"secrets --selector app.kubernetes.io/instance={self.name}")["items"]
        return {secret["metadata"]["name"]: secret["data"] for secret in secrets}

    def assert_has(self, writes: set[int]) -> None:
        """Checks each member's own copy of the data."""
        for index in range(len(self.members())):
            stored = self.keystead("get app/writes/ --prefix --print-value-only", index)
            lost = writes - set(map(int, stored.split()))
            assert not lost, f"{self.name}-{index} lacks the acknowledged writes {sorted(lost)}"


def is_ready(pod: Any, revision: str) -> bool:
    metadata = pod["metadata"]
    is_current = metadata["labels"]["controller-revision-hash"] == revision and "deletionTimestamp" not in metadata
    return is_current and any(
        it["type"] == "Ready" and it["status"] == "True" for it in pod["status"].get("conditions", [])
    )


def acknowledged_writes() -> dict[int, float]:
    """The application's writes so far, with the time at which each began."""
    lines = (line.split() for line in run("kubectl logs application").splitlines())
    return {int(words[0]): float(words[1]) for words in lines if len(words) == 2 and words[0].isdigit()}


def start_application() -> None:
    run("kubectl create --filename application.yaml")
    wait_until("the application writes", lambda: bool(acknowledged_writes()))


def lock_keys(release: Release) -> list[str]:
    return release.keystead("get app/lock/ --prefix --keys-only").split()


@contextlib.contextmanager
def step(title: str, release: Release, members: int) -> Iterator[None]:
    """Checks that the cluster recovers from the block, and that the application keeps its lock and its writes."""
    print(title)
    began, lock, earlier = time.monotonic(), lock_keys(release), len(acknowledged_writes())
    yield
    release.wait_for_members(members)
    goal = len(acknowledged_writes()) + 3

    def writes_again() -> bool:
        assert get("pod application")["status"]["phase"] == "Running", "the application lost its lock"
        return len(acknowledged_writes()) >= goal

    wait_until("the application writes again", writes_again)
    writes = acknowledged_writes()
    release.assert_has(set(writes))
    assert lock_keys(release) == lock != [], "the lock changed hands"
    pause = max(later - first for first, later in itertools.pairwise(list(writes.values())[earlier - 1 :]))
    print(f"  took {time.monotonic() - began:.0f} s; the longest pause between two writes was {pause:.1f} s")


def install() -> Release:
    print("install")
    run("kubectl create --filename backup-claim.yaml")
    release = Release("keystead", f"--set backup.url={BACKUP_URL}")
    release.keystead("role add app")
    release.keystead("role grant-permission app readwrite app/ --prefix")
    release.keystead("user add worker --no-password")
    release.keystead("user grant-role worker app")
    start_application()

    assert_refused("kubectl exec application -- keystead put other value", "permission denied")
    run("kubectl exec keystead-0 -- keystead container-health")
    return release


def operate(release: Release) -> None:
    secrets, pods = release.secrets(), release.pod_ids()
    with step("upgrade", release, 3):
        release.upgrade("--set args={--quota-backend-bytes=1000000000}")
    assert pods.isdisjoint(release.pod_ids()), "the upgrade did not replace every pod"

    pods = release.pod_ids()
    with step("scale from 3 to 5", release, 5):
        release.upgrade("--set replicas=5")
    with step("scale from 5 to 3", release, 3):
        release.upgrade("--set replicas=3")
    assert release.pod_ids() == pods, "scaling restarted a permanent member"
    assert_refused(release.upgrade_command("--set replicas=1"), "would lose the quorum")
    assert release.secrets() == secrets, "an upgrade regenerated a certificate"

    volume = get("pvc data-keystead-0")["spec"]["volumeName"]
    with step("delete a pod with its volume", release, 3):
        run("kubectl delete pvc/data-keystead-0 pod/keystead-0")
    assert get("pvc data-keystead-0")["spec"]["volumeName"] != volume

    # The cluster may be without a quorum for longer than the lock's TTL, so only the writes must survive.
    print("delete all pods")
    run(f"kubectl delete {release.pods}")
    release.wait_for_members(3)
    writes = set(acknowledged_writes())
    release.assert_has(writes)
    run("kubectl delete pod application")
    start_application()


def restore(source: Release) -> None:
    print("restore the backup into a new release")
    writes = set(acknowledged_writes())
    revision = json.loads(source.keystead("get app/ -w json"))["header"]["revision"]
    run("kubectl delete pod application")
    agent = get("pods --selector app.kubernetes.io/component=backup")["items"][0]["metadata"]["name"]

    def backup_has_revision() -> bool:
        metrics = run(f"kubectl get --raw /api/v1/namespaces/default/pods/{agent}:2381/proxy/metrics").splitlines()
        return any(
            line.startswith("keystead_backup_revision ") and float(line.split()[1]) > revision for line in metrics
        )

    source.keystead("put end-of-test yes")
    wait_until(f"the backup is past revision {revision}", backup_has_revision)
    run(f"helm uninstall {source.name} --wait")

    arguments = f"--revision={revision},--bump-to-revision={int(time.time())}0000"
    release = Release("keystead-restored", f"--set restore.url={BACKUP_URL} --set restore.args={{{arguments}}}")
    release.assert_has(writes)

    print("restart a restored pod, and finish the restore")
    release.keystead("put app/writes/0 0")
    run("kubectl delete pod keystead-restored-1")
    release.wait_for_members(3)
    release.upgrade("--set restore.url=")
    release.wait_for_members(3)
    release.assert_has(writes | {0})
    print(f"  all {len(writes)} acknowledged writes are present")


def print_diagnostics() -> None:
    subprocess.run(["kubectl", "get", "pods,pvc,events"], check=False)
    for pod in run("kubectl get pods --output name").split():
        print(f"--- {pod}")
        subprocess.run(["kubectl", "logs", pod, "--all-containers", "--tail=40"], check=False)


if __name__ == "__main__":
    try:
        installed = install()
        operate(installed)
        restore(installed)
    except Exception:
        print_diagnostics()
        raise
