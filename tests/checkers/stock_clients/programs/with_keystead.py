"""Runs Keystead's own client."""

import time
from threading import Thread

from application import DEADLINE_SECS, INTERVAL_SECS, TICK, TTL_SECS, Application, tls_files

import keystead


class Keystead(Application):
    def run(self, urls: list[str]) -> None:
        ca, cert, key = tls_files("certificate") if urls[0].startswith("https:") else [None] * 3
        self.client = client = keystead.Client(urls, ca=ca, cert=cert, key=key, deadline=DEADLINE_SECS, lazy=True)
        while not self.call("grant", self.grant):
            time.sleep(INTERVAL_SECS)
        Thread(target=self.follow_session).start()
        Thread(target=self.follow_watch).start()
        self.keep_calling(
            put=lambda: client.put(self.key, "", lease=self.session.lease).header.member_id,
            get=lambda: client.range(self.key).header.member_id,
        )

    def grant(self) -> int:
        self.session = self.client.session(TTL_SECS)
        return 0

    def follow_session(self) -> None:
        before = 0.0
        while remaining := self.session.remaining:
            if remaining > before:
                self.report("renewal")
            before = remaining
            time.sleep(0.5)
        self.report("loss", "lease")

    def follow_watch(self) -> None:
        for event in self.client.watch(TICK).events():
            self.report("event", event.kv.version)


Keystead.main()
