"""Three members of etcd or Keystead, with the profile of an application that uses the keys below `app/`."""

import contextlib
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from member import Member, built, free_address
from testbed import until

NAMES = ["m1", "m2", "m3"]


@dataclass
class Deployment:
    members: list[Member]
    profile: Path

    def wait_for(self, member: Member) -> None:
        """Waits until the member serves a linearizable read."""
        read = keystead(f"--profile={self.profile}", f"--endpoints={member.endpoint}", "get", "app/key")
        until(lambda: subprocess.run(read, capture_output=True).returncode == 0, f"{member.name} to serve")


@contextlib.contextmanager
def deploy(command: list[str], parent: str | None, mtls: bool) -> Iterator[Deployment]:
    """A cluster that serves during the block. With `mtls` it has the certificates and the RBAC of `keystead init`."""
    with contextlib.ExitStack() as cleanup:
        scratch = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="keystead-bench-", dir=parent)))
        files = scratch / "cluster"
        peers = {name: f"{'https' if mtls else 'http'}://{free_address()}" for name in NAMES}
        if mtls:
            # Certificates contain no ports, so the members can listen on others.
            run("init", str(files), "127.0.0.1:2379", "127.0.0.1:2479", "127.0.0.1:2579")
            members = [secure_member(files / name, command, scratch, peers) for name in NAMES]
        else:
            members = [Member(name, command, scratch, peers) for name in NAMES]

        deployment = Deployment(members, files / "admin" if mtls else scratch)
        (deployment.profile / "endpoints").write_text("\n".join(member.endpoint for member in members))
        for member in members:
            cleanup.callback(member.kill)
            member.launch()
        for member in members:
            deployment.wait_for(member)

        if mtls:
            for words in ["user add root --no-password", "role add root", "user grant-role root root", "auth enable"]:
                run(f"--profile={deployment.profile}", *words.split())
            run("cert", "user", str(files), "app", "--prefix=app/")
            deployment.profile = files / "app"
        yield deployment


def secure_member(files: Path, command: list[str], scratch: Path, peers: dict[str, str]) -> Member:
    flags = [
        "--client-cert-auth",
        f"--trusted-ca-file={files}/ca.crt",
        "--peer-client-cert-auth",
        f"--peer-trusted-ca-file={files}/peer-ca.crt",
        f"--peer-cert-file={files}/peer.crt",
        f"--peer-key-file={files}/peer.key",
    ]
    return Member(files.name, command + flags, scratch, peers, (f"{files}/server.crt", f"{files}/server.key"))


def keystead(*arguments: str) -> list[str]:
    return [built("keystead", "KEYSTEAD_BIN"), *arguments]


def run(*arguments: str) -> None:
    subprocess.run(keystead(*arguments), check=True, stdout=subprocess.DEVNULL)
