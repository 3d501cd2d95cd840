//! Derives the initial members and their ids from the options, and checks them against the member
//! list of a running cluster.

use std::collections::BTreeMap;

use keystead_proto::etcdserverpb::Member;
use keystead_raft::advice::{ADD_MEMBER, REPLACE_MEMBER};
use keystead_raft::{Format, Identity, MemberList, NewerFormat};
use tokio::sync::watch;

use crate::config::{ClusterState, Config, Discovery};
use crate::discovery::{self, DiscoveryError};
use crate::{ids, peer_urls};

/// Why the cluster of a new member could not be determined.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BootstrapError {
    /// The member must join a running cluster, but no member of that cluster responded.
    #[error(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs: is a \
         cluster member running at one of the addresses in --initial-cluster?"
    )]
    NoResponse,
    /// The other members are etcd's. The text is the peer URL of one.
    #[error(
        "the member at {0} is etcd, and Keystead and etcd cannot be members of one cluster. To migrate the cluster, \
         save a snapshot with `keystead snapshot save`, stop etcd, and run `keystead snapshot restore` for each \
         member. If this member was added to etcd, undo that with `etcdctl member remove`"
    )]
    Etcd(String),
    /// The running cluster has another number of members than `--initial-cluster`.
    #[error(
        "error validating peerURLs: member count is unequal: --initial-cluster has {listed}, and the cluster {existing}; add the \
         member first"
    )]
    MemberCount {
        /// The members in `--initial-cluster`.
        listed: usize,
        /// The members of the cluster.
        existing: usize,
    },
    /// The members of the running cluster have other peer URLs than `--initial-cluster`.
    #[error("error validating peerURLs: unmatched member while checking PeerURLs ({0:?})")]
    Unmatched(Vec<String>),
    /// The member has run in this cluster before and its data directory is lost.
    #[error(
        "member {0:x} has already been bootstrapped: if it has lost its data, {REPLACE_MEMBER}"
    )]
    Bootstrapped(u64),
    /// The member was removed from the cluster that it would bootstrap.
    #[error(
        "member {0:x} is no longer in the cluster that the other members run: {REPLACE_MEMBER}"
    )]
    NotListed(u64),
    /// Another initial member has a cluster with this id.
    #[error(
        "cluster ID mismatch: a member in --initial-cluster already runs cluster {0:x}, so this member would begin a second \
         one. To add it to that cluster, use --initial-cluster-state=auto on all members, or {ADD_MEMBER}. \
         For a new cluster, give all members the same --initial-cluster"
    )]
    OtherCluster(u64),
    /// The data were restored as a cluster of one, and `--initial-cluster` lists this many members.
    #[error(
        "the data directory was restored as a cluster of one member, but the initial cluster has {0} members, so each of \
         them would serve alone (split brain). Remove the directory, and restore it with this member's --config-file or \
         --initial-cluster"
    )]
    RestoredAlone(usize),
    /// The member was asked to stop while it looked for its cluster.
    #[error("stopped while looking for the cluster")]
    Interrupted,
    /// The peer ports could not be served.
    #[error("cannot serve the peer port: {0}")]
    PeerPort(String),
    /// The running cluster uses a format that this release does not understand.
    #[error(transparent)]
    TooOld(#[from] NewerFormat),
    /// Discovery gave no initial cluster.
    #[error(transparent)]
    Discovery(#[from] DiscoveryError),
    /// An entry of `--initial-cluster` is not `name=url`.
    #[error("--initial-cluster: {0:?} is not name=url")]
    InvalidEntry(String),
    /// `--initial-cluster` does not contain this member's name.
    #[error("couldn't find local name {0:?} in the initial cluster configuration")]
    LocalNameMissing(String),
    /// Two initial members have the same peer URL.
    #[error("initial cluster {0} has duplicate url")]
    DuplicateUrl(String),
    /// `--initial-cluster` has other URLs for this member than it advertises.
    #[error(
        "--initial-cluster has {listed} but missing from --initial-advertise-peer-urls={advertised}; make them equal"
    )]
    UrlMismatch {
        /// This member's entries in `--initial-cluster`.
        listed: String,
        /// The advertised peer URLs.
        advertised: String,
    },
    /// The SRV records have more or fewer URLs of this member than it advertises.
    #[error("{}", dns_mismatch(.name, .found, .advertised))]
    DnsMismatch {
        /// This member's name.
        name: String,
        /// The URLs in the SRV records that belong to this member.
        found: Vec<String>,
        /// The advertised peer URLs.
        advertised: Vec<String>,
    },
}

