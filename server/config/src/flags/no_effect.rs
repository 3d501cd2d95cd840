//! The flags of etcd that are accepted but have no effect. Deployments often set them.

use crate::flag::{Flag, no_effect};
use crate::value::Kind;

pub const NO_BBOLT: &str = "the store is not bbolt";
const NO_WAL_COUNT: &str =
    "the size of the log is limited in bytes, and old segments are removed after every flush";
const ALWAYS_ON: &str = "it is always on";
const ETCD_IGNORES_IT: &str = "etcd ignores it too";
const BY_ELECTION: &str = "the timeouts between members follow from the election timeout";
const NO_DOWNGRADE: &str = "downgrades are not supported yet";
const NO_PPROF: &str = "pprof is for Go programs; use perf";
const DEFRAG_DOES_NOT_BLOCK: &str = "defragmentation does not block requests";
const DEFRAG_IS_AUTOMATIC: &str = "a member defragments while it serves; see --auto-defrag";
const NO_MLOCK: &str = "memory is not locked, because the data is read through the page cache";

const FALLBACKS: Kind = Kind::Choice(&["exit", "proxy"]);
/// The stage `not-yet` asks for the store of etcd 2.
const V2_STAGES: Kind = Kind::Choice(&[
    "write-only",
    "write-only-skip-check",
    "write-only-drop-data",
    "gone",
]);

pub const FLAGS: &[Flag] = &[
    no_effect("snapshot-count", Kind::Unsigned, NO_WAL_COUNT),
    no_effect("snapshot-catchup-entries", Kind::Unsigned, NO_WAL_COUNT),
    no_effect(
        "experimental-snapshot-catchup-entries",
        Kind::Unsigned,
        NO_WAL_COUNT,
    ),
    no_effect("max-snapshots", Kind::Unsigned, NO_WAL_COUNT),
    no_effect("max-wals", Kind::Unsigned, NO_WAL_COUNT),
    no_effect("backend-bbolt-freelist-type", Kind::Text, NO_BBOLT),
    no_effect(
        "experimental-backend-bbolt-freelist-type",
        Kind::Text,
        NO_BBOLT,
    ),
    no_effect("backend-batch-interval", Kind::Duration, NO_BBOLT),
    no_effect("backend-batch-limit", Kind::Integer, NO_BBOLT),
    no_effect(
        "bootstrap-defrag-threshold-megabytes",
        Kind::Unsigned,
        DEFRAG_IS_AUTOMATIC,
    ),
    no_effect(
        "experimental-bootstrap-defrag-threshold-megabytes",
        Kind::Unsigned,
        DEFRAG_IS_AUTOMATIC,
    ),
    no_effect(
        "experimental-stop-grpc-service-on-defrag",
        Kind::Switch,
        DEFRAG_DOES_NOT_BLOCK,
    ),
    no_effect(
        "experimental-txn-mode-write-with-shared-buffer",
        Kind::Switch,
        NO_BBOLT,
    ),
    no_effect("memory-mlock", Kind::Switch, NO_MLOCK),
    no_effect("experimental-memory-mlock", Kind::Switch, NO_MLOCK),
    no_effect(
        "unsafe-no-fsync",
        Kind::Switch,
        "every write is always synced",
    ),
    no_effect("initial-election-tick-advance", Kind::Switch, ALWAYS_ON),
    no_effect("socket-reuse-address", Kind::Switch, ALWAYS_ON),
    no_effect("pre-vote", Kind::Switch, ALWAYS_ON),
    no_effect("raft-read-timeout", Kind::Duration, BY_ELECTION),
    no_effect("raft-write-timeout", Kind::Duration, BY_ELECTION),
    no_effect("downgrade-check-time", Kind::Duration, NO_DOWNGRADE),
    no_effect(
        "experimental-downgrade-check-time",
        Kind::Duration,
        NO_DOWNGRADE,
    ),
    no_effect("enable-pprof", Kind::Switch, NO_PPROF),
    no_effect("discovery-fallback", FALLBACKS, ETCD_IGNORES_IT),
    no_effect("v2-deprecation", V2_STAGES, ETCD_IGNORES_IT),
    no_effect("cluster-active-size", Kind::Ignored, ETCD_IGNORES_IT),
    no_effect("cluster-remove-delay", Kind::Ignored, ETCD_IGNORES_IT),
    no_effect("cluster-sync-interval", Kind::Ignored, ETCD_IGNORES_IT),
    no_effect("config", Kind::Ignored, ETCD_IGNORES_IT),
    no_effect("force", Kind::Ignored, ETCD_IGNORES_IT),
    no_effect("max-result-buffer", Kind::Ignored, ETCD_IGNORES_IT),
    no_effect("max-retry-attempts", Kind::Ignored, ETCD_IGNORES_IT),
    no_effect("peer-heartbeat-interval", Kind::Ignored, ETCD_IGNORES_IT),
    no_effect("peer-election-timeout", Kind::Ignored, ETCD_IGNORES_IT),
    no_effect("retry-interval", Kind::Ignored, ETCD_IGNORES_IT),
    no_effect("snapshot", Kind::Ignored, ETCD_IGNORES_IT),
    no_effect("v", Kind::Ignored, ETCD_IGNORES_IT),
    no_effect("vv", Kind::Ignored, ETCD_IGNORES_IT),
];
