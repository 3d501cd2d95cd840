//! The counters of the calls on one shard, and the metrics that add them up. [`CallMeter`] counts
//! each call. Only the shard's thread writes the counters.
//!
//! [`CallMeter`]: super::CallMeter

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use keystead_metrics::{Counter, Distribution, Families, Histogram, SharedCounter, Unit, doubling};

use crate::rpc::{Rpc, Streaming};

/// The labels of gRPC's status codes, by number, as in Go's library.
const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];
/// These services have metrics only after they were called, as the first two have in etcd.
const COUNTED_WHEN_CALLED: &[&str] = &[
    "v3lockpb.Lock",
    "v3electionpb.Election",
    "keystead.history.History",
    "keystead.replication.Replication",
    "keystead.top.Top",
];

/// The default buckets of Prometheus, in nanoseconds.
static DURATIONS: [u64; 11] = [
    5_000_000,
    10_000_000,
    25_000_000,
    50_000_000,
    100_000_000,
    250_000_000,
    500_000_000,
    1_000_000_000,
    2_500_000_000,
    5_000_000_000,
    10_000_000_000,
];

/// Buckets from 0.1 ms to 52 s.
static RANGES: [u64; 20] = doubling(100_000);

/// The most client versions with counters of their own. Clients choose the name, so there may be
/// any number. All further ones are counted as `other`.
const CLIENT_VERSIONS: usize = 16;

/// The counters of one shard. The alignment keeps two shards from writing to the same cache line.
#[repr(align(128))]
pub(crate) struct ShardCalls {
    pub(super) methods: Box<[MethodCounts]>,
    received_bytes: Counter,
    pub(super) sent_bytes: Counter,
    /// The durations of failed and of successful ranges.
    pub(super) ranges: [Histogram; 2],
    /// The reads that took longer than `--warning-apply-duration`.
    pub(super) slow_reads: SharedCounter,
    versions: [OnceLock<VersionCounts>; CLIENT_VERSIONS],
}

pub(super) struct MethodCounts {
    pub(super) rpc: &'static Rpc,
    pub(super) started: Counter,
    received: Counter,
    pub(super) sent: Counter,
    pub(super) handled: [Counter; CODES.len()],
    /// Only counted with `--metrics=extensive`.
    pub(super) durations: Option<Histogram>,
}

struct VersionCounts {
    version: Box<str>,
    unary: Counter,
    stream: Counter,
}