/// Formats the error with etcd's texts.
fn dns_mismatch(name: &str, found: &[String], advertised: &[String]) -> String {
    let missing = |from: &[String], other: &[String]| -> Vec<String> {
        let urls = from.iter().filter(|url| !other.contains(url));
        urls.cloned().collect()
    };
    let quoted = |urls: &[String]| {
        let urls: Vec<_> = urls.iter().map(|url| format!("{url:?}")).collect();
        format!("len([{}])", urls.join(" "))
    };
    let why = format!("{} != {}", quoted(advertised), quoted(found));
    let (listed, all_advertised) = (list(name, found), advertised.join(","));
    let (not_advertised, not_listed) = (missing(found, advertised), missing(advertised, found));
    if !not_advertised.is_empty() {
        let not_advertised = list(name, &not_advertised);
        format!(
            "--initial-cluster has {not_advertised} but missing from --initial-advertise-peer-urls={all_advertised} ({why})"
        )
    } else if !not_listed.is_empty() {
        let not_listed = not_listed.join(",");
        format!(
            "--initial-advertise-peer-urls has {not_listed} but missing from --initial-cluster={listed}"
        )
    } else {
        let expected = list(name, advertised);
        format!("failed to resolve {all_advertised} to match --initial-cluster={expected} ({why})")
    }
}

/// Formats a member as `--initial-cluster` lists it.
fn list(name: &str, urls: &[String]) -> String {
    let urls: Vec<_> = urls.iter().map(|url| format!("{name}={url}")).collect();
    urls.join(",")
}

/// The cluster of a new member: either a new cluster, for which all initial members determine the
/// same value, or a running cluster that this member joins.
#[derive(Clone, Debug, PartialEq)]
pub struct Bootstrap {
    /// The ids of the cluster and of this member.
    pub identity: Identity,
    /// The initial members in the order of their ids. Empty when the member joins a running
    /// cluster.
    pub initial_members: Vec<Member>,
}

/// Determines the new cluster that this member creates, alone or with others.
///
/// # Errors
/// See [`BootstrapError`].
pub fn plan(
    config: &Config,
    interrupted: &watch::Receiver<bool>,
) -> Result<Bootstrap, BootstrapError> {
    if config.name.is_empty() {
        return Err(BootstrapError::LocalNameMissing(String::new()));
    }
    let named = initial_cluster(config, interrupted)?;
    let (cluster_id, initial_members) = derive_ids(config, &named);
    let member_id = ids::member_id(&named[&config.name], &config.cluster_token);
    Ok(Bootstrap {
        identity: Identity {
            cluster_id,
            member_id,
        },
        initial_members,
    })
}

/// The id of the cluster that the `named` members bootstrap, and those members in the order of
/// their ids.
pub(crate) fn derive_ids(
    config: &Config,
    named: &BTreeMap<String, Vec<String>>,
) -> (u64, Vec<Member>) {
    let initial_member = |(name, peer_urls): (&String, &Vec<String>)| Member {
        id: ids::member_id(peer_urls, &config.cluster_token),
        // With DNS discovery each member numbers the others differently. Leave the names out,
        // because all initial members must start with the same member list.
        name: match &config.discovery {
            Some(Discovery::Srv(_)) => String::new(),
            _ => name.clone(),
        },
        peer_urls: peer_urls.clone(),
        ..Member::default()
    };
    let mut initial_members: Vec<_> = named.iter().map(initial_member).collect();
    initial_members.sort_unstable_by_key(|initial_member| initial_member.id);
    let ids: Vec<_> = initial_members
        .iter()
        .map(|initial_member| initial_member.id)
        .collect();
    (ids::cluster_id(&ids), initial_members)
}

