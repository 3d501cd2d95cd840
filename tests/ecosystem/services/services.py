"""One test for the complete example service of every language: `services.py TARGET_DIRECTORY [NAME...]`.

Each service takes its address as an argument, and logs to stderr. Its leader writes the key `report`, with its address,
the number of instances that it resolves, and its configuration. The services run side by side with their default
settings, each against a member of its own.
"""

import contextlib
import ctypes
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import keystead

EXAMPLES = Path(__file__).resolve().parents[3] / "examples"
CONFIG_KEY = "config/report/workers"
TTL_SECS = 10
# How soon after SIGTERM an instance's address and candidacy must be gone.
STOP_SECS = 1.0
# Every other wait allows for a busy machine.
PATIENCE_SECS = 90
PR_SET_CHILD_SUBREAPER = 36

# As a preforking server does, it imports the service and then forks a worker.
PRELOAD = f"""
import os, sys
sys.path.insert(0, {str(EXAMPLES / "python")!r})
import service
if worker := os.fork():
    print(worker)
else:
    os.close(1)
    service.serve(sys.argv[1])
"""


@dataclass(frozen=True)
class Service:
    command: list[str | Path]
    # The command exits, after printing the id of the process that it has forked.
    forks: bool = False
    # A JVM reports the signal, even after its shutdown hooks have run.
    exit_code: int = 0
    # Another suite builds this file.
    needs: Path | None = None


def services(target: Path) -> dict[str, Service]:
    kotlin, c, cpp = EXAMPLES / "kotlin/target", target / "c/c-daemon/reportd", target / "c/service-cpp"
    libraries = (kotlin / "classpath").read_text() if (kotlin / "classpath").exists() else ""
    java: list[str | Path] = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{kotlin / 'classes'}:{libraries}"]
    return {
        "rust": Service([Path(os.environ["KEYSTEAD_BUILT"]) / "service"]),
        "python": Service([sys.executable, EXAMPLES / "python/service.py"]),
        "python-forked": Service([sys.executable, "-c", PRELOAD], forks=True),
        "c": Service([c], forks=True, needs=c),
        "cpp": Service([cpp], needs=cpp),
        "kotlin": Service([*java, "Service"], exit_code=128 + signal.SIGTERM, needs=kotlin / "classes/Service.class"),
    }


def until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_SECS
    while not holds():
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.02)


class Instance:
    """A running process of a service."""

    def __init__(self, service: Service, address: str, endpoint: str, log: Path) -> None:
        self.address, self._log = address, log
        self._exit_code: int | None = None
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("ETCDCTL_")}
        inherited.pop("KEYSTEAD_PROFILE", None)
        with log.open("w") as errors:
            self._started = subprocess.Popen(
                [*service.command, address],
                env=inherited | {"ETCDCTL_ENDPOINTS": endpoint},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE if service.forks else errors,
                stderr=errors,
            )
        self.pid = int(self._started.communicate(timeout=PATIENCE_SECS)[0]) if service.forks else self._started.pid

    def log(self) -> str:
        return self._log.read_text()

    def exit_code(self) -> int | None:
        if self.pid == self._started.pid:
            return self._started.poll()
        if self._exit_code is None and (ended := os.waitpid(self.pid, os.WNOHANG))[0]:
            self._exit_code = os.waitstatus_to_exitcode(ended[1])
        return self._exit_code

    def kill(self) -> None:
        if self.exit_code() is None:
            os.kill(self.pid, signal.SIGKILL)
            until("the end of a killed process", lambda: self.exit_code() is not None)


