"""Three members of etcd or Keystead, with the profile of an application that uses the keys below `app/`."""

import contextlib
import tempfile
from collections.abc import Iterator
from pathlib import Path

import testbed
from member import Member, built, free_address

NAMES = ["m1", "m2", "m3"]


class Deployment(testbed.Deployment):
    """Adds the processes to measure."""

    members: list[Member]

    def wait_for(self, member: Member) -> None:
        """Waits until the member serves a linearizable read."""
        self.run("get app/key", [member.endpoint], repeat=True)


@contextlib.contextmanager
def deploy(command: list[str], parent: str | None, mtls: bool) -> Iterator[Deployment]:
    """A cluster that serves during the block. With `mtls` it has the certificates and the RBAC of `keystead init`."""
    with contextlib.ExitStack() as cleanup:
        scratch = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="keystead-bench-", dir=parent)))
        deployment = Deployment(scratch / "cluster", built("keystead", "KEYSTEAD_BIN"))
        peers = {name: f"{'https' if mtls else 'http'}://{free_address()}" for name in NAMES}
        if mtls:
            # Certificates contain no ports, so the members can listen on others.
            deployment.init(["127.0.0.1:2379", "127.0.0.1:2479", "127.0.0.1:2579"])
            members = [secure_member(deployment.directory / name, command, scratch, peers) for name in NAMES]
        else:
            members = [Member(name, command, scratch, peers) for name in NAMES]

        deployment.members = members
        deployment.write_profile("admin", [member.endpoint for member in members])
        for member in members:
            cleanup.callback(member.kill)
            member.launch()
        for member in members:
            deployment.wait_for(member)

        if mtls:
            for words in ["user add root --no-password", "role add root", "user grant-role root root", "auth enable"]:
                deployment.run(words)
        deployment.profile = deployment.add_user("app") if mtls else deployment.admin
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