/// The peer URLs in `--initial-cluster` in the start mode `auto`; `None` in the other modes.
///
/// # Errors
/// The list is invalid.
pub fn permanent_peer_urls(config: &Config) -> Result<Option<Vec<String>>, BootstrapError> {
    if config.state != ClusterState::Auto {
        return Ok(None);
    }
    Ok(Some(listed(config)?.into_values().flatten().collect()))
}

/// The peer URLs of the other members in `--initial-cluster`, by name.
///
/// # Errors
/// The list is invalid.
pub fn other_listed_members(
    config: &Config,
) -> Result<BTreeMap<String, Vec<String>>, BootstrapError> {
    let mut named = listed(config)?;
    named.remove(&config.name);
    Ok(named)
}

/// Checks the first start on restored data, whose ids are `restored`, against the configured
/// members.
///
/// # Errors
/// [`BootstrapError::RestoredAlone`].
pub fn check_restored(config: &Config, restored: Identity) -> Result<(), BootstrapError> {
    let is_alone = restored.cluster_id == ids::cluster_id(&[restored.member_id]);
    match listed(config).map_or(0, |named| named.len()) {
        count @ 2.. if is_alone => Err(BootstrapError::RestoredAlone(count)),
        _ => Ok(()),
    }
}

/// Returns the peer URLs of the other initial members.
pub(crate) fn others(bootstrap: &Bootstrap) -> Vec<String> {
    let me = bootstrap.identity.member_id;
    let others = bootstrap
        .initial_members
        .iter()
        .filter(|initial_member| initial_member.id != me);
    others
        .flat_map(|initial_member| initial_member.peer_urls.clone())
        .collect()
}

/// Checks that this member has not run in the cluster before.
///
/// # Errors
/// [`BootstrapError::Bootstrapped`] if it has. A member has client URLs once it has run.
pub(crate) fn check_is_new(
    bootstrap: &Bootstrap,
    member_list: &MemberList,
) -> Result<(), BootstrapError> {
    let me = bootstrap.identity.member_id;
    let mut members = member_list.members.iter();
    match members.find(|member| member.id == me) {
        Some(member) if !member.client_urls.is_empty() => Err(BootstrapError::Bootstrapped(me)),
        _ => Ok(()),
    }
}

/// Adjusts the plan of an initial member to the member list of another one, which may have begun
/// without it.
///
/// # Errors
/// The other member has a cluster that this one cannot be part of as planned.
pub(crate) fn fit_into(
    bootstrap: &Bootstrap,
    member_list: &MemberList,
) -> Result<Bootstrap, BootstrapError> {
    check_is_new(bootstrap, member_list)?;
    if !member_list.has_data() {
        return Ok(bootstrap.clone());
    }
    let Identity {
        cluster_id,
        member_id,
    } = bootstrap.identity;
    if member_list.cluster_id != cluster_id {
        return Err(BootstrapError::OtherCluster(member_list.cluster_id));
    }
    if !member_list
        .members
        .iter()
        .any(|member| member.id == member_id)
    {
        return Err(BootstrapError::NotListed(member_id));
    }
    // Without a log of its own, the member cannot elect a leader that lacks the other's data.
    Ok(Bootstrap {
        identity: bootstrap.identity,
        initial_members: Vec::new(),
    })
}