impl ShardCalls {
    /// Creates counters at zero for `rpcs`. `extensive` also measures the duration of calls.
    pub(crate) fn new(rpcs: &[&'static Rpc], extensive: bool) -> Self {
        let methods = rpcs.iter().map(|rpc| MethodCounts {
            rpc,
            started: Counter::default(),
            received: Counter::default(),
            sent: Counter::default(),
            handled: Default::default(),
            durations: extensive.then(|| Histogram::new(&DURATIONS)),
        });
        Self {
            methods: methods.collect(),
            received_bytes: Counter::default(),
            sent_bytes: Counter::default(),
            ranges: [Histogram::new(&RANGES), Histogram::new(&RANGES)],
            slow_reads: SharedCounter::default(),
            versions: Default::default(),
        }
    }

    pub(super) fn count_received(&self, method: usize, message: &Bytes) {
        self.methods[method].received.add(1);
        self.received_bytes.add(message.len() as u64);
    }

    pub(super) fn count_version(&self, version: &[u8], unary: bool) {
        let last = CLIENT_VERSIONS - 1;
        for (index, slot) in self.versions.iter().enumerate() {
            let counts = slot.get_or_init(|| {
                let name = if index == last { b"other" } else { version };
                VersionCounts {
                    version: String::from_utf8_lossy(name).into(),
                    unary: Counter::default(),
                    stream: Counter::default(),
                }
            });
            if index == last || counts.version.as_bytes() == version {
                let count = if unary { &counts.unary } else { &counts.stream };
                return count.add(1);
            }
        }
    }
}

/// The number of slow reads on all shards.
pub(crate) fn slow_reads(shards: &[Arc<ShardCalls>]) -> u64 {
    shards.iter().map(|shard| shard.slow_reads.get()).sum()
}

/// The number of successful ranges on all shards.
pub(crate) fn ranges(shards: &[Arc<ShardCalls>]) -> u64 {
    shards
        .iter()
        .map(|shard| shard.ranges[1].read().count())
        .sum()
}

/// Collects `grpc_server_*` and etcd's metrics about clients from all shards.
pub(crate) fn collect(shards: &[Arc<ShardCalls>], families: &mut Families) {
    let Some(first) = shards.first() else { return };
    let sum = |count: &dyn Fn(&ShardCalls) -> u64| shards.iter().map(|shard| count(shard)).sum();
    families.counter(
        "etcd_network_client_grpc_received_bytes_total",
        "The total number of bytes received from grpc clients.",
        sum(&|shard| shard.received_bytes.get()),
    );
    families.counter(
        "etcd_network_client_grpc_sent_bytes_total",
        "The total number of bytes sent to grpc clients.",
        sum(&|shard| shard.sent_bytes.get()),
    );
    let counts = |index: usize, count: &dyn Fn(&MethodCounts) -> u64| -> u64 {
        let methods = shards.iter().map(|shard| &shard.methods[index]);
        methods.map(count).sum()
    };
    let methods: Vec<(usize, &MethodCounts)> = first.methods.iter().enumerate().collect();
    let is_reported = |(index, method): &&(usize, &MethodCounts)| {
        !COUNTED_WHEN_CALLED.contains(&method.rpc.names().0)
            || counts(*index, &|it| it.started.get()) > 0
    };
    let methods: Vec<_> = methods.iter().filter(is_reported).collect();
    for (name, help, count) in [
        (
            "grpc_server_started_total",
            "Total number of RPCs started on the server.",
            (|it| it.started.get()) as fn(&MethodCounts) -> u64,
        ),
        (
            "grpc_server_msg_received_total",
            "Total number of RPC stream messages received on the server.",
            |it| it.received.get(),
        ),
        (
            "grpc_server_msg_sent_total",
            "Total number of gRPC stream messages sent by the server.",
            |it| it.sent.get(),
        ),
    ] {
        let series = methods
            .iter()
            .map(|(index, method)| (labels(method), counts(*index, &count)));
        families.counters(name, help, series);
    }
    let handled = methods.iter().flat_map(|(index, method)| {
        CODES.iter().enumerate().map(|(code, name)| {
            let [method, service, kind] = labels(method);
            let labels = [("grpc_code", (*name).to_owned()), method, service, kind];
            (labels, counts(*index, &|it| it.handled[code].get()))
        })
    });
    families.counters(
        "grpc_server_handled_total",
        "Total number of RPCs completed on the server, regardless of success or failure.",
        handled,
    );
    let durations = methods.iter().filter_map(|(index, method)| {
        let mut sum = Distribution::empty(&DURATIONS);
        for shard in shards {
            sum += shard.methods[*index].durations.as_ref()?.read();
        }
        Some((labels(method), sum))
    });
    families.histograms(
        "grpc_server_handling_seconds",
        "Histogram of response latency (seconds) of gRPC that had been application-level handled by the server.",
        Unit::Seconds,
        durations,
    );
    let ranges = [false, true].map(|done| {
        let mut sum = Distribution::empty(&RANGES);
        for shard in shards {
            sum += shard.ranges[usize::from(done)].read();
        }
        ([("success", done.to_string())], sum)
    });
    families.histograms(
        "etcd_server_range_duration_seconds",
        "The latency distributions of txn.Range",
        Unit::Seconds,
        ranges.into_iter().filter(|(_, sum)| sum.count() > 0),
    );
    collect_versions(shards, families);
}

fn labels(method: &MethodCounts) -> [(&'static str, String); 3] {
    let (service, name) = method.rpc.names();
    let kind = match method.rpc.streaming {
        Streaming::Neither => "unary",
        Streaming::Server => "server_stream",
        Streaming::Both => "bidi_stream",
    };
    [
        ("grpc_method", name.to_owned()),
        ("grpc_service", service.to_owned()),
        ("grpc_type", kind.to_owned()),
    ]
}

fn collect_versions(shards: &[Arc<ShardCalls>], families: &mut Families) {
    let mut requests = std::collections::BTreeMap::new();
    let versions = shards.iter().flat_map(|shard| &shard.versions);
    for counts in versions.filter_map(OnceLock::get) {
        for (kind, count) in [("stream", &counts.stream), ("unary", &counts.unary)] {
            *requests.entry((&counts.version, kind)).or_default() += count.get();
        }
    }
    requests.retain(|_, count: &mut u64| *count > 0);
    let series = requests.into_iter().map(|((version, kind), count)| {
        let labels = [
            ("client_api_version", version.to_string()),
            ("type", kind.to_owned()),
        ];
        (labels, count)
    });
    families.counters(
        "etcd_server_client_requests_total",
        "The total number of client requests per client version.",
        series,
    );
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;
    use std::time::{Duration, Instant};

    use http::{HeaderMap, HeaderValue};

    use super::*;
    use crate::config::WarnAfter;
    use crate::error::Code;
    use crate::metrics::{CallMeter, ClientMeter};

    fn meter() -> Rc<ClientMeter> {
        let never = WarnAfter {
            unary: Duration::MAX,
            apply: Duration::MAX,
        };
        let rpcs: Vec<_> = crate::service::rpcs().collect();
        let calls = Arc::new(ShardCalls::new(&rpcs, true));
        ClientMeter::new(calls, Arc::default(), None, never, None)
    }

    fn assert_reported(client: &ClientMeter, line: &str) {
        let mut families = Families::default();
        collect(std::slice::from_ref(&client.calls), &mut families);
        let text = families.text();
        let found = text.lines().any(|it| it == line);
        assert!(found, "{line}\nis not in\n{text}");
    }

    fn begin(client: &Rc<ClientMeter>, path: &str) -> CallMeter {
        client.begin(path, &HeaderMap::new(), Instant::now())
    }

    #[test]
    fn a_cancelled_call_is_counted_as_canceled() {
        let client = meter();
        let call = begin(&client, "/etcdserverpb.KV/Put");
        let put = "grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"";
        assert_reported(&client, &format!("grpc_server_started_total{{{put}}} 1"));
        call.received().count(&Bytes::from_static(b"12345"));
        call.sent(&[0, 0, 0, 0, 1, 7]);
        call.end(Code::Ok, &[7]);
        for line in [
            format!("grpc_server_handled_total{{grpc_code=\"OK\",{put}}} 1"),
            format!("grpc_server_handled_total{{grpc_code=\"Canceled\",{put}}} 0"),
            format!("grpc_server_handling_seconds_count{{{put}}} 1"),
            "etcd_network_client_grpc_received_bytes_total 5".to_owned(),
            "etcd_network_client_grpc_sent_bytes_total 1".to_owned(),
        ] {
            assert_reported(&client, &line);
        }
        drop(begin(&client, "/etcdserverpb.Watch/Watch"));
        assert_reported(
            &client,
            "grpc_server_handled_total{grpc_code=\"Canceled\",grpc_method=\"Watch\",\
             grpc_service=\"etcdserverpb.Watch\",grpc_type=\"bidi_stream\"} 1",
        );
    }

    #[test]
    fn invented_client_versions_create_a_limited_number_of_series() {
        let client = meter();
        for number in 0..1000 {
            let version = HeaderValue::from(number);
            let call = begin(&client, "/etcdserverpb.KV/Range");
            call.count_version(Some(&version));
        }
        let others = 1000 - (CLIENT_VERSIONS - 1);
        assert_reported(
            &client,
            &format!(
                "etcd_server_client_requests_total{{client_api_version=\"other\",type=\"unary\"}} {others}"
            ),
        );
    }
}
