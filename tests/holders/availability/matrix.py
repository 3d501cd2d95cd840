"""Checks that no routine event costs a client with default settings its lock, or leaves its watches stale.

Each event happens to a new deployment, while the clients of all topologies, logins and round trips use it at once.
Without options it runs the whole matrix, which needs HAProxy, mount namespaces and an idle machine.
"""

import argparse
import collections
import itertools
import shutil
import sys
import tempfile
import time

from deployments import Clusters, Plain, Secure
from events import EVENTS, Event, World
from keepers import DEFAULT_TTL_SECS, KEEPER, Command, Keeper, write_profiles
from processes import KEYSTEAD, Scope, built_by
from topologies import TOPOLOGIES

DEPLOYMENTS: dict[str, type[Clusters]] = {"plain": Plain, "secure": Secure}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--events", nargs="+", choices=EVENTS, default=EVENTS)
    parser.add_argument("--topologies", nargs="+", choices=TOPOLOGIES, default=TOPOLOGIES)
    parser.add_argument("--deployments", nargs="+", choices=DEPLOYMENTS, default=DEPLOYMENTS)
    parser.add_argument("--round-trips-ms", nargs="+", type=int, default=[0, 60])
    parser.add_argument("--clients", type=int, default=4, help="of each mode, per topology, login and round trip")
    parser.add_argument("--no-commands", action="store_true", help="leave out `keystead lock`")
    options = parser.parse_args()
    passed = []
    for name, kind in itertools.product(options.events, options.deployments):
        event = EVENTS[name]
        topologies = [it for it in options.topologies if it in event.topologies]
        if topologies and (kind == "secure" or not event.needs_tls):
            with Scope() as scope:
                world = create_world(scope, DEPLOYMENTS[kind], event, topologies)
                passed.append(check(f"{name}, {kind}", world, event, options))
    if not passed:
        parser.error("these events do not apply to these topologies and deployments")
    return not all(passed)


def create_world(scope: Scope, kind: type[Clusters], event: Event, topologies: list[str]) -> World:
    binary = KEYSTEAD
    if event.needs_earlier_release:
        binary = built_by("KEYSTEAD_EARLIER_BIN", "tests/member/upgrade/build-earlier")
    deployment = kind(scope, binary, has_standby=event.needs_standby or "sites" in topologies)
    return World(deployment, {name: TOPOLOGIES[name](deployment) for name in topologies})


def check(title: str, world: World, event: Event, options: argparse.Namespace) -> bool:
    profiles = write_profiles(world, options.round_trips_ms)
    commands = [] if options.no_commands else [Command(world, profile) for profile in profiles]
    # A client without watches has only its renewals to notice a failure.
    modes = ["all", str(DEFAULT_TTL_SECS)]
    keeper = Keeper(world, KEEPER, ",".join(modes), *profiles * options.clients)
    event.happen(world)
    # A lease that is no longer renewed expires in this time.
    time.sleep(DEFAULT_TTL_SECS)
    failures = keeper.failures() + [failure for command in commands for failure in command.failures()]
    clients = len(profiles) * len(modes) * options.clients + len(commands)
    print(f"{title}: {len(failures)} of {clients} clients failed", flush=True)
    for failure, count in sorted(collections.Counter(failures).items()):
        print(f"  {count} x {failure.profile} ({failure.mode}): {failure.reason}")
    if failures:
        kept = tempfile.mkdtemp(prefix="keystead-availability-")
        for log in world.deployment.scope.directory.glob("*.log"):
            shutil.copy(log, kept)
        print(f"  the logs are in {kept}", flush=True)
    return not failures


if __name__ == "__main__":
    sys.exit(main())
