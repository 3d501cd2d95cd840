"""Restarts the members of a cluster in turn, under clients that log in with passwords and hold locks.

Prints how many lose their lock, and fails if any does.
"""

import argparse
import resource
import sys
import time

from deployments import Plain, Secure
from events import World, restart_members
from keepers import DEFAULT_TTL_SECS, KEEPER, Keeper
from processes import KEYSTEAD, Scope


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clients", type=int, default=1000)
    parser.add_argument("--users", type=int, default=1)
    parser.add_argument("--members", type=int, default=1)
    parser.add_argument("--no-tls", action="store_true", help="measure the logins without the TLS handshakes")
    options = parser.parse_args()
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    with Scope() as scope:
        deployment = (Plain if options.no_tls else Secure)(scope, KEYSTEAD, has_standby=False, size=options.members)
        world = World(deployment, {})
        users = deployment.add_password_users([f"user-{number}" for number in range(options.users)])
        profiles = [users[number % len(users)] for number in range(options.clients)]
        keeper = Keeper(world, KEEPER, str(DEFAULT_TTL_SECS), *profiles)
        restart_members(world)
        time.sleep(DEFAULT_TTL_SECS)
        lost = len(keeper.failures())
    print(f"{lost} of {options.clients} clients lost their locks (users: {options.users}, members: {options.members})")
    return lost > 0


if __name__ == "__main__":
    sys.exit(main())
