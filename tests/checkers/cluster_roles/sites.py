"""Two sites of `keystead init`, the application that reads and writes at both, and the invariants of their procedures.

The checker knows which site the operator means to be the primary, and when a procedure may have lost writes. It knows
nothing of what the procedures do.
"""

import contextlib
import json
import re
import time
from collections.abc import Callable, Iterator
from functools import partial
from math import inf

from gateway import Json, encode, prefixed, state_of, transaction
from host import Host
from ledger import CURRENT, FENCED, NO_LOSS, ONE_PRIMARY, PREFIX, PROGRESS, TERMS, WHOLE_STATE, BrokenRule, Write
from observer import SETTLE_SECS, Observer
from programs import ORACLE, Machine, keystead, run
from site_clients import PATIENCE, SERVICE, GoWatch, LockHolder, Resolver
from testbed import Deployment

# The user without a password. The resolver and the checker's own calls have one.
WORKER = "worker"
HAS_GO = (ORACLE / "etcdctl").exists()
# After this time without its source, a standby ends the watches that require a leader.
DETACHED_SECS = 30
# No lease of the checker expires during a run.
LEASE_TTL_SECS = 36_000
# Why a standby may be unable even to notice that its source has lost data.
STRANDED = re.compile("points to another cluster|the source refuses this member")


class Site:
    def __init__(self, name: str, profile: str, hosts: list[Host]) -> None:
        self.name = name
        # The name of the site in the deployment.
        self.profile = profile
        self.hosts = hosts
        # The hosts that a recovery has not dropped.
        self.members = list(hosts)
        # `follows`, `held` or `stranded` for a standby at the last check. A site that is down is `lost` if it was
        # the primary, or `retired` if its recovery was refused or warned of.
        self.state = "follows"
        # How many losses had happened when it last knew its source's revision.
        self.known_losses = 0
        # How many had happened when its first member was stopped, if that is still down.
        self.absent_since: int | None = None

    def __str__(self) -> str:
        return self.name

    @property
    def running(self) -> list[Host]:
        return [host for host in self.members if host.runs and not host.is_frozen]


