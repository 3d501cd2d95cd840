"""Prints the shortest TTL that survives each event: for the Rust client on Keystead, and for Go's clientv3 on etcd.

Locks of all TTLs are held at once, each by its own client. A TTL survives if no lock with it or a longer one is lost.
"""

import argparse
import time
from pathlib import Path

from deployments import Plain, Secure
from events import EVENTS, Event, World
from keepers import KEEPER, Keeper, write_profiles
from processes import KEYSTEAD, Scope, built_by
from topologies import TOPOLOGIES

# To a client, an upgrade is a restart.
MEASURED = [name for name, event in EVENTS.items() if not event.needs_earlier_release]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--events", nargs="+", choices=MEASURED, default=MEASURED)
    parser.add_argument("--ttls", nargs="+", type=int, default=[2, 3, 4, 5, 6, 8, 10, 15, 20, 30])
    parser.add_argument("--round-trip-ms", type=int, default=0)
    parser.add_argument("--clients", type=int, default=12, help="per TTL")
    options = parser.parse_args()
    oracle = built_by("KEYSTEAD_ORACLE", "tests/oracle/build")
    print("| event | clientv3 on etcd | Keystead |\n|---|---|---|")
    for name in options.events:
        event, theirs = EVENTS[name], "n/a"
        # etcd has neither standbys nor `keystead cert`.
        if not (event.needs_standby or event.needs_tls):
            theirs = measure(event, oracle / "etcd", [oracle / "concurrency", "-keep"], options)
        print(f"| {name.replace('-', ' ')} | {theirs} | {measure(event, KEYSTEAD, [KEEPER], options)} |", flush=True)


def measure(event: Event, server: Path, program: list[str | Path], options: argparse.Namespace) -> str:
    topology = next(name for name in ["members", "sites", "proxy"] if name in event.topologies)
    with Scope() as scope:
        kind = Secure if event.needs_tls else Plain
        deployment = kind(scope, server, has_standby=event.needs_standby)
        world = World(deployment, {topology: TOPOLOGIES[topology](deployment)})
        profiles = write_profiles(world, [options.round_trip_ms])
        keeper = Keeper(world, *program, ",".join(map(str, options.ttls)), *profiles * options.clients)
        event.happen(world)
        # clientv3 looks for expired leases once a second.
        time.sleep(max(options.ttls) + 1)
        longest_lost = max((int(failure.mode) for failure in keeper.failures()), default=0)
    surviving = [ttl for ttl in options.ttls if ttl > longest_lost]
    return f"{min(surviving)} s" if surviving else f"over {longest_lost} s"


if __name__ == "__main__":
    main()
