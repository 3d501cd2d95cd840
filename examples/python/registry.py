"""Service discovery: services register their addresses, and clients find them until the service stops, dies or fails its check.

Needs a member on port 2379 or at `ETCDCTL_ENDPOINTS`: `python examples/python/registry.py`
"""

import threading

import keystead

with keystead.Client(from_env=True, namespace="examples/registry/") as client:
    api = client.resolve("api")

    # The addresses are registered until the end of the block, or until this process dies.
    with (
        client.register("api", "10.0.0.1:80", metadata={"zone": "a"}) as first,
        client.register("api", "10.0.0.2:80"),
    ):
        known = api.endpoints()
        while len(known) < 2:
            known = api.changed(known)
        for endpoint in known:
            print(endpoint.address, endpoint.metadata)
        for _ in range(3):
            if picked := api.pick():
                print("ask", picked.address)

        # An operator revokes the lease. The client registers both addresses again with a new lease.
        state = first.state
        client.revoke(client.range(prefix="api/")[0].lease)
        while state.loss is None or state.name == "lost":
            state = first.changed(state)
        print("registered again after it was", state.loss)

    # An address with a check is registered only while that passes. The check may also be a URL.
    ready = threading.Event()
    check = keystead.Check(ready.is_set, interval="100ms", timeout="1m")
    with client.register("db", "10.0.0.3:5432", check=check) as database:
        for entry in client.services("db")[0].failing:
            if entry.failure:
                print(entry.endpoint.address, "is failing:", entry.failure.reason)
        ready.set()
        state = database.state
        while state.name != "registered":
            state = database.changed(state)
        print("registered since its check passed")
        database.drain("100ms")  # a service serves its last requests meanwhile

    while known:
        known = api.changed(known)
    print("found now:", api.pick("random"))