class Sites(Observer):
    # Many runs share a machine, and a procedure takes seconds.
    look_interval_secs = 0.5

    def __init__(self, machine: Machine, seed: int) -> None:
        super().__init__(machine, seed)
        self.deployment = Deployment(machine.directory / "cluster", options=PATIENCE)
        self.worker = self.deployment.directory / WORKER
        # The primary, as the operator sees it, and then the other site.
        self.sites: list[Site] = []
        self.losses = 0
        self.highest_revision = 0
        # A former primary runs, so the guarantees are suspended there.
        self.is_split = False
        self.is_cut = False
        self.resolver = Resolver("resolver", machine)
        self.go_watch = GoWatch("go-watch", machine)
        self.holder = LockHolder("holder", machine)
        # The service's address, and the revision that has published it.
        self.address, self.published = "", 0
        self._may_fork = False
        self._forks: set[Write] = set()
        self._tip = self.ledger.empty
        self._heads: dict[Host, Write] = {}
        self._terms: dict[str, int] = {}
        # The checker's leases, each with the number of losses before its grant.
        self._leases: dict[int, int] = {}
        # The holder's token, and the number of losses before it was first seen.
        self._held_since = (0, 0)
        self._cluster_ids: set[str] = set()

    @property
    def primary(self) -> Site:
        return self.sites[0]

    @property
    def other(self) -> Site:
        return self.sites[1]

    def lose_writes(self) -> None:
        """The primary is about to start or to be promoted with a command that says that writes may be lost."""
        self.losses += 1
        self._may_fork = True

    def forget(self, host: Host) -> None:
        """The operator has replaced the host's data."""
        self._heads.pop(host, None)

    def command(self, site: Site, *arguments: object) -> list[str]:
        return keystead(*PATIENCE, "--profile", self.deployment.directory / site.profile, *arguments)

    def status(self, site: Site) -> Json:
        status: Json = json.loads(run(self.command(site, "standby", "status", "-w", "json")).stdout or "{}")
        return status

    @contextlib.contextmanager
    def continuing(self) -> Iterator[None]:
        """Notes a broken rule and goes on, so that one bug does not hide the next."""
        try:
            yield
        except BrokenRule as error:
            if error.rule in (ONE_PRIMARY, PROGRESS) or self.machine.has_hit_bug():
                raise
            if all(earlier.rule != error.rule for earlier in self.broken):
                self.note(f"    {error}")
                self.broken.append(error)

    # What the application does all the time

    def look(self) -> None:
        for site in self.sites:
            for host in site.hosts:
                if reason := host.exit_reason():
                    raise BrokenRule(PROGRESS, f"{host} has stopped with {reason}")
            # Without a quorum, calls would only wait.
            if 2 * len(site.running) > len(site.members):
                with self.continuing():
                    self._visit(site, self._rng.choice(site.running))
        self._look_at_holder()

    def _visit(self, site: Site, host: Host) -> None:
        response = host.call("kv/range", **prefixed(PREFIX), serializable=True)
        if response is None:
            return
        head, before = self.ledger.identify(state_of(response), host.name, WHOLE_STATE), self._heads.get(host)
        self._heads[host] = head
        if head.committed == inf:
            self.ledger.commit(head, time.monotonic(), head in self._forks)
        # A log records a commit only with its next entry, so a member that was killed may lack the last write at first.
        if before and not head.includes(before.parent or before):
            raise BrokenRule(WHOLE_STATE, f"{host} had {before}, and has dropped it for {head}")
        self._write(site, host, head)

    def _write(self, site: Site, host: Host, head: Write) -> None:
        write = self.ledger.draft(head, host.name, 0)
        if self._may_fork and site is self.primary:
            self._forks.add(write)
        response = host.call("kv/txn", **transaction(write, head))
        if not (response and response.get("succeeded")):
            return
        self.ledger.commit(write, time.monotonic(), write in self._forks)
        self.counts["writes"] += 1
        if self.is_split and site is not self.primary:
            return
        tip, self._tip = self._tip, write
        self._may_fork &= site is not self.primary
        if write not in self._forks and not write.includes(tip):
            raise BrokenRule(ONE_PRIMARY, f"{tip} was acknowledged, and {host} has accepted {write} without it")
        self._acknowledge(host, response["header"])

    def _acknowledge(self, host: Host, header: Json) -> None:
        """Checks the header of a write as a fenced resource and as Patroni would."""
        revision, highest = int(header["revision"]), self.highest_revision
        self.highest_revision = max(revision, highest)
        self._cluster_ids.add(header["cluster_id"])
        known = self._terms.get(header["cluster_id"], 0)
        # A site that is demoted before it responds gives no term. Patroni then compares nothing.
        term = int(header.get("raft_term", known))
        self._terms[header["cluster_id"]] = max(term, known)
        with self.continuing():
            if term < known:
                raise BrokenRule(TERMS, f"{host} responds in term {term}, after {known}")
        if revision <= highest:
            raise BrokenRule(FENCED, f"{host} gives out the revision {revision} after {highest}")

    def _look_at_holder(self) -> None:
        if not self.address:
            return
        with self.continuing():
            self.holder.check_token()
        if self.holder.token != self._held_since[0]:
            self._held_since = (self.holder.token, self.losses)
            self.counts["lock holders"] += bool(self.holder.token)
        if not self.holder.runs and self.primary.running and not self.is_split:
            self.holder.start(self.worker)

    # What must hold after each procedure

    def publish(self) -> None:
        """Gives the service a new address."""
        self.counts["addresses"] += 1
        address = f"10.0.0.{self.counts['addresses']}:80"
        response = self.call("kv/put", key=encode(f"{SERVICE}/one"), value=encode(json.dumps({"Addr": address})))
        self.address, self.published = address, int(response["header"]["revision"])

    def check(self) -> None:
        newest, is_first = len(self.ledger.writes), not self.address
        self.expect(lambda: self._tip.number >= newest, f"{self.primary} accepts no write")
        self.publish()
        if is_first:
            self.resolver.start(self.deployment.profile)
            self._restart_go_watch()
        checks: list[Callable[[], None]] = [
            self._check_leases,
            partial(self.check_eventually, FENCED, self._unaware_holder),
            partial(self.check_eventually, NO_LOSS, self._unaware_standby),
            partial(self.check_eventually, CURRENT, self._stale_reader),
            partial(self.check_eventually, CURRENT, self._stale_watcher, DETACHED_SECS + SETTLE_SECS),
        ]
        for check in checks:
            with self.continuing():
                check()
        self.counts["Go watches that were current" if self.go_watch.runs else "Go watches that were told"] += HAS_GO
        self._restart_go_watch()

    def call(self, method: str, **request: object) -> Json:
        """Calls the primary until it responds."""
        response: Json = {}

        def succeeds() -> bool:
            nonlocal response
            response = self._rng.choice(self.primary.running).call(method, **request) or {}
            return bool(response) and "error" not in response

        self.expect(succeeds, f"{method} fails at {self.primary}")
        return response

    def _restart_go_watch(self) -> None:
        if HAS_GO and not self.go_watch.runs:
            self.go_watch.start(self.worker, self.published)

    def _check_leases(self) -> None:
        """A loss ends all earlier leases for good, and nothing else ends any."""
        self._leases[int(self.call("lease/grant", TTL=LEASE_TTL_SECS)["ID"])] = self.losses
        for lease, losses in self._leases.items():
            is_renewed = int(self.call("lease/keepalive", ID=lease)["result"].get("TTL", 0)) > 0
            if is_renewed and losses < self.losses:
                raise BrokenRule(FENCED, f"{self.primary} renews the lease {lease:x} from before its lost writes")
            if not is_renewed and losses == self.losses:
                raise BrokenRule(NO_LOSS, f"{self.primary} has ended the lease {lease:x}")

    def _unaware_holder(self) -> str | None:
        token, losses = self._held_since
        is_unaware = token and losses < self.losses and self.holder.runs and self.holder.token == token
        return f"the holder of the token {token} has not learned that its lock is lost" if is_unaware else None

    def _unaware_standby(self) -> str | None:
        """A standby follows its source, or says why it cannot."""
        site = self.other
        if not site.running or self.is_cut:
            return None
        status = self.status(site)
        if status.get("held"):
            self.counts["holds"] += site.state != "held"
            site.state = "held"
        elif status.get("role") == "standby" and status["revision"] >= self.published and not status["problem"]:
            site.state = "follows"
        elif self.losses > site.known_losses and STRANDED.search(status.get("problem") or ""):
            site.state = "stranded"
            return None
        else:
            return f"{site} neither follows {self.primary} nor is held: {status}"
        if (status["source_revision"] or 0) < self.published:
            return f"{site} does not know the revision of its source: {status}"
        site.known_losses = self.losses
        return None

    def _stale_reader(self) -> str | None:
        """A held standby misses later revocations, so it serves no application."""
        for host in self.other.running if self.other.state == "held" else []:
            if host.call("kv/range", **prefixed(PREFIX), serializable=True):
                return f"{host} is held, and serves the application"
        return None

    def _stale_watcher(self) -> str | None:
        if self.go_watch.runs and not self.go_watch.has_seen(self.address):
            return f"Go's watch has neither ended nor seen {self.address}"
        if HAS_GO and not (self.go_watch.runs or self.go_watch.is_told):
            return f"Go's watch has failed: {self.go_watch.lines[-3:]}"
        # A resolver moves to another cluster id only when all endpoints that have a say agree on it.
        is_excused = len(self._cluster_ids) > 1 and self.resolver.is_warned
        if self.resolver.address != self.address and not is_excused:
            return f"the resolver has {self.resolver.address} instead of {self.address}"
        return None
