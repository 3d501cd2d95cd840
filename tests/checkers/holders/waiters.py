"""Lets several clients wait in one queue of the server's Lock and Election services, of which any may leave.

A model of the queue predicts its keys after each step, and who may hold the lock. tests/checkers/holders/run starts it.
"""

import argparse
import os
import random
import sys
import time
from collections.abc import Callable

import testbed
from service_client import Gateway, Waiter

ALONE = "only the first entry of the queue is granted"
SERVED = "the first entry of the queue is granted"
ORDER = "the queue has exactly the waiting clients, in the order of their arrival"
# A bug in the server, and the rule that it must break.
PLANTED = {"win_after_predecessor": ALONE}

# A holder, a waiter that leaves, and waiters on both sides of it.
QUEUE_LENGTH = 5
# How long each state is observed. A wrong grant follows its cause within milliseconds.
OBSERVATION_SECS = 0.1
LIMIT_SECS = 60


class ViolationError(Exception):
    """Its text begins with the broken rule."""


class Queue:
    """The model of one queue, and the steps that change it together with the real one."""

    def __init__(self, cluster: testbed.Cluster, rng: random.Random) -> None:
        self._cluster, self._rng = cluster, rng
        self._gateway = Gateway(cluster.endpoints)
        self._entries: list[Waiter] = []
        # Their keys were removed while they waited, so their calls must fail.
        self._dropped: list[Waiter] = []

    def fill(self) -> None:
        while len(self._entries) < QUEUE_LENGTH:
            self._join(self._gateway.grant())

    def drain(self) -> None:
        while self._entries:
            self.release(0)
            self.check()
        require(SERVED, lambda: all(it.has_ended() for it in self._dropped), "a call waits in an empty queue")
        self.check()

    def check(self) -> None:
        expected = [it.key for it in self._entries]
        require(ORDER, lambda: self._gateway.queue() == expected, f"it must be {expected}")
        for first in self._entries[:1]:
            require(SERVED, first.has_ended, f"{first} still waits")
            if not first.grant:
                raise ViolationError(f"{SERVED}: {first} got {first.error}")
        time.sleep(OBSERVATION_SECS)
        for waiter in self._entries[1:] + self._dropped:
            if waiter.grant:
                raise ViolationError(f"{ALONE}: {waiter} was granted in {expected}")

    def release(self, place: int) -> None:
        """The holder unlocks or resigns, and a waiter closes its connection."""
        waiter = self._entries.pop(place)
        if place == 0:
            self._gateway.release(waiter)
        else:
            waiter.disconnect()

    def revoke(self, place: int) -> None:
        self._gateway.revoke(self._drop(place).lease)

    def delete(self, place: int) -> None:
        self._gateway.delete(self._drop(place).key)

    def rejoin(self, place: int) -> None:
        """The client queues again with its lease, and so with the same key. A late resignation must not remove that."""
        former = self._drop(place)
        self._gateway.delete(former.key)
        self.check()
        self._join(former.lease)
        if former.grant and former.service == "election":
            self._gateway.release(former)

    def compact(self, place: int) -> None:
        """The client leaves, and the history of that is compacted at once."""
        self.delete(place)
        self._gateway.compact()

    def restart(self, place: int) -> None:
        """The client's member is killed. Its waiters repeat their calls, and keep their places."""
        member = next(it for it in self._cluster.members if it.endpoint == self._entries[place].endpoint)
        member.kill()
        self._cluster.start()
        for waiter in self._entries[1:]:
            if waiter.endpoint == member.endpoint:
                waiter.ask()

    def _join(self, lease: int) -> None:
        waiter = Waiter(self._rng.choice(["lock", "election"]), self._rng.choice(self._cluster.endpoints), lease)
        self._entries.append(waiter)
        require(ORDER, lambda: waiter.key in self._gateway.queue(), f"{waiter} has no entry")

    def _drop(self, place: int) -> Waiter:
        waiter = self._entries.pop(place)
        if place > 0:
            self._dropped.append(waiter)
        return waiter


STEPS = [Queue.release, Queue.revoke, Queue.delete, Queue.rejoin, Queue.compact, Queue.restart]


def require(rule: str, condition: Callable[[], bool], otherwise: str) -> None:
    try:
        testbed.until(condition, limit_secs=LIMIT_SECS)
    except TimeoutError:
        raise ViolationError(f"{rule}: {otherwise}") from None


def play(options: argparse.Namespace) -> None:
    """Each pass takes every step at every place of a full queue, in a random order."""
    rng = random.Random(options.seed)
    cluster = testbed.Cluster(3, binary=options.etcd)
    for member in cluster.members:
        member.environment = {"KEYSTEAD_FAILPOINT": options.planted} if options.planted else {}
    with cluster:
        queue = Queue(cluster, rng)
        schedule = [(step, place) for step in STEPS for place in range(QUEUE_LENGTH)]
        for _ in range(options.passes):
            rng.shuffle(schedule)
            for step, place in schedule:
                if options.verbose:
                    print(step.__name__, place)
                queue.fill()
                queue.check()
                step(queue, place)
                queue.check()
            queue.drain()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--etcd", help="run on this etcd")
    parser.add_argument("--passes", type=int, default=2)
    parser.add_argument("--seed", type=int, default=os.environ.get("KEYSTEAD_SEED", 1))
    parser.add_argument("--planted", choices=PLANTED, help="succeed only if this bug is found")
    parser.add_argument("--verbose", action="store_true", help="print each step")
    options = parser.parse_args()
    try:
        play(options)
    except ViolationError as violation:
        if not options.planted or not str(violation).startswith(PLANTED[options.planted]):
            sys.exit(f"waiters: seed {options.seed} breaks the rule that {violation}")
        print(f"waiters: the planted bug {options.planted} was found")
    else:
        if options.planted:
            sys.exit(f"waiters: the planted bug {options.planted} was not found")
        print(f"waiters: {options.passes} passes of seed {options.seed} keep the rules")


if __name__ == "__main__":
    main()
