"""Installs, operates, recovers and restores releases of the Helm chart. No step runs a membership command.

`tests/ecosystem/kubernetes/run` starts this on a node. Arguments select some of the `PARTS`.
"""

import base64
import http.client
import json
import os
import re
import shlex
import socket
import ssl
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from application import acknowledged_writes, start_application, step
from discovery import discovery
from release import CHART, ROOT, Release, assert_refused, get, run, wait_until

WORK = Path(os.environ["WORK"])
BACKUP_URL = "/backup/keystead"
# The chart of 0.1.0, which has fewer values and other labels than later ones, and so is the hardest to upgrade from.
EARLIER_COMMIT = "37e7fae"
# Twice the locks' TTL, and less than the liveness probe tolerates.
FREEZE_SECS = 20
GRACE_SECS = 180


def earlier_chart() -> str:
    run(f"git -C {shlex.quote(str(ROOT))} archive {EARLIER_COMMIT} packaging/helm | tar -x -C {WORK}")
    return f"{WORK}/packaging/helm/keystead"


def guide(heading: str) -> list[str]:
    """The shell blocks in a section of the manual. They run in `WORK`."""
    section = (ROOT / "docs/kubernetes.md").read_text().split(f"## {heading}\n")[1].split("\n## ")[0]
    return [f"cd {WORK}\n{block}" for block in re.findall(r"```sh\n(.*?)```", section, re.DOTALL)]


def install() -> Release:
    print("install the earlier chart")
    release = Release("keystead")
    release.install(f"--set backup.url={BACKUP_URL}", earlier_chart())
    release.wait_for_members(3)
    release.keystead("role add app")
    release.keystead("role grant-permission app readwrite app/ --prefix")
    release.keystead("user add worker --no-password")
    release.keystead("user grant-role worker app")
    start_application(release)

    assert_refused("kubectl exec application -- keystead put other value", "permission denied")
    run("kubectl exec keystead-0 -- keystead container-health")
    open_web_ui()
    return release


def open_web_ui() -> None:
    serve, forward = guide("Open the web UI")
    page = run(f"""trap 'kill $(jobs -p)' EXIT
        {serve.strip()} > link &
        {forward.strip()} > forwarded &
        until grep -q http link && grep -q Forwarding forwarded; do sleep 0.2; done
        busybox wget -q -O - "$(cat link)" """)
    assert "<title>" in page, page


def operate(release: Release) -> None:
    secrets = release.secrets()
    for title, options in [("upgrade the chart", ""), ("change the pods' settings", "--values settings.yaml")]:
        pods = release.pod_ids()
        with step(title, release, 3):
            release.upgrade(options)
        assert pods.isdisjoint(release.pod_ids()), "the upgrade did not replace every pod"

    with step("freeze the leader's pod", release, 3):
        container = get(f"pod {release.leader()}")["status"]["containerStatuses"][0]["containerID"].split("/")[-1]
        run(f"ctr --namespace k8s.io tasks pause {container}")
        time.sleep(FREEZE_SECS)
        run(f"ctr --namespace k8s.io tasks resume {container}")

    with step("upgrade beside a stopped pod, and let the upgrade repair it", release, 3):
        stop_first_pod(release)
        pods = release.pod_ids()
        assert "Only 2 of 3 members are ready" in release.upgrade("--set podAnnotations.repaired=yes")
        time.sleep(FREEZE_SECS)
        assert "deletionTimestamp" in get("pod keystead-2")["metadata"], "the rollout has not begun, or has gone on"
        assert release.pod_ids() == pods, "a member that the quorum needs has stopped"
        run("kubectl delete pod keystead-0")

    pods = release.pod_ids()
    with step("scale from 3 to 5", release, 5):
        release.upgrade("--set replicas=5")
    with step("roll back from 5 to 3, and evict a pod at once", release, 3):
        # As in a drain, the evicted pod cannot return. Only a quorum can remove the two members.
        run("kubectl cordon node")
        run(f"helm rollback {release.name}")
        eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "keystead-1"}})
        evict = (
            f"kubectl create --raw /api/v1/namespaces/default/pods/keystead-1/eviction --filename - <<< '{eviction}'"
        )
        wait_until("the eviction is allowed", lambda: bool(run(evict)))
        wait_until("the pod has stopped", lambda: get("pod keystead-1")["status"]["phase"] == "Pending")
        assert len(release.members()) == 3
        run("kubectl uncordon node")
    assert len(release.pod_ids() & pods) == 2, "scaling restarted a permanent member"
    assert_refused(release.upgrade_command("--set replicas=1"), "would lose the quorum")
    assert "keeps its installed name" in release.upgrade("--set fullnameOverride=other --dry-run=server")
    existing = ",".join(f"existingSecrets.{name}=keystead-{name}" for name in ["peer", "server", "admin"])
    assert_refused(release.upgrade_command(f"--set {existing} --set-json users=[]"), "would delete the certificates")
    assert release.secrets() == secrets, "an upgrade regenerated a certificate"

    volume = get("pvc data-keystead-0")["spec"]["volumeName"]
    with step("delete a pod with its volume", release, 3):
        run("kubectl delete pvc/data-keystead-0 pod/keystead-0")
    assert get("pvc data-keystead-0")["spec"]["volumeName"] != volume


