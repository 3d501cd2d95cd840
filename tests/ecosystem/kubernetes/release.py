"""Runs kubectl and Helm, and waits for the releases of the chart."""

import json
import shlex
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

from testbed import until

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
CHART = shlex.quote(str(ROOT / "packaging/helm/keystead"))
# Far above what any step takes on a busy machine.
TIMEOUT_SECS = 420


class CommandFailed(Exception):
    """A command exited with an error. The message has its stderr."""


def run(command: str) -> str:
    shell = ["bash", "-euo", "pipefail", "+B", "-c", command]
    result = subprocess.run(
        shell, stdin=subprocess.DEVNULL, cwd=HERE, capture_output=True, text=True, timeout=TIMEOUT_SECS
    )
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
    until(condition, what, TIMEOUT_SECS, ignoring=CommandFailed, pause_secs=2)


def get(resource: str) -> Any:
    return json.loads(run(f"kubectl get {resource} --output json"))


class Release:
    """An installation of the chart."""

    def __init__(self, name: str, selector: str = "") -> None:
        self.name = name
        selector = selector or f"app.kubernetes.io/instance={name}"
        self.pods = f"pods --selector {selector},app.kubernetes.io/component=member"

    def install(self, options: str, chart: str = CHART) -> str:
        return run(f"helm install {self.name} {chart} --values values.yaml {options}")

    def uninstall(self) -> None:
        run(f"helm uninstall {self.name} --wait")

    def scale(self, count: int) -> None:
        """Bypasses the chart's checks."""
        run(f"kubectl scale statefulset {self.name} --replicas {count}")
        wait_until(f"{count} pods exist", lambda: len(self.pod_ids()) == count)

    def upgrade(self, options: str) -> str:
        return run(self.upgrade_command(options))

    def upgrade_command(self, options: str) -> str:
        return f"helm upgrade {self.name} {CHART} --reuse-values {options}"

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

    def leader(self) -> str:
        leader = json.loads(self.keystead("endpoint status -w json"))[0]["Status"]["leader"]
        return next(str(member["name"]) for member in self.members() if member["ID"] == leader)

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
