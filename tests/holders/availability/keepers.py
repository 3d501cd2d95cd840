"""The clients of a run: their profiles, `../programs/keeper.rs` and `keystead lock`."""

import itertools
import select
from collections.abc import Iterable
from pathlib import Path
from subprocess import PIPE, Popen
from typing import NamedTuple

from events import World
from processes import BUILT, KEYSTEAD

KEEPER = BUILT / "keeper"
DEFAULT_TTL_SECS = 10
# Enough for the first logins of a thousand users.
TIMEOUT_SECS = 600


class Failure(NamedTuple):
    profile: str
    mode: str
    reason: str


def write_profiles(world: World, round_trips_ms: Iterable[int]) -> list[Path]:
    """One profile for each topology, login and round trip. It links to its credentials, so it follows a renewal."""
    deployment, profiles = world.deployment, []
    for name, login, round_trip_ms in itertools.product(world.topologies, deployment.logins, round_trips_ms):
        profile = deployment.scope.directory / f"{name},{login},{round_trip_ms}ms"
        profile.mkdir()
        endpoints = world.topologies[name].endpoints(login, round_trip_ms)
        (profile / "endpoints").write_text("".join(f"{deployment.scheme}://{it}\n" for it in endpoints))
        if credentials := deployment.logins[login]:
            for file in set(credentials.iterdir()) - {credentials / "endpoints"}:
                (profile / file.name).symlink_to(file)
        profiles.append(profile)
    return profiles


class Keeper:
    """A keeper whose clients are ready."""

    def __init__(self, world: World, *command: str | Path) -> None:
        self._process = _start(world, *command)

    def failures(self) -> list[Failure]:
        output, errors = self._process.communicate(timeout=TIMEOUT_SECS)
        if self._process.returncode:
            raise RuntimeError(f"the keeper has failed: {errors}")
        return [Failure(*line.split(" ", 2)) for line in output.splitlines()]


class Command:
    """A running `keystead lock`. It gives up earlier than a library, because it must stop its command in time."""

    def __init__(self, world: World, profile: Path) -> None:
        self._name = profile.name
        arguments = ["lock", f"app/{profile.name}", "--", "sh", "-c", "echo ready; exec cat"]
        self._process = _start(world, KEYSTEAD, "--profile", profile, *arguments)

    def failures(self) -> list[Failure]:
        _, errors = self._process.communicate(timeout=TIMEOUT_SECS)
        return [Failure(self._name, "command", errors.strip())] if self._process.returncode else []


def _start(world: World, *command: str | Path) -> Popen[str]:
    wrapper = [word for topology in world.topologies.values() for word in topology.wrapper]
    process = world.deployment.scope.spawn("clients", *wrapper, *command, stdin=PIPE, stdout=PIPE, stderr=PIPE)
    assert process.stdout
    if not select.select([process.stdout], [], [], TIMEOUT_SECS)[0] or process.stdout.readline() != "ready\n":
        process.kill()
        raise RuntimeError(f"{command[0]} did not get ready: {process.communicate()[1]}")
    return process