def stop_first_pod(release: Release) -> None:
    """Stands in for a failed node or volume."""
    run(f"kubectl set image pod/{release.name}-0 member=localhost/absent")
    wait_until(
        "the pod is down", lambda: "waiting" in get(f"pod {release.name}-0")["status"]["containerStatuses"][0]["state"]
    )
    wait_until("two pods are ready", lambda: get(f"statefulset {release.name}")["status"].get("readyReplicas") == 2)


def lose_quorum(release: Release) -> set[int]:
    """The outages are longer than the locks' TTL, so only the writes must survive. Returns them."""
    print("delete all pods")
    run(f"kubectl delete {release.pods}")
    release.wait_for_members(3)
    writes = set(acknowledged_writes())
    release.assert_has(writes)
    run("kubectl delete pod application")

    print("lose two volumes, and recover as the manual says")
    run("kubectl delete pvc/data-keystead-0 pvc/data-keystead-2 pod/keystead-0 pod/keystead-2")
    wait_until("the log has the advice", lambda: "keystead recover" in run("kubectl logs keystead-0"))
    choose, *steps = guide("Recover from quorum loss")
    stop, recover, start, grow = (choose + it for it in steps)
    run(stop)
    run(recover)
    assert_refused(recover, "there is nothing to recover")
    run(start)
    run(grow)
    release.wait_for_members(3)
    release.assert_has(writes)
    return writes


def back_up(release: Release) -> int:
    """Writes a key, and waits until the backup can restore it. Returns its revision."""
    revision = int(json.loads(release.keystead("put backed-up yes -w json"))["header"]["revision"])
    run(f"kubectl wait --for condition=Available deployment/{release.name}-backup --timeout 5m")
    restore = f"keystead backup restore {BACKUP_URL} --snapshot-file /tmp/newest.db"
    command = f"kubectl exec deployment/{release.name}-backup -- {restore} --revision {revision} 2>&1"
    wait_until(f"the backup has revision {revision}", lambda: "Saved" in run(command))
    return revision


def restore(source: Release, writes: set[int]) -> None:
    print("restore the backup into a new release")
    revision = back_up(source)
    source.uninstall()
    run(f"kubectl delete pvc --selector app.kubernetes.io/instance={source.name}")
    arguments = f"--revision={revision},--bump-to-revision={int(time.time())}0000"
    release = Release("keystead-restored")
    assert "SKIPPED" not in release.install(f"--set restore.url={BACKUP_URL} --set restore.args={{{arguments}}}")
    release.wait_for_members(3)
    release.assert_has(writes)

    print("restart a restored pod")
    release.keystead("put app/writes/0 0")
    run("kubectl delete pod keystead-restored-1")
    release.wait_for_members(3)
    assert "Nothing was restored" in run("kubectl logs keystead-restored-1 --container restore")
    assert "SKIPPED" in release.upgrade("")

    print("back up to an unreachable bucket, then finish the restore and back up again")
    assert_refused(release.upgrade_command("--values unreachable-bucket.yaml --wait --timeout 20s"), "not ready")
    wait_until("the agent fails", lambda: "storage failed" in run(f"kubectl logs deployment/{release.name}-backup"))
    assert not get(f"deployment {release.name}-backup")["status"].get("readyReplicas")
    release.upgrade(f"--set restore.url=,backup.url={BACKUP_URL} --wait")
    release.wait_for_members(3)
    release.assert_has(writes | {0})
    back_up(release)
    print(f"  all {len(writes)} acknowledged writes are present")

    print("uninstall beside a stopped pod")
    stop_first_pod(release)
    release.uninstall()
    began = time.monotonic()
    wait_until("the pods are gone", lambda: not release.pod_ids())
    assert time.monotonic() - began < GRACE_SECS * 2 / 3, "the pods have waited for each other"


