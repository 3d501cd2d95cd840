"""What the operator of two sites does, and the faults. All commands are from the manual.

A step's first word names a method of `SiteSteps`, and the others are its arguments. `a` and `b` are the sites.
"""

import json
import re
import shutil
import subprocess
import time
from pathlib import Path

from backup_agent import restore_newest
from fencing import LOCKS
from histories import ALERTS
from host import SETTINGS, USER, Host
from ledger import BACKED_UP, CURRENT, ONE_PRIMARY, PREFIX, PROGRESS, UNDISTURBED, BrokenRule
from observer import SETTLE_SECS
from programs import TIMEOUT_SECS, keystead, metric, run
from site_clients import PATIENCE, SERVICES, GoWatch
from sites import DETACHED_SECS, HAS_GO, WORKER, Site, Sites
from testbed import Relay, free_port

# What the agent logs if the cluster has another id, and does not descend from the backup.
REFUSAL = "its own directory or prefix"


class SiteSteps:
    def __init__(self, world: Sites) -> None:
        self.world = world
        # The last snapshot, unless members have changed since: a restore would lack their users.
        self.snapshot: Path | None = None
        self._deployment = world.deployment
        self._directory = world.machine.directory
        # The other site reaches each host through its link.
        self._links: dict[Host, Relay] = {}
        self._agent: subprocess.Popen[str] | None = None
        self._agent_port = free_port()
        self._backup = self._directory / "backup"
        self._may_need_new_backup = False
        self._standby_watch = GoWatch("standby-watch", world.machine)

    def take(self, step: str) -> None:
        self.world.note(step)
        verb, *words = step.split()
        sites = {site.name: site for site in self.world.sites}
        getattr(self, verb)(*(sites.get(word, word) for word in words))
        self.world.counts["steps"] += 1

    # Procedures

    def sites(self, *sizes: str) -> None:
        """Creates the primary `a` and the standby `b` with these numbers of members, and starts the backup agent."""
        world, directory = self.world, self._deployment.directory
        for name, profile, size in zip("ab", ("admin", "dr"), sizes, strict=True):
            hosts = [Host(f"{name}{number + 1}", world.machine, self._deployment) for number in range(int(size))]
            self._links |= {host: world.machine.relay(host.endpoint) for host in hosts}
            world.sites.append(Site(name, profile, hosts))
        first, second = world.sites

        self._deployment.init(host.address for host in first.hosts)
        for member in self._deployment.member_names():
            with self._deployment.configuration(member).open("a") as config:
                config.write(SETTINGS)
        self._install(first.hosts, self._deployment.member_names())
        self.start(first)
        prefixes = [f"--prefix={prefix}" for prefix in (PREFIX, LOCKS, SERVICES)]
        for user in ([USER, *prefixes, "--gateway"], [WORKER, *prefixes], ["backup", "--role=root"]):
            self._must(run(self._deployment.as_admin("cert", "user", directory, *user)))

        self._create_standby(second)
        for host in first.hosts:
            host.kill()
            shutil.copytree(directory / host.member, host.directory, dirs_exist_ok=True)
            self._use_links(host)
        self.start(first)
        self._start_agent()
        self.check()

    def switch(self) -> None:
        """A planned promotion."""
        self._must(self._operate(self.world.command(self.world.other, "standby", "promote")))
        self.world.sites.reverse()
        self.world.other.state, self.world.other.known_losses = "follows", self.world.losses
        self.world.counts["switchovers"] += 1

    def force(self) -> None:
        """Gives up the primary, which is down, for the standby."""
        world = self.world
        world.sites.reverse()
        # The agent may have been given a new location for a restored cluster that this standby never followed.
        self._may_need_new_backup |= world.primary.state != "follows" and self._backup.name.endswith("+")
        world.other.state = "lost"
        self._force()

    def recover(self, site: Site) -> None:
        """Recovers the first member of a site that is down. It is a mistake if the other site has taken over."""
        world, survivor = self.world, site.hosts[0]
        known_losses = world.losses if site.absent_since is None else site.absent_since
        command = run(keystead("recover", "--config-file", survivor.config, "--yes"))
        if not world.record(command):
            if site is world.primary or "has taken over" not in command.stderr:
                raise BrokenRule(PROGRESS, f"{site} cannot be recovered: {command.stderr}")
            site.state = "retired"
            world.counts["refused recoveries"] += 1
            return
        site.members, site.absent_since, site.known_losses = [survivor], None, known_losses
        if site is not world.primary and "cannot ask" in command.stderr:
            # The operator heeds the warning, and does not start the member.
            site.state = "retired"
            world.counts["warnings of an unchecked site"] += 1
            return
        if site is world.primary:
            world.lose_writes()
        else:
            site.state = "follows"
        self.start(site)
        world.counts["recoveries"] += 1

        world.expect(lambda: world.status(site), f"{site} does not start")
        is_primary = world.status(site)["role"] == "primary"
        if is_primary and site is not world.primary:
            raise BrokenRule(ONE_PRIMARY, f"{site} was recovered as a primary, although {world.primary} has taken over")
        if not is_primary and site is world.primary:
            # The survivor has missed the promotion of its own site.
            self._force()

    def save(self) -> None:
        self.snapshot = self._directory / "snapshot.db"
        self._must(self._operate(self.world.command(self.world.primary, "snapshot", "save", self.snapshot)))

    def restore(self, origin: str) -> None:
        """Restores all members of the primary, which is down, from the `backup` or the `snapshot`."""
        world, site, file = self.world, self.world.primary, self.snapshot
        if origin == "backup":
            file = self._directory / "restored.db"
            self._must(self._extract(file))
        self._may_need_new_backup |= origin == "snapshot"
        revision = max(int(time.time()) * 10_000, world.highest_revision + 10_000)
        self._install(site.hosts)
        for host in site.hosts:
            restore = ["snapshot", "restore", file, "--config-file", host.config, "--bump-to-revision", revision]
            self._must(run(keystead(*restore)))
        site.members, site.absent_since = list(site.hosts), None
        world.lose_writes()
        self.start(site)
        world.counts["restores"] += 1

    def rebuild(self) -> None:
        """Replaces the other site with a new standby."""
        site = self.world.other
        self.kill(site)
        self._create_standby(site, "--replace")
        site.state, site.known_losses = "follows", self.world.losses
        self.snapshot = None
        self.world.counts["rebuilt sites"] += 1

    def replace(self, site: Site) -> None:
        """Replaces the members that a recovery has dropped, or else the first one."""
        for host in [host for host in site.hosts if host not in site.members] or site.hosts[:1]:
            host.kill()
            before = self._deployment.member_names()
            words = ["cert", "member", self._deployment.directory, host.address, "--replace", host.member]
            self._must(self._operate(self._deployment.as_admin(*words)))
            self._install([host], self._deployment.member_names() - before)
            host.start()
            self.world.expect(lambda: self._has_only_voters(site), f"a learner of {site} is not promoted")
            site.members += [] if host in site.members else [host]
            self.world.counts["replacements"] += 1
        site.absent_since, self.snapshot = None, None

    def demote(self) -> None:
        """The lost primary returns, and the operator ends the split brain when it is reported."""
        world, site = self.world, self.world.other
        world.is_split = True
        self.start(site)
        world.expect(self._is_split_reported, "the split brain is not reported")
        self._must(self._operate(world.command(site, "standby", "demote")))
        world.is_split, site.state = False, "follows"
        world.counts["split brains"] += 1

    # Faults

    def lag(self, site: Site) -> None:
        """Stops the first member. It misses everything until it is the survivor of a recovery."""
        site.hosts[0].kill()
        site.absent_since = self.world.losses if site is self.world.primary else site.known_losses

    def kill(self, site: Site) -> None:
        for host in site.hosts:
            host.kill()

    def start(self, site: Site) -> None:
        for host in site.members:
            if not host.runs and (host is not site.hosts[0] or site.absent_since is None):
                host.start()

    def cut(self) -> None:
        """The sites cannot reach each other. Clients reach both."""
        self.world.is_cut = True
        for link in self._links.values():
            link.set("refuse")

    def stall(self) -> None:
        self.world.is_cut = True
        for link in self._links.values():
            link.stall()

    def freeze(self, site: Site) -> None:
        for host in site.hosts:
            host.freeze(True)

    def heal(self) -> None:
        self.world.is_cut = False
        for host, link in self._links.items():
            link.heal()
            host.freeze(False)

    # Waiting and checking

    def pause(self, secs: str) -> None:
        self.world.wait(lambda: False, float(secs))

    def check(self) -> None:
        self.world.check()
        with self.world.continuing():
            self._check_backup()

    def attach(self) -> None:
        """Starts a Go watch that knows only the standby."""
        world, watch = self.world, self._standby_watch
        if HAS_GO and not watch.runs:
            watch.start(world.worker, world.published, [host.endpoint for host in world.other.running])
            world.expect(lambda: watch.has_seen(world.address), "the standby serves no watch")

    def stays(self) -> None:
        """The watch at the standby has outlasted the last fault."""
        world, watch = self.world, self._standby_watch
        if HAS_GO:
            world.expect(lambda: watch.has_seen(world.address) or not watch.runs, "the watch at the standby is stale")
            if not watch.runs:
                raise BrokenRule(UNDISTURBED, f"the watch at the standby has ended: {watch.lines[-2:]}")
            world.counts["watches that outlasted a fault"] += 1

    def leaves(self) -> None:
        """The standby has lost its source. It ends the watch, and still serves reads."""
        world, watch = self.world, self._standby_watch
        if not world.wait(lambda: not watch.runs, DETACHED_SECS + SETTLE_SECS):
            raise BrokenRule(CURRENT, "the standby has lost its source, and keeps a watch that requires a leader")
        read = world.command(world.other, "get", SERVICES, "--prefix", "--consistency=s")
        self._must(run(read))

    def _check_backup(self) -> None:
        """A plain restore must have the address that was published last."""
        world, file = self.world, self._directory / "trial.db"

        def staleness() -> str | None:
            log = (self._directory / "agent.log").read_text()
            if self._may_need_new_backup and REFUSAL in log:
                self._backup = self._backup.with_name(f"{self._backup.name}+")
                self._start_agent()
                world.counts["new backup locations"] += 1
            # A restore is expensive, so it waits for the agent's promise.
            is_promised = (metric(self._agent_port, "keystead_backup_revision") or 0) >= world.published
            if is_promised and self._extract(file).returncode == 0 and world.address.encode() in file.read_bytes():
                return None
            return f"a restore lacks {world.address}, and the agent logs: {log[-400:]}"

        world.check_eventually(BACKED_UP, staleness, TIMEOUT_SECS)
        self._may_need_new_backup = False

    def _start_agent(self) -> None:
        if self._agent:
            self._agent.kill()
            self._agent.wait()
            (self._directory / "agent.log").rename(self._backup.with_suffix(".log"))
        profile, http = self._deployment.directory / "backup", f"--http=127.0.0.1:{self._agent_port}"
        command = keystead(*PATIENCE, "--profile", profile, "backup", "run", self._backup, http)
        self._agent = self.world.machine.serve("agent", command)

    def _extract(self, file: Path) -> subprocess.CompletedProcess[str]:
        file.unlink(missing_ok=True)
        return restore_newest(self._backup, "--snapshot-file", file)

    def _force(self) -> None:
        world = self.world
        command = world.command(world.primary, "standby", "promote", "--force")
        world.lose_writes()
        self._must(self._operate(command))
        world.counts["forced promotions"] += 1

    def _create_standby(self, site: Site, *flags: str) -> None:
        before, addresses = self._deployment.member_names(), [host.address for host in site.hosts]
        words = ["cert", "standby", self._deployment.directory, site.profile, *addresses, *flags]
        self._must(run(self._deployment.as_admin(*words)))
        self._install(site.hosts, (self._deployment.member_names() - before) or None)
        site.members, site.absent_since = list(site.hosts), None
        self.start(site)

    def _install(self, hosts: list[Host], members: set[str] | None = None) -> None:
        """Copies the members' directories to empty volumes. New `members` take the place of the former ones."""
        for host in hosts:
            for member in members or ():
                if f"advertise-client-urls: '{host.endpoint}'" in self._deployment.configuration(member).read_text():
                    host.member = member
            host.install(self._deployment.directory / host.member)
            self._use_links(host)
            self.world.forget(host)

    def _use_links(self, host: Host) -> None:
        links = {other.address: link.address for other, link in self._links.items()}

        def through_links(line: re.Match[str]) -> str:
            return re.sub(r"[\d.]+:\d+", lambda address: links[address[0]], line[0])

        host.config.write_text(re.sub("(?m)^standby-of:.*", through_links, host.config.read_text()))

    def _is_split_reported(self) -> bool:
        self.pause("1")
        status = run(keystead("--profile", self._deployment.directory / "backup", "status"))
        return status.returncode != 0 and any(alert in status.stdout for alert in ALERTS)

    def _has_only_voters(self, site: Site) -> bool:
        self.pause("1")
        listed = run(self.world.command(site, "member", "list", "-w", "json")).stdout
        return bool(listed) and not any(member.get("isLearner") for member in json.loads(listed)["members"])

    def _operate(self, command: list[str]) -> subprocess.CompletedProcess[str]:
        """Runs a command while the application goes on."""
        process = self.world.machine.begin(command)
        self.world.wait(lambda: process.poll() is not None, 2 * TIMEOUT_SECS)
        process.kill()
        output, errors = process.communicate()
        return subprocess.CompletedProcess(command, process.returncode, output, errors)

    def _must(self, command: subprocess.CompletedProcess[str]) -> None:
        if not self.world.record(command):
            raise BrokenRule(PROGRESS, f"a command of the manual has failed: {command.stderr}")
