"""Lists the metrics of the reference deployment, a standby, the backup agent, and the DNS and xDS servers."""

import re
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from urllib.request import HTTPSHandler, ProxyHandler, build_opener

import testbed

# A family's name, its type and its samples.
FAMILY = re.compile(r"^# TYPE (\w+) (\w+)\n((?:\w.*\n)*)", re.MULTILINE)
# Metrics that appear only after a fault between peers. Scrapes ignore them, so that a recording is repeatable.
AFTER_FAULTS = re.compile(r"etcd_network_(.*failures|disconnected|snapshot)")
DECLARATIONS = ["server/src/exporter/*.rs", "server/src/metrics/*.rs", "tools/nameserver/src/metrics.rs"]


def declared(sources: Path) -> dict[str, set[str]]:
    """The names in the sources. They include the metrics that appear only after a fault or a certain request."""
    files = [file for pattern in DECLARATIONS for file in sources.glob(pattern)]
    code = "".join(file.read_text().partition("#[cfg(test)]")[0] for file in files)
    return {name: set() for name in re.findall(r'"((?:etcd|grpc|keystead)_\w+_\w+)"', code)}


class Exporters:
    """Running processes, and the type and the label names of every metric that they have exported."""

    def __init__(self, binary: str, stack: ExitStack) -> None:
        self._found: dict[str, set[str]] = {}
        primary = stack.enter_context(testbed.Reference())
        ca, cert, key = (primary.admin / name for name in ("ca.crt", "client.crt", "client.key"))
        tls = ssl.create_default_context(cafile=ca)
        tls.load_cert_chain(cert, key)
        self._http = build_opener(ProxyHandler({}), HTTPSHandler(context=tls))

        source = {"of": ",".join(primary.endpoints), "cacert": ca, "cert": cert, "key": key}
        standby = testbed.Cluster(flags=[f"--standby-{name}={value}" for name, value in source.items()])
        stack.callback(standby.close)
        standby.start(wait=False)
        self._urls = [*primary.endpoints, *standby.endpoints]

        for tool in (
            ["backup", "run", f"{primary.directory}/backup"],
            ["dns", "--no-lookups", f"--listen=127.0.0.1:{testbed.free_port()}"],
            ["xds", f"--listen=127.0.0.1:{testbed.free_port()}"],
        ):
            address = f"127.0.0.1:{testbed.free_port()}"
            stack.enter_context(_running([binary, *tool, f"--profile={primary.admin}", f"--http={address}"]))
            self._urls.append(f"http://{address}")

    def scrape(self) -> dict[str, set[str]]:
        for url in self._urls:
            # The process may still be starting.
            with suppress(OSError), self._http.open(f"{url}/metrics", timeout=60) as response:
                for name, kind, samples in FAMILY.findall(response.read().decode()):
                    if not AFTER_FAULTS.match(name):
                        self._found.setdefault(name, set()).update([kind], re.findall(r'[{,](\w+=)"', samples))
        return self._found


@contextmanager
def _running(command: list[str]) -> Iterator[None]:
    with subprocess.Popen(command) as process:
        try:
            yield
        finally:
            process.kill()
