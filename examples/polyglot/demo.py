"""Three programs serve one name under a steady load, while one stops, one hangs and the cluster loses its leader.

`./run` builds the Java service and starts this. It fails if a request is lost.
"""

import argparse
import signal
import sys
from pathlib import Path

from load import LOST, Load
from stage import KEYSTEAD, Stage, staged, until

import keystead

HERE = Path(__file__).resolve().parent
SERVICE = "services/greeter"


def demonstrate(stage: Stage, client: keystead.Client, drain_secs: int) -> None:
    ports = {name: stage.port() for name in ["Python", "Java", "plain"]}
    names = {f"127.0.0.1:{port}": name for name, port in ports.items()}

    def served_by(*expected: str) -> None:
        """Waits until the registry has just these services, and each has responded to ten more requests."""
        until(f"{expected} are registered", lambda: {names[it.address] for it in resolver.endpoints()} == {*expected})
        before = load.outcomes()
        until(f"{expected} have answered", lambda: all(load.outcomes()[name] >= before[name] + 10 for name in expected))
        print(f"   served by: {', '.join(expected)}")

    def failure() -> keystead.CheckFailure | None:
        failing = (entry for service in client.services(SERVICE) for entry in service.failing)
        return next((entry.failure for entry in failing if names[entry.endpoint.address] == "Python"), None)

    print("1. Python and Java register themselves. `keystead register` does it for a plain web server.")
    python = stage.start("python", [sys.executable, f"{HERE}/service.py", "127.0.0.1", f"{ports['Python']}"])
    class_path = f"{HERE}/target/classes:{(HERE / 'target/classpath').read_text()}"
    java = stage.start("java", ["java", "-cp", class_path, "Service", "127.0.0.1", f"{ports['Java']}", f"{drain_secs}"])
    plain = f"127.0.0.1:{ports['plain']}"
    stage.start(
        "plain",
        [KEYSTEAD, "register", SERVICE, plain, "--check", f"http://{plain}/", "--"],
        [sys.executable, "-m", "http.server", "--bind=127.0.0.1", f"--directory={HERE}", f"{ports['plain']}"],
    )

    offline = {"python": "without the cluster", "java": "without the cluster", "plain": "cannot register yet"}
    until("the services have started", lambda: all(stage.has_logged(*each) for each in offline.items()))
    print("   The cluster starts only now.")
    stage.start_cluster()

    resolver = client.resolve(SERVICE, exact=True)
    with resolver, Load(resolver, names) as load:
        served_by("Python", "Java", "plain")

        print("2. Java gets SIGTERM. It withdraws its address, drains, and exits.")
        java.terminate()
        until("Java has exited", lambda: java.poll() is not None)
        served_by("Python", "plain")

        print("3. Python deadlocks. Its process and its lease live on, but its check hangs.")
        python.send_signal(signal.SIGUSR1)
        print(f"   Python is failing: {until('Python is failing', failure).reason}")
        served_by("plain")

        print("4. The cluster's leader is killed.")
        stage.leader().kill()
        served_by("plain")

        print("5. Python recovers, and returns through the two remaining members.")
        python.send_signal(signal.SIGUSR2)
        served_by("Python", "plain")

    outcomes = load.outcomes()
    lost = outcomes.pop(LOST, 0)
    print("Requests:", *(f"{count} {outcome}," for outcome, count in outcomes.most_common()), lost, LOST)
    if lost:
        raise RuntimeError(f"{lost} requests were lost")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--drain", type=int, default=2, metavar="SECONDS", help="how long Java drains (default: 2)")
    drain_secs = parser.parse_args().drain
    # SIGTERM must end the started programs, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with staged() as stage, keystead.Client(stage.endpoints, offline_start=True) as client:
        demonstrate(stage, client, drain_secs)