/// Determines the ids of a member that was added to a running cluster, by its peer URLs.
///
/// `fetch` gets the peer URLs of the other members and returns the member list of one that
/// responds. It should prefer a list for which the given function returns true: a member that lags
/// behind may still list the removed member that this one replaces.
///
/// # Errors
/// See [`BootstrapError`].
pub(crate) fn join(
    config: &Config,
    interrupted: &watch::Receiver<bool>,
    fetch: impl FnOnce(&[String], &dyn Fn(&MemberList) -> bool) -> Result<MemberList, BootstrapError>,
) -> Result<Bootstrap, BootstrapError> {
    let named = initial_cluster(config, interrupted)?;
    let others = named.iter().filter(|(name, _)| **name != config.name);
    let others: Vec<_> = others.flat_map(|(_, urls)| urls.clone()).collect();
    let bootstrap_from = |member_list: &MemberList| {
        if member_list.format > Format::NEWEST {
            return Err(NewerFormat(member_list.format).into());
        }
        let bootstrap = Bootstrap {
            identity: find_ids(config, &named, member_list)?,
            initial_members: Vec::new(),
        };
        check_is_new(&bootstrap, member_list)?;
        Ok(bootstrap)
    };
    let agrees = |member_list: &MemberList| bootstrap_from(member_list).is_ok();
    bootstrap_from(&fetch(&others, &agrees)?)
}

/// Finds this member's ids in the cluster's member list, which must match `--initial-cluster`.
fn find_ids(
    config: &Config,
    named: &BTreeMap<String, Vec<String>>,
    member_list: &MemberList,
) -> Result<Identity, BootstrapError> {
    if member_list.members.len() != named.len() {
        return Err(BootstrapError::MemberCount {
            listed: named.len(),
            existing: member_list.members.len(),
        });
    }
    let id_of = |urls: &Vec<String>| {
        let mut members = member_list.members.iter();
        let found = members.find(|member| {
            let mut theirs = member.peer_urls.clone();
            theirs.sort_unstable();
            theirs == *urls
        });
        let found = found.ok_or_else(|| BootstrapError::Unmatched(urls.clone()));
        found.map(|member| member.id)
    };
    for urls in named.values() {
        id_of(urls)?;
    }
    Ok(Identity {
        cluster_id: member_list.cluster_id,
        member_id: id_of(&named[&config.name])?,
    })
}

/// Returns the sorted peer URLs of each initial member by name. This member is one of them.
fn initial_cluster(
    config: &Config,
    interrupted: &watch::Receiver<bool>,
) -> Result<BTreeMap<String, Vec<String>>, BootstrapError> {
    let named = match &config.discovery {
        // As in etcd, members find each other there only while the cluster is new.
        Some(Discovery::Registry(_)) if config.state == ClusterState::Existing => alone(config),
        Some(discovery) => discover(config, discovery, interrupted)?,
        None => parse_initial_cluster(config)?,
    };
    let mut urls: Vec<_> = named.values().flatten().collect();
    let count = urls.len();
    urls.sort_unstable();
    urls.dedup();
    if urls.len() < count {
        let list: Vec<_> = named.iter().map(|(name, urls)| list(name, urls)).collect();
        return Err(BootstrapError::DuplicateUrl(list.join(",")));
    }
    Ok(named)
}

/// Finds the initial members in DNS or in another cluster. Unless the member joins a running
/// cluster, the DNS records must have as many URLs of this member as it advertises.
fn discover(
    config: &Config,
    discovery: &Discovery,
    interrupted: &watch::Receiver<bool>,
) -> Result<BTreeMap<String, Vec<String>>, BootstrapError> {
    let named = discovery::find(config, discovery, interrupted)?;
    let (found, advertised) = (&named[&config.name], &config.advertise_peer_urls);
    if config.state != ClusterState::Existing && found.len() != advertised.len() {
        return Err(BootstrapError::DnsMismatch {
            name: config.name.clone(),
            found: found.clone(),
            advertised: advertised.clone(),
        });
    }
    Ok(named)
}

