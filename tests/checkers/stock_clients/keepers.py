"""The lock holders of a run: their profiles, `../holders/programs/keeper.rs` and `keystead lock`."""

import itertools
import select
import time
from collections.abc import Iterable, Sequence
from pathlib import Path
from subprocess import PIPE, Popen

from events import Event, World
from members import BUILT, KEYSTEAD

KEEPER = BUILT / "keeper"
DEFAULT_TTL_SECS = 10
# Enough for the first logins of a thousand users.
TIMEOUT_SECS = 600

Command = Sequence[str | Path]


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


def lock_command(profile: Path) -> Command:
    """It gives up earlier than a library, because it must stop its command in time."""
    return [KEYSTEAD, "--profile", profile, "lock", f"app/{profile.name}", "--", "sh", "-c", "echo ready; exec cat"]


def failures_through(world: World, event: Event, holders: list[Command], ttl_secs: int = DEFAULT_TTL_SECS) -> list[str]:
    """Returns `PROFILE MODE REASON` for each client that has failed."""
    processes, failures = [_start(world, *it) for it in holders], []
    event.happen(world)
    # A lease that is no longer renewed expires in this time.
    time.sleep(ttl_secs)
    for command, process in reversed(list(zip(holders, processes, strict=True))):
        output, errors = process.communicate(timeout=TIMEOUT_SECS)
        failures += [f"{command[2]} command {errors.strip()}"] if process.returncode else output.splitlines()
    return failures


def _start(world: World, *command: str | Path) -> Popen[str]:
    wrapper = [word for topology in world.topologies.values() for word in topology.wrapper]
    process = world.deployment.scope.spawn("clients", *wrapper, *command, stdin=PIPE, stdout=PIPE, stderr=PIPE)
    assert process.stdout
    if not select.select([process.stdout], [], [], TIMEOUT_SECS)[0] or process.stdout.readline() != "ready\n":
        process.kill()
        raise RuntimeError(f"{command[0]} did not get ready: {process.communicate()[1]}")
    return process
