"""Runs Patroni's etcd3 client. A replica only renews its lease and reads its cache, so no failed write moves it on."""

import time
from pathlib import Path
from threading import Thread
from typing import Any

from application import DEADLINE_SECS, INTERVAL_SECS, TICK, TTL_SECS, Application, tls_files
from patroni.dcs.etcd3 import Etcd3
from patroni.postgresql.mpp import get_mpp
from patroni.utils import RetryFailedError


class Patroni(Application):
    def run(self, urls: list[str]) -> None:
        protocol, hosts = urls[0].partition("://")[0], [url.partition("://")[2] for url in urls]
        # These are its defaults. It needs a TTL that covers two retries.
        config = {"scope": "db", "name": self.name, "ttl": 6 * DEADLINE_SECS, "retry_timeout": 2 * DEADLINE_SECS}
        config |= {"protocol": protocol, "hosts": hosts, "use_proxies": len(hosts) == 1}
        if protocol == "https":
            config |= zip(["cacert", "cert", "key"], tls_files("password"), strict=True)
            config |= {"username": "password", "password": Path("password/password").read_text().strip()}
        self.dcs = Etcd3(config, get_mpp({}))
        self.client, self.lease = self.dcs._client, self.dcs._lease
        self.report_reloads()
        # Patroni has picked one at random.
        if urls[0] in self.client.machines_cache:
            self.client.set_base_uri(urls[0])
        Thread(target=self.read_cache).start()

        # Patroni makes one call at a time. Renewals are aligned with the clock, so that a trial can predict them.
        period = TTL_SECS / 3
        while True:
            next_renewal = time.monotonic() + period - time.time() % period
            self.call("renewal", self.renew)
            if "replica" in self.name:
                time.sleep(max(0, next_renewal - time.monotonic()))
            while time.monotonic() < next_renewal:
                self.call("put", lambda: member_of(self.dcs.retry(self.client.put, self.key, "", self.lease)))
                self.call("get", lambda: member_of(self.dcs.retry(self.client.range, self.key)))
                time.sleep(2 * INTERVAL_SECS)

    def report_reloads(self) -> None:
        """Each reload of the cache opens a watch, which takes a connection."""
        watch = self.client.watchprefix

        def reported(*arguments: object) -> object:
            self.report("connection", "to reload the cache")
            return watch(*arguments)

        self.client.watchprefix = reported

    def renew(self) -> int:
        # This is `lease_keepalive`, which does not return the header.
        response = self.dcs.retry(self.client.call_rpc, "/lease/keepalive", {"ID": self.lease})
        if not response.get("result", {}).get("TTL"):
            self.report("loss", f"lease: {response}")
        return member_of(response["result"])

    def read_cache(self) -> None:
        while True:
            try:
                for node in self.client.get_cluster(TICK):
                    if node["key"] == TICK:
                        self.report("cached", node["version"])
            except RetryFailedError as error:
                self.report("interruption", f"cache: {error}")
            time.sleep(0.5)


def member_of(response: dict[str, Any]) -> int:
    return int(response["header"]["member_id"])


Patroni.main()
