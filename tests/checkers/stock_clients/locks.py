"""Takes many lock holders through the routine events. It needs HAProxy, mount namespaces and an idle machine."""

import argparse
import collections
import itertools
import resource
import sys
from pathlib import Path

from deployments import DEPLOYMENTS, Plain, Secure
from events import EVENTS, Event, World
from keepers import DEFAULT_TTL_SECS, KEEPER, failures_through, lock_command, write_profiles
from members import KEYSTEAD, RESULTS, last_release, oracle
from scope import Scope
from topologies import TOPOLOGIES


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    commands, runs = parser.add_subparsers(dest="run", required=True), {"matrix": matrix, "logins": logins, "ttl": ttl}
    of_matrix, of_logins, of_ttl = (commands.add_parser(it, help=runs[it].__doc__).add_argument for it in runs)
    of_matrix("--events", nargs="+", choices=EVENTS, default=EVENTS)
    of_matrix("--topologies", nargs="+", choices=TOPOLOGIES, default=TOPOLOGIES)
    of_matrix("--deployments", nargs="+", choices=DEPLOYMENTS, default=DEPLOYMENTS)
    of_matrix("--round-trips-ms", nargs="+", type=int, default=[0, 60])
    of_matrix("--clients", type=int, default=4, help="of each mode, per topology, login and round trip")
    of_matrix("--no-commands", action="store_true", help="leave out `keystead lock`")
    of_logins("--clients", type=int, default=1000)
    of_logins("--users", type=int, default=1)
    of_logins("--members", type=int, default=1)
    of_logins("--no-tls", action="store_true", help="measure the logins without the TLS handshakes")
    # To a client, an upgrade is a restart.
    measured = [name for name, event in EVENTS.items() if not event.needs_earlier_release]
    of_ttl("--events", nargs="+", choices=measured, default=measured)
    of_ttl("--ttls", nargs="+", type=int, default=[2, 3, 4, 5, 6, 8, 10, 15, 20, 30])
    of_ttl("--round-trip-ms", type=int, default=0)
    of_ttl("--clients", type=int, default=12, help="per TTL")
    options = parser.parse_args()
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    return not runs[options.run](options)


def matrix(options: argparse.Namespace) -> bool:
    """Checks that no event costs a client with default settings its lock, or leaves its watches stale."""
    passed = []
    for name, kind in itertools.product(options.events, options.deployments):
        event = EVENTS[name]
        topologies = [it for it in options.topologies if it in event.topologies]
        if not topologies or (event.needs_tls and kind == "plain"):
            continue
        with Scope(RESULTS / "locks" / f"{name}-{kind}") as scope:
            binary = last_release() if event.needs_earlier_release else KEYSTEAD
            world = World(DEPLOYMENTS[kind](scope, binary), topologies, has_standby=event.needs_standby)
            profiles = write_profiles(world, options.round_trips_ms)
            commands = [] if options.no_commands else [lock_command(it) for it in profiles]
            # A client without watches has only its renewals to notice a failure.
            keeper = [KEEPER, f"all,{DEFAULT_TTL_SECS}", *profiles * options.clients]
            failures = failures_through(world, event, [*commands, keeper])
        clients = 2 * len(profiles) * options.clients + len(commands)
        print(f"{name}, {kind}: {len(failures)} of {clients} clients failed; the logs are in {scope.logs}", flush=True)
        for failure, count in sorted(collections.Counter(failures).items()):
            print(f"  {count} x {failure}")
        passed.append(not failures)
    assert passed, "these events do not apply to these topologies and deployments"
    return all(passed)


def logins(options: argparse.Namespace) -> bool:
    """Checks that a rolling restart costs no lock, although all clients then log in with their passwords."""
    with Scope(RESULTS / "locks/logins") as scope:
        world = World((Plain if options.no_tls else Secure)(scope, KEYSTEAD, options.members))
        users = world.deployment.add_password_users([f"user-{number}" for number in range(options.users)])
        profiles = itertools.islice(itertools.cycle(users), options.clients)
        lost = len(failures_through(world, EVENTS["rolling-restart"], [[KEEPER, str(DEFAULT_TTL_SECS), *profiles]]))
    print(f"{lost} of {options.clients} clients lost their locks (users: {options.users}, members: {options.members})")
    return not lost


def ttl(options: argparse.Namespace) -> bool:
    """Prints the TTL from which no lock is lost in each event: for clientv3 on etcd, and the Rust client on Keystead."""

    def shortest(event: Event, server: Path, *program: str | Path) -> str:
        topology = next(name for name in ["members", "sites", "proxy"] if name in event.topologies)
        with Scope(RESULTS / "locks/ttl") as scope:
            world = World((Secure if event.needs_tls else Plain)(scope, server), [topology])
            profiles = write_profiles(world, [options.round_trip_ms]) * options.clients
            keeper = [*program, ",".join(map(str, options.ttls)), *profiles]
            # clientv3 looks for expired leases once a second.
            failures = failures_through(world, event, [keeper], max(options.ttls) + 1)
        longest_lost = max((int(failure.split()[1]) for failure in failures), default=0)
        return next((f"{it} s" for it in sorted(options.ttls) if it > longest_lost), f"over {longest_lost} s")

    print("| event | clientv3 on etcd | Keystead |\n|---|---|---|")
    for name in options.events:
        event, theirs = EVENTS[name], "n/a"
        # etcd has neither standbys nor `keystead cert`.
        if not (event.needs_standby or event.needs_tls):
            theirs = shortest(event, oracle("etcd"), oracle("concurrency"), "-keep")
        print(f"| {name.replace('-', ' ')} | {theirs} | {shortest(event, KEYSTEAD, KEEPER)} |", flush=True)
    return True


if __name__ == "__main__":
    sys.exit(main())
