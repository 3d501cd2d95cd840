"""Hosts in network namespaces of their own, joined by a bridge. Nothing in them reaches the outside."""

import contextlib
import subprocess

import pytest
from terminal import TIMEOUT_SECS

# Keeps a namespace until its standard input closes.
HOLD = ["sh", "-c", "ip link set lo up && echo ready && exec cat"]
# The machine with the bridge, from which the reader works.
OWN_ADDRESS = "10.0.0.100"


class Network:
    """The network 10.0.0.0/24. Skips the test if the system cannot make it."""

    def __init__(self, cleanup: contextlib.ExitStack) -> None:
        self._cleanup = cleanup
        self._holders: dict[str, int] = {}
        try:
            self._hold(OWN_ADDRESS, ["unshare", "--user", "--map-root-user", "--net"])
            self.run(OWN_ADDRESS, "ip link add name switch type bridge && ip link add type veth")
        except (OSError, AssertionError):
            pytest.skip("hosts of their own need network namespaces, bridges, veth, ip and nsenter")
        self.run(OWN_ADDRESS, f"ip address add {OWN_ADDRESS}/24 dev switch && ip link set switch up")

    def entrance(self, address: str) -> list[str]:
        """Returns the words that run a command on a host, and creates the host if it is new."""
        if address not in self._holders:
            self._hold(address, [*self.entrance(OWN_ADDRESS), "unshare", "--net"])
            cable = f"ip link add name to{address} type veth peer name eth0 netns {self._holders[address]}"
            self.run(OWN_ADDRESS, f"{cable} && ip link set to{address} master switch up")
            self.run(address, f"ip address add {address}/24 dev eth0 && ip link set eth0 up")
        return ["nsenter", f"--target={self._holders[address]}", "--user", "--net", "--preserve-credentials"]

    def unplug(self, address: str) -> None:
        """Cuts a host off without a word to the others."""
        self.run(OWN_ADDRESS, f"ip link set to{address} down")

    def run(self, address: str, script: str) -> str:
        """Runs a shell script on a host, and returns its output."""
        command = [*self.entrance(address), "sh", "-c", script]
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECS, check=False)
        assert done.returncode == 0, done
        return done.stdout

    def _hold(self, address: str, unshare: list[str]) -> None:
        holder = subprocess.Popen([*unshare, *HOLD], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._cleanup.enter_context(holder)
        assert holder.stdout
        assert holder.stdout.readline() == b"ready\n"
        self._holders[address] = holder.pid
