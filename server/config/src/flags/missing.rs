//! The flags of etcd for features that are missing. Only the value that leaves the feature off is
//! accepted, because a member must not start without a feature that its operator asked for.

use crate::flag::{Flag, missing};
use crate::value::Kind;

const V2_DISCOVERY: &str = "discovery through etcd's v2 API; use --discovery-endpoints";

pub const FLAGS: &[Flag] = &[
    missing("logger", Kind::Text, "zap", "logger except zap"),
    missing("discovery", Kind::Text, "", V2_DISCOVERY),
    missing("discovery-proxy", Kind::Text, "", V2_DISCOVERY),
];