class Deployment:
    """A member, and the instances of one service. The steps run in the order of `STEPS`, and build on each other."""

    def __init__(self, service: Service, cleanup: contextlib.ExitStack) -> None:
        self._service, self._cleanup = service, cleanup
        self._logs = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        self._member = cleanup.enter_context(keystead.Server())
        self._client = cleanup.enter_context(self._member.client(deadline=PATIENCE_SECS))
        self.instances: list[Instance] = []
        self.stop_secs: list[float] = []

    def start_during_an_outage(self) -> None:
        self._client.put(CONFIG_KEY, "4")
        self._member.kill()
        first = self._start()
        until("a warning of the outage", lambda: "starting without" in first.log())
        self._member.start()
        self._expect_report(first, instances=1, workers=4)

    def find_a_peer(self) -> None:
        self._start()
        self._expect_report(self.instances[0], instances=2, workers=4)

    def keep_the_last_good_configuration(self) -> None:
        # As a file that was saved on Windows has it.
        self._client.put(CONFIG_KEY, "8\r\n")
        self._expect_report(self.instances[0], instances=2, workers=8)
        leader = self.instances[0]
        warnings = leader.log().count(CONFIG_KEY)
        for edit in (lambda: self._client.put(CONFIG_KEY, "16k"), lambda: self._client.delete(CONFIG_KEY)):
            edit()
            warnings += 1
            until("a warning with the key", lambda least=warnings: leader.log().count(CONFIG_KEY) >= least)  # type: ignore[misc]
            self._expect_report(leader, instances=2, workers=8)
            assert leader.log().count(CONFIG_KEY) == warnings, "a bad value was logged more than once"

    def survive_an_outage_longer_than_the_ttl(self) -> None:
        logged = [len(each.log()) for each in self.instances]
        self._member.kill()
        time.sleep(TTL_SECS + 1)
        for each, before in zip(self.instances, logged, strict=True):
            until("a warning of the lost session", lambda it=each, start=before: "lost" in it.log()[start:])  # type: ignore[misc]
        self._member.start()
        self._client.put(CONFIG_KEY, "9")
        self._expect_report(None, instances=2, workers=9)
        # The restart has extended the old leases, whose keys must not be taken for those of a stopped instance.
        until("one key of each instance", lambda: all(len(self._keys(each)) == 2 for each in self.instances))

    def stop_while_waiting(self) -> None:
        leader, waiter = self._leader(), self._start()
        until("the new candidate", lambda: len(self._keys(waiter)) == 2)
        self._stop(waiter)
        self._expect_report(leader, instances=2, workers=9)

    def stop_while_leading(self) -> None:
        leader = self._leader()
        [successor] = [each for each in self.instances[:2] if each is not leader]
        self._stop(leader)
        self._expect_report(successor, instances=1, workers=9)
        self._stop(successor)

    def _start(self) -> Instance:
        address = f"10.0.0.{len(self.instances) + 1}:80"
        instance = Instance(self._service, address, self._member.endpoint, self._logs / address)
        self._cleanup.callback(instance.kill)
        self.instances.append(instance)
        return instance

    def _stop(self, instance: Instance) -> None:
        assert len(self._keys(instance)) == 2
        began = time.monotonic()
        os.kill(instance.pid, signal.SIGTERM)
        until("the removal of the address and the candidate", lambda: not self._keys(instance))
        self.stop_secs.append(time.monotonic() - began)
        assert self.stop_secs[-1] <= STOP_SECS, f"the keys stayed for {self.stop_secs[-1]:.1f} s"
        until("the exit", lambda: instance.exit_code() is not None)
        assert instance.exit_code() == self._service.exit_code, f"the exit code is {instance.exit_code()}"

    def _keys(self, instance: Instance) -> list[bytes]:
        """The keys of its registration and its candidacy."""
        found = [kv for prefix in ("services/report/", "elections/report/") for kv in self._client.range(prefix=prefix)]
        return [kv.key for kv in found if instance.address in kv.text]

    def _leader(self) -> Instance:
        leader = self._client.election("elections/report").leader()
        return next(each for each in self.instances if leader and leader.text == each.address)

    def _expect_report(self, leader: Instance | None, *, instances: int, workers: int) -> None:
        """Waits for a new report of this leader, or of any."""
        expected = f"leader={leader.address if leader else '.*'} instances={instances} workers={workers}"
        self._client.delete("report")
        until(f"the report {expected}", lambda: (kv := self._client.get("report")) and re.fullmatch(expected, kv.text))


STEPS = [
    Deployment.start_during_an_outage,
    Deployment.find_a_peer,
    Deployment.keep_the_last_good_configuration,
    Deployment.survive_an_outage_longer_than_the_ttl,
    Deployment.stop_while_waiting,
    Deployment.stop_while_leading,
]


def passes(name: str, service: Service) -> bool:
    if service.needs is not None and not service.needs.exists():
        reason = f"the service in {name}: its language's suite has not built it\n"
        with Path(os.environ.get("KEYSTEAD_SKIPS", os.devnull)).open("a") as skips:
            skips.write(reason)
        print(f"skipped {reason}", end="")
        return True
    with contextlib.ExitStack() as cleanup:
        deployment = Deployment(service, cleanup)
        for step in STEPS:
            try:
                step(deployment)
            except Exception:
                logs = "".join(f"--- {each.address}\n{each.log()}" for each in deployment.instances)
                print(f"{logs}{traceback.format_exc()}{name}: FAILED to {step.__name__.replace('_', ' ')}")
                return False
    print(f"{name}: passed; its keys were gone at most {max(deployment.stop_secs):.2f} s after SIGTERM")
    return True


def main(target: str, *names: str) -> int:
    # A forked service becomes a child of this process when its parent exits.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    known = services(Path(target))
    chosen = {name: known[name] for name in names or known}
    with ThreadPoolExecutor(len(chosen)) as threads:
        results = list(threads.map(passes, chosen, chosen.values()))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