/// Returns this member as the only one.
fn alone(config: &Config) -> BTreeMap<String, Vec<String>> {
    BTreeMap::from([(config.name.clone(), config.advertise_peer_urls.clone())])
}

/// The members in `--initial-cluster`. Without that flag this member is the only one.
fn listed(config: &Config) -> Result<BTreeMap<String, Vec<String>>, BootstrapError> {
    match &config.initial_cluster {
        Some(list) => peer_urls::by_name(list).map_err(BootstrapError::InvalidEntry),
        None => Ok(alone(config)),
    }
}

/// Like [`listed`], and checks this member's entry.
fn parse_initial_cluster(config: &Config) -> Result<BTreeMap<String, Vec<String>>, BootstrapError> {
    let named = listed_with_own_urls(config)?;
    match named.contains_key(&config.name) {
        true => Ok(named),
        false => Err(BootstrapError::LocalNameMissing(config.name.clone())),
    }
}

/// Like [`listed`], and checks this member's entry if there is one.
pub(crate) fn listed_with_own_urls(
    config: &Config,
) -> Result<BTreeMap<String, Vec<String>>, BootstrapError> {
    let named = listed(config)?;
    if let Some(own) = named.get(&config.name)
        && !peer_urls::are_equivalent(own, &config.advertise_peer_urls)
    {
        return Err(BootstrapError::UrlMismatch {
            listed: list(&config.name, own),
            advertised: config.advertise_peer_urls.join(","),
        });
    }
    Ok(named)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan_for(list: &str) -> Result<Bootstrap, BootstrapError> {
        let config = Config {
            initial_cluster: Some(list.to_owned()),
            ..Config::default()
        };
        plan(&config, &uninterrupted())
    }

    fn uninterrupted() -> watch::Receiver<bool> {
        watch::channel(false).1
    }

    #[test]
    fn the_initial_cluster_must_contain_this_member_with_its_advertised_urls() {
        let alone = plan(&Config::default(), &uninterrupted()).expect("a valid cluster");
        assert_eq!(alone.initial_members.len(), 1);
        assert_eq!(plan_for("default=http://localhost:2380"), Ok(alone));
        plan_for("default=http://127.0.0.1:2380").expect("another name of the same address");
        for (list, error) in [
            ("http://localhost:2380", "is not name=url"),
            ("", "couldn't find local name"),
            ("default=http://127.0.0.2:2380", "make them equal"),
            ("m1=http://localhost:2380", "couldn't find local name"),
            (
                "default=http://localhost:2380,m1=http://localhost:2380",
                "has duplicate url",
            ),
            (
                "default=http://localhost:9",
                "default=http://localhost:9 but missing",
            ),
        ] {
            let refused = plan_for(list).expect_err("refused").to_string();
            assert!(refused.contains(error), "{list}: {refused}");
        }
    }

    fn member_list(members: &[(u64, &str, &str)]) -> MemberList {
        let member = |(id, peer_url, client_url): &(u64, &str, &str)| Member {
            id: *id,
            peer_urls: vec![(*peer_url).to_owned()],
            client_urls: Vec::from_iter((!client_url.is_empty()).then(|| (*client_url).to_owned())),
            ..Member::default()
        };
        MemberList {
            format: Format::FIRST,
            cluster_id: 0xc1,
            members: members.iter().map(member).collect(),
            ..MemberList::default()
        }
    }

    #[test]
    fn a_joining_member_gets_the_id_under_which_it_was_added() {
        let (ours, theirs) = ("http://localhost:2380", "http://one:2380");
        let config = Config {
            initial_cluster: Some(format!("default={ours},m1={theirs}")),
            ..Config::default()
        };
        let joined = |responses: &[&MemberList]| {
            join(&config, &uninterrupted(), |others, agrees| {
                assert_eq!(others, [theirs]);
                let matching = responses.iter().find(|member_list| agrees(member_list));
                let response = matching.or(responses.first()).copied().cloned();
                response.ok_or(BootstrapError::NoResponse)
            })
        };
        let both = member_list(&[(7, theirs, "http://one:2379"), (9, ours, "")]);
        let not_added = member_list(&[(7, theirs, "")]);
        let elsewhere = member_list(&[(7, theirs, ""), (9, "http://other:1", "")]);
        let predecessor = member_list(&[(7, theirs, ""), (8, ours, "http://localhost:2379")]);
        for behind in [None, Some(&not_added), Some(&elsewhere), Some(&predecessor)] {
            let responses = Vec::from_iter(behind.into_iter().chain([&both]));
            let bootstrap = joined(&responses).expect("joined");
            assert_eq!(
                (bootstrap.identity.cluster_id, bootstrap.identity.member_id),
                (0xc1, 9)
            );
            assert_eq!(bootstrap.initial_members, []);
        }
        for (responses, error) in [
            (&[][..], "could not retrieve cluster information"),
            (&[&not_added], "member count is unequal"),
            (&[&elsewhere], "unmatched member while checking PeerURLs"),
            (&[&predecessor], "member 8 has already been bootstrapped"),
        ] {
            let refused = joined(responses).expect_err("refused").to_string();
            assert!(refused.contains(error), "{refused}");
        }
    }

    #[test]
    fn an_initial_member_that_has_run_before_may_not_start_with_an_empty_directory() {
        let bootstrap =
            plan_for("default=http://localhost:2380,m1=http://one:2380").expect("a valid cluster");
        assert_eq!(others(&bootstrap), ["http://one:2380"]);
        let me = bootstrap.identity.member_id;
        let first = member_list(&[
            (me, "http://localhost:2380", ""),
            (7, "http://one:2380", ""),
        ]);
        assert_eq!(check_is_new(&bootstrap, &first), Ok(()));
        let again = member_list(&[(me, "http://localhost:2380", "http://localhost:2379")]);
        assert_eq!(
            check_is_new(&bootstrap, &again),
            Err(BootstrapError::Bootstrapped(me))
        );
    }

    #[test]
    fn an_initial_member_never_bootstraps_beside_a_member_that_has_a_cluster() {
        let (ours, theirs) = ("http://localhost:2380", "http://one:2380");
        let planned = plan_for(&format!("default={ours},m1={theirs}")).expect("a valid cluster");
        let Identity {
            cluster_id,
            member_id,
        } = planned.identity;
        let fit = |cluster_id, members: &[_]| {
            fit_into(
                &planned,
                &MemberList {
                    cluster_id,
                    ..member_list(members)
                },
            )
        };
        let started = (7, theirs, "http://one:2379");
        assert_eq!(fit(9, &[(7, theirs, "")]), Ok(planned.clone()));
        assert_eq!(fit(9, &[started]), Err(BootstrapError::OtherCluster(9)));
        assert_eq!(
            fit(cluster_id, &[started]),
            Err(BootstrapError::NotListed(member_id))
        );
        let late = fit(cluster_id, &[started, (member_id, ours, "")]).expect("it is expected");
        assert_eq!(
            (late.identity, late.initial_members),
            (planned.identity, vec![])
        );
    }

    /// The expected id is the one that etcd 3.6 derives from the same flags.
    #[test]
    fn initial_members_have_etcds_ids_whatever_the_order_of_the_list() {
        let three = "infra0=http://10.0.1.10:2380,infra1=http://10.0.1.11:2380,default=http://localhost:2380";
        let bootstrap = plan_for(three).expect("a valid cluster");
        let ids: Vec<_> = bootstrap
            .initial_members
            .iter()
            .map(|initial_member| initial_member.id)
            .collect();
        assert!(ids.is_sorted());
        assert_eq!(bootstrap.identity.member_id, 0x8e9e_05c5_2164_694d);
        let mut reversed: Vec<_> = three.split(',').collect();
        reversed.reverse();
        assert_eq!(plan_for(&reversed.join(",")), Ok(bootstrap));
    }
}