def lifecycle() -> None:
    release = install()
    operate(release)
    restore(release, lose_quorum(release))


def snapshots() -> None:
    print("start from a snapshot of etcd")
    oracle = shlex.quote(os.environ["KEYSTEAD_ORACLE"])
    url, peer_url = "http://127.0.0.1:12379", "http://127.0.0.1:12380"
    run(f"""cd {WORK}
        {oracle}/etcd --listen-client-urls {url} --advertise-client-urls {url} --listen-peer-urls {peer_url} &
        trap 'kill $!' EXIT
        {oracle}/etcdctl --endpoints {url} --command-timeout 1m put app/writes/1 1
        {oracle}/etcdctl --endpoints {url} snapshot save snapshot.db""")
    save, send = guide("Export and import a snapshot")
    release = Release("keystead")
    release.install(f"--set restore.snapshot=- --set restore.args={{--bump-to-revision={int(time.time())}0000}}")
    wait_until("the pods exist", lambda: len(release.pod_ids()) == 3)
    run(send)
    release.wait_for_members(3)
    release.assert_has({1})
    log_in_to_gateway(release)

    print("move its snapshot to a single member, and grow that while the restore is still set")
    run(save)
    release.uninstall()
    release = Release("keystead-single")
    release.install("--set restore.snapshot=-,replicas=1")
    started = f"kubectl get pod {release.name}-0 --output 'jsonpath={{.status.initContainerStatuses[*].started}}'"
    wait_until("the restore has started", lambda: run(started) == "true")
    run(f"kubectl attach {release.name}-0 --container restore --stdin < {WORK}/snapshot.db")
    release.wait_for_members(1)
    release.keystead("put app/writes/2 2")
    release.upgrade("--set replicas=3")
    release.wait_for_members(3)
    release.assert_has({1, 2})
    release.uninstall()


def log_in_to_gateway(release: Release) -> None:
    print("log in to the JSON gateway, under a new name of the Service")
    release.upgrade("--set gatewayCertificate=true,service.dnsNames={store.test}")
    # A change of a pod makes the kubelet refresh its Secrets.
    run(f"kubectl annotate {release.pods} refreshed=yes")
    (WORK / "password").write_text("secret\n")
    run(*guide("Connect a client of the JSON gateway"))
    release.keystead("user grant-role patroni root")
    for name, content in get(f"secret {release.name}-gateway")["data"].items():
        (WORK / name).write_bytes(base64.b64decode(content))
    address = get(f"pod {release.name}-0")["status"]["podIP"]
    show = f"(openssl s_client -connect {address}:2379 || true) | openssl x509 -text"
    wait_until("the certificate has the name", lambda: "store.test" in run(show))
    tls = ssl.create_default_context(cafile=WORK / "ca.crt")
    tls.load_cert_chain(WORK / "tls.crt", WORK / "tls.key")
    connection = http.client.HTTPConnection("store.test")
    connection.sock = tls.wrap_socket(socket.create_connection((address, 2379), 60), server_hostname="store.test")

    def post(path: str, body: dict[str, str], **headers: str) -> Any:
        connection.request("POST", f"/v3/{path}", json.dumps(body), headers)
        return json.load(connection.getresponse())

    read = {"key": base64.b64encode(b"app/writes/1").decode()}
    assert "kvs" not in post("kv/range", read), "the certificate alone grants access"
    token = post("auth/authenticate", {"name": "patroni", "password": "secret"})["token"]
    assert post("kv/range", read, Authorization=token)["count"] == "1"
    connection.close()


