//! The flags about the cluster: how it starts and changes, and what its members advertise.

use std::net::IpAddr;

use keystead_server::Config;
use keystead_server::config::{ClusterState, DEFAULT_CLIENT_URL, DEFAULT_PEER_URL};

use super::gates::{self, Gates};
use crate::addresses::{advertised, urls};
use crate::defaults::Defaults;
use crate::flag::{Flag, derived, field, flag, renamed};
use crate::flag_set::{ConfigError, FlagSet};
use crate::value::Kind;

/// The help shows these before the flags of discovery, which replace the list of members.
pub const INITIAL_MEMBERS: &[Flag] = &[
    derived(
        "initial-advertise-peer-urls",
        Kind::Urls,
        |_| DEFAULT_PEER_URL.to_owned(),
        "Peer URLs to advertise to the other members",
    ),
    flag(
        "initial-cluster",
        Kind::Text,
        "<name>=<initial-advertise-peer-urls>",
        "Members of a new cluster, as name=url, comma-separated",
    ),
];

pub const FLAGS: &[Flag] = &[
    flag(
        "initial-cluster-state",
        Kind::Text,
        "new",
        "new, existing to join a running cluster, or auto to bootstrap, join or replace this member as needed",
    ),
    flag(
        "join-peer-urls",
        Kind::Urls,
        "",
        "With the state auto: the only peer URLs outside --initial-cluster that may join. They are asked for a cluster too",
    ),
    field(
        "initial-cluster-token",
        |config| &mut config.cluster_token,
        "Distinguishes clusters whose members have the same URLs",
    ),
    field(
        "strict-reconfig-check",
        |config| &mut config.consensus.strict_reconfig_check,
        "Refuses membership changes that might cost the cluster its quorum",
    ),
    renamed(
        field(
            "max-learners",
            |config| &mut config.consensus.max_learners,
            "Maximum number of learners",
        ),
        &["experimental-max-learners"],
    ),
    field(
        "force-new-cluster",
        |config| &mut config.consensus.force_new_cluster,
        "Makes this member a cluster of its own with its data, once, and raises the revision. Prefer `keystead recover`, which checks first",
    ),
    derived(
        "advertise-client-urls",
        Kind::Urls,
        |_| DEFAULT_CLIENT_URL.to_owned(),
        "Client URLs to advertise to clients",
    ),
];

/// Sets the advertised URLs, the address to connect from, and the cluster that a new member starts
/// or joins.
///
/// # Errors
/// etcd's message for a URL that cannot be advertised or is missing, or for an unknown state.
pub fn apply(
    flags: &FlagSet,
    gates: Gates,
    defaults: Defaults,
    config: &mut Config,
) -> Result<(), ConfigError> {
    config.consensus.force_keeps_history = defaults == Defaults::Etcd;
    config.advertise_peer_urls = advertised(flags, "initial-advertise-peer-urls")?;
    config.advertise_client_urls = advertised(flags, "advertise-client-urls")?;
    if gates.set_member_local_addr && config.peer_tls.is_some() {
        config.peer_local_ip = local_ip(flags)?;
    }
    config.initial_cluster = initial_cluster(flags);
    config.cluster_state = flags.parse("initial-cluster-state", cluster_state)?;
    if config.cluster_state == ClusterState::Auto {
        if config.discovery.is_some() {
            return Err(
                "--initial-cluster-state=auto needs --initial-cluster in place of discovery"
                    .to_owned()
                    .into(),
            );
        }
        config.auto_promote = true;
        config.join_peer_urls = advertised(flags, "join-peer-urls")?;
    }
    let lacks_advertised_urls =
        flags.get("listen-client-urls").is_some() && flags.get("advertise-client-urls").is_none();
    // With a configuration file, etcd uses its default for the missing URLs instead.
    if lacks_advertised_urls && flags.file.is_none() {
        let message =
            "--advertise-client-urls is required when --listen-client-urls is set explicitly";
        return Err(ConfigError::Invalid(message.to_owned()));
    }
    Ok(())
}

/// Returns a warning for each setting that has no effect.
pub fn warnings(flags: &FlagSet, config: &Config) -> Vec<String> {
    let mut warnings = Vec::from_iter(local_addr_warning(flags, config));
    if config.cluster_state != ClusterState::Auto && flags.text("join-peer-urls").is_some() {
        warnings
            .push("--join-peer-urls has no effect without --initial-cluster-state=auto".to_owned());
    }
    warnings
}

fn local_addr_warning(flags: &FlagSet, config: &Config) -> Option<String> {
    let is_on = gates::of(flags).is_ok_and(|gates| gates.set_member_local_addr);
    if !is_on || config.peer_local_ip.is_some() {
        return None;
    }
    let why = match config.peer_tls {
        None => "it applies only to members with certificates for each other",
        Some(_) => "--initial-advertise-peer-urls has no IP address that other hosts can reach",
    };
    Some(format!(
        "feature gate SetMemberLocalAddr has no effect: {why}"
    ))
}

/// Returns the first advertised IP address that is neither loopback nor unspecified, as etcd does.
fn local_ip(flags: &FlagSet) -> Result<Option<IpAddr>, ConfigError> {
    let urls = urls(flags, "initial-advertise-peer-urls")?;
    let mut ips = urls
        .iter()
        .filter_map(|url| url.host()?.parse::<IpAddr>().ok());
    Ok(ips.find(|ip| !ip.is_loopback() && !ip.is_unspecified()))
}

/// Returns the list of initial members, if there is one. As in etcd, `--discovery-srv-name` without
/// `--discovery-srv` gives an empty list.
fn initial_cluster(flags: &FlagSet) -> Option<String> {
    let listed = flags.get("initial-cluster").map(str::to_owned);
    let without_domain = flags.file.is_none()
        && flags.text("discovery-srv").is_none()
        && flags.text("discovery-srv-name").is_some();
    listed.or_else(|| without_domain.then(String::new))
}

fn cluster_state(text: &str) -> Result<ClusterState, String> {
    match text {
        "new" => Ok(ClusterState::New),
        "existing" => Ok(ClusterState::Existing),
        "auto" => Ok(ClusterState::Auto),
        _ => Err("invalid value".to_owned()),
    }
}
