"""A part of scenario.py: the chart's DNS and xDS servers, and a pod that registers itself, as the manual prints them."""

import json
import re
import shlex
import textwrap

from release import CHART, ROOT, Release, get, run, wait_until


def discovery() -> None:
    print("enable DNS and xDS, and register a pod")
    release = Release("keystead-registry")
    release.install("--set replicas=1")
    release.wait_for_members(1)
    for command in ["role add app", "user add worker --no-password", "user grant-role worker app"]:
        release.keystead(command)

    guide = (ROOT / "docs/discovery-servers.md").read_text().split("## On Kubernetes")[1]
    guide = guide.replace("keystead-", f"{release.name}-")
    for block in re.findall(r"```sh\n(.*?)```", guide, re.DOTALL):
        run(block.replace("keystead packaging/helm/keystead", f"{release.name} {CHART}"))
    start_pod(guide.split("```yaml\n")[1].split("```")[0])

    busybox = "kubectl exec registered --container application -- busybox"
    address, nameserver = get("pod registered")["status"]["podIP"], get(f"service {release.name}-dns")["spec"]
    lookup = f"{busybox} nslookup -type=a api.keystead. {nameserver['clusterIP']}"
    wait_until("DNS has the pod", lambda: address in run(lookup).split())

    bootstrap = json.loads(run(f"{busybox} sh -c 'echo $GRPC_XDS_BOOTSTRAP_CONFIG'"))
    assert bootstrap == json.loads(run(f"kubectl logs deployment/{release.name}-xds | grep xds_servers"))
    server = bootstrap["xds_servers"][0]["server_uri"].removeprefix("dns:///").replace(":", " ")
    wait_until("the pod reaches xDS", lambda: bool(run(f"{busybox} nc {server} -e busybox true && echo connected")))

    run("kubectl delete pod registered")
    assert not release.keystead("get services/ --prefix").strip()
    release.uninstall()


def start_pod(spec: str) -> None:
    """Adds an application, and what the `restricted` Pod Security Standard requires."""
    manifest = "apiVersion: v1\nkind: Pod\nmetadata: {name: registered}\nspec:\n" + textwrap.indent(spec, "  ")
    pod = json.loads(run(f"kubectl create --dry-run=client --output json --filename - <<< {shlex.quote(manifest)}"))
    application, register = pod["spec"]["containers"]
    script = "trap exit TERM; echo ok > /dev/shm/health; busybox httpd -f -p 8080 -h /dev/shm & wait"
    application.update(image="localhost/shell:test", command=["busybox", "sh", "-c", script])
    register.update(image="localhost/keystead:test")
    for container in (application, register):
        container["securityContext"] = {
            "runAsNonRoot": True,
            "runAsUser": 65532,
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        }
    run(f"kubectl create --filename - <<< {shlex.quote(json.dumps(pod))}")
    run("kubectl wait pod registered --for condition=Ready --timeout 5m")
