"""Subscribes as Envoy does, on etcd, and decodes the responses with Envoy's own message definitions."""

import json
from contextlib import ExitStack
from queue import SimpleQueue
from typing import Any

import grpc
from envoy.config.cluster.v3.cluster_pb2 import Cluster
from envoy.config.endpoint.v3.endpoint_pb2 import ClusterLoadAssignment
from envoy.service.discovery.v3.ads_pb2_grpc import AggregatedDiscoveryServiceStub
from envoy.service.discovery.v3.discovery_pb2 import DiscoveryRequest
from google.protobuf.json_format import MessageToDict
from processes import Xds, keystead
from testbed import Cluster as Members
from testbed import until


def request(kind: Any, *names: str, **fields: object) -> Any:
    return DiscoveryRequest(type_url=f"type.googleapis.com/{kind.DESCRIPTOR.full_name}", resource_names=names, **fields)


def main(stack: ExitStack) -> None:
    endpoints = f"--endpoints={stack.enter_context(Members(etcd=True)).endpoints[0]}"
    xds = Xds(stack, endpoints)
    until(lambda: xds.metric("revision"), "the registry")
    stub = AggregatedDiscoveryServiceStub(stack.enter_context(grpc.insecure_channel(xds.address)))
    requests = SimpleQueue[Any]()
    responses = stub.StreamAggregatedResources(iter(requests.get, None), timeout=180)

    def register(service: str, address: str, **metadata: object) -> None:
        value = json.dumps({"Addr": address, "Metadata": metadata})
        assert keystead(endpoints, "put", f"services/{service}/{address}", value)

    requests.put(request(Cluster, node={"id": "proxy-7"}))
    assert not next(responses).resources
    register("api", "10.0.0.1:80", zone="a", weight=2)
    (cluster,) = MessageToDict(next(responses))["resources"]
    assert (cluster["name"], cluster["type"]) == ("services/api", "EDS")
    assert cluster["edsClusterConfig"] == {"edsConfig": {"ads": {}, "resourceApiVersion": "V3"}}
    limits = ["maxConnections", "maxPendingRequests", "maxRequests", "maxRetries"]
    assert cluster["circuitBreakers"] == {"thresholds": [dict.fromkeys(limits, 2**31 - 1)]}
    assert cluster["outlierDetection"] == {
        "interval": "1s",
        "baseEjectionTime": "10s",
        "maxEjectionTime": "10s",
        "maxEjectionPercent": 100,
        "splitExternalLocalOriginErrors": True,
        "consecutiveLocalOriginFailure": 2,
        "enforcingConsecutive5xx": 0,
        "enforcingSuccessRate": 0,
        "enforcingLocalOriginSuccessRate": 0,
    }

    requests.put(request(ClusterLoadAssignment, "services/api"))
    first = next(responses)
    endpoint = {"address": {"socketAddress": {"address": "10.0.0.1", "portValue": 80}}}
    (locality,) = MessageToDict(first)["resources"][0]["endpoints"]
    assert locality["locality"]["zone"] == "a"
    assert locality["lbEndpoints"] == [{"endpoint": endpoint, "healthStatus": "HEALTHY", "loadBalancingWeight": 2000}]

    error = {"message": "not today"}
    requests.put(request(ClusterLoadAssignment, "services/api", response_nonce=first.nonce, error_detail=error))
    until(lambda: 'node="proxy-7" kind=Assignment reason="not today"' in xds.log(), "the rejection in the log")
    assert xds.metric("rejections_total") == 1
    register("api", "10.0.0.2")
    register("api", "localhost:80")
    second = next(responses)
    assert second.version_info != first.version_info
    assert "'127.0.0.1'" in str(MessageToDict(second))
    assert [it["reason"] for it in json.loads(xds.get("/problems"))] == ["the address has no port"]
    assert json.loads(xds.get("/health"))["state"] == "current"

    for names, code in [
        (["n" * 513], grpc.StatusCode.INVALID_ARGUMENT),
        (["n"] * 20_001, grpc.StatusCode.RESOURCE_EXHAUSTED),
        (["n" * 500] * 2200, grpc.StatusCode.OUT_OF_RANGE),
    ]:
        assert stub.StreamAggregatedResources(iter([request(Cluster, *names)]), timeout=60).code() == code
    assert stub.DeltaAggregatedResources(iter([]), timeout=60).code() == grpc.StatusCode.UNIMPLEMENTED

    responses.cancel()
    until(lambda: xds.metric("streams") + xds.metric("subscriptions") == 0, "the end of the streams")


if __name__ == "__main__":
    with ExitStack() as cleanup:
        main(cleanup)
