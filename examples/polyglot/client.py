"""client.py ADDRESS...: calls the service without end, and prints how often each address has responded. compose.yaml runs it."""

import sys
import time

from load import Load

import keystead

names = {address: address.partition(":")[0] for address in sys.argv[1:]}
with (
    keystead.Client(from_env=True, offline_start=True) as client,
    client.resolve("services/greeter", exact=True) as resolver,
    Load(resolver, names) as load,
):
    while True:
        before = load.outcomes()
        time.sleep(5)
        print(
            ", ".join(f"{count} {name}" for name, count in sorted((load.outcomes() - before).items())) or "no service"
        )