def unguarded_scaling() -> None:
    print("apply `helm template` with existing Secrets, and add pods to a single member with kubectl")
    release = Release("keystead-applied")
    template = f"helm template {release.name} {CHART} --values values.yaml --set users=null"
    # The chart's certificates stand in for the user's own.
    rename = rf"sed 's/ client\./ tls./; s/name: {release.name}/name: own/'"
    run(f"{template} --show-only templates/secrets.yaml | {rename} | kubectl create --filename -")
    template += "".join(f",existingSecrets.{name}=own-{name}" for name in ["peer", "server", "admin"])
    run(f"{template},replicas=1 | kubectl apply --filename -")
    release.wait_for_members(1)
    release.keystead("put app/writes/1 1")
    release.scale(3)
    wait_until("an added pod waits", lambda: "does not join" in run(f"kubectl logs {release.name}-1"))
    release.scale(1)
    release.wait_for_members(1)
    run(f"{template},replicas=3 | kubectl apply --filename -")
    release.wait_for_members(3)

    print("lose the quorum by applying 1 replica, lose that pod's volume, and regain the quorum with kubectl")
    run(f"{template},replicas=1 | kubectl apply --filename -")
    wait_until("one pod is left", lambda: len(release.pod_ids()) == 1)
    pod = f"pod/{release.name}-0"
    wait_until("the pod has the settings of 1 replica", lambda: "envFrom" in get(pod)["spec"]["containers"][0])
    run(f"kubectl delete pvc/data-{release.name}-0 {pod}")
    wait_until("the empty pod waits", lambda: "may have a cluster" in run(f"kubectl logs {pod}"))
    release.scale(3)
    release.wait_for_members(3)
    release.assert_has({1})
    release.scale(0)


def aliases() -> None:
    print("upgrade an alias of the earlier chart, and add two more")
    parent = WORK / "parent"
    values = {"image": {"repository": "localhost/keystead", "tag": "test"}, "replicas": 1, "enabled": True}
    for chart, names in [(earlier_chart(), ["one"]), (CHART, ["one", "two", "three"])]:
        run(f"rm -rf {parent}; mkdir -p {parent}/charts; cp -r {chart} {parent}/charts")
        dependencies = [{"name": "keystead", "version": "*", "alias": it, "condition": f"{it}.enabled"} for it in names]
        metadata = {"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": dependencies}
        (parent / "Chart.yaml").write_text(json.dumps(metadata))
        (parent / "values.yaml").write_text(json.dumps(dict.fromkeys(names, values)))
        run(f"helm upgrade --install parent {parent} --wait")
    for name in names:
        selector = ",".join(map("=".join, get(f"service parent-{name}")["spec"]["selector"].items()))
        Release(f"parent-{name}", selector).wait_for_members(1)
    run("helm uninstall parent --wait")


def renaming() -> None:
    print("change and forget a name override")
    release = Release("keystead-named")
    release.install("--set replicas=1,fullnameOverride=first")
    for name in ["second", ""]:
        assert_refused(release.upgrade_command(f"--set fullnameOverride={name}"), "would start an empty cluster")
    release.uninstall()


def print_diagnostics() -> None:
    subprocess.run(["kubectl", "get", "pods,pvc,events"], check=False)
    for pod in run("kubectl get pods --output name").split():
        print(f"--- {pod}")
        subprocess.run(["kubectl", "logs", pod, "--all-containers", "--tail=40"], check=False)


PARTS = {part.__name__: part for part in [lifecycle, snapshots, unguarded_scaling, aliases, renaming, discovery]}

if __name__ == "__main__":
    try:
        run("kubectl apply --filename backup-claim.yaml")
        for selected in sys.argv[1:] or PARTS:
            PARTS[selected]()
    except Exception:
        print_diagnostics()
        raise
