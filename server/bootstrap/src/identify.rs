//! Decides at a start whether the member resumes, joins or creates a cluster. A new member also
//! asks the others for their member list.

use std::time::Duration;

use keystead_proto::etcdserverpb::Member;
use keystead_raft::{
    EmptyMember, Identity, MemberList, MemberListError, PeerListener, PeerTls, RestorePermit,
    Start, fetch_member_list,
};
use tokio::runtime::Builder;
use tokio::sync::watch;

use crate::config::{ClusterState, Config};
use crate::plan::{
    Bootstrap, BootstrapError, derive_ids, fit_into, join, listed_with_own_urls, others, plan,
};

/// How long a joining member waits for the member list of the running members, as in etcd.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a member of a new cluster waits for other members to respond, as in etcd. Usually none
/// runs yet, which shows at once unless an address is unreachable.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(1);

/// The listeners and certificates for connections between members.
#[derive(Clone, Copy)]
pub struct PeerPorts<'a> {
    /// The ports on which it listens.
    pub listeners: &'a [PeerListener],
    /// Its certificates.
    pub tls: Option<&'a PeerTls>,
}

/// Determines the cluster and the ids of this member. `stored` is the identity in its data
/// directory, unless that is new. Blocks until they are known or `interrupted` becomes true, and
/// reports to `waiting` what it waits for.
///
/// # Errors
/// See [`BootstrapError`].
pub fn identify(
    config: &Config,
    stored: Option<Identity>,
    ports: PeerPorts<'_>,
    interrupted: &watch::Receiver<bool>,
    waiting: &dyn Fn(&str),
) -> Result<Bootstrap, BootstrapError> {
    match (stored, config.state) {
        // If the first start was interrupted before the log had any entry, the member list comes
        // from the configuration again. With discovery it does not: members are discovered only
        // once, because each start would wait for DNS or the other cluster if it is gone.
        (Some(identity), state) => Ok(Some(config)
            .filter(|config| config.discovery.is_none() && state != ClusterState::Existing)
            .and_then(|config| plan(config, interrupted).ok())
            .filter(|bootstrap| bootstrap.identity == identity)
            .unwrap_or(Bootstrap {
                identity,
                initial_members: Vec::new(),
            })),
        (None, ClusterState::Existing) => join(config, interrupted, |others, agrees| {
            fetch_member_list(others, ports.tls, JOIN_TIMEOUT, agrees).map_err(cannot_join)
        }),
        (None, ClusterState::New) => {
            as_initial_member(plan(config, interrupted)?, ports, interrupted)
        }
        (None, ClusterState::Auto) => automatically(config, ports, interrupted, waiting),
    }
}

/// Waits until a restore cannot create a second cluster: see [`EmptyMember::permit_restore`].
///
/// # Errors
/// The initial cluster is invalid, or the peer ports cannot be served.
pub async fn permit_restore(
    config: &Config,
    ports: PeerPorts<'_>,
    waiting: &dyn Fn(&str),
) -> Result<Option<RestorePermit>, BootstrapError> {
    let named = listed_with_own_urls(config)?;
    let (cluster_id, initial_members) = derive_ids(config, &named);
    empty_member(config, cluster_id, &initial_members, ports)
        .permit_restore(waiting)
        .await
        .map_err(|error| BootstrapError::PeerPort(error.to_string()))
}

/// Checks the plan against the other initial members that are running.
fn as_initial_member(
    bootstrap: Bootstrap,
    ports: PeerPorts<'_>,
    interrupted: &watch::Receiver<bool>,
) -> Result<Bootstrap, BootstrapError> {
    let others = others(&bootstrap);
    if !others.is_empty() {
        let objects = |member_list: &MemberList| fit_into(&bootstrap, member_list).is_err();
        return match fetch_member_list(&others, ports.tls, BOOTSTRAP_TIMEOUT, objects) {
            Ok(member_list) => fit_into(&bootstrap, &member_list),
            Err(MemberListError::Etcd(url)) => Err(BootstrapError::Etcd(url)),
            Err(MemberListError::NoResponse(_)) => Ok(bootstrap),
        };
    }
    // A sole initial member has no peer to query, and would serve immediately. If it has peer
    // certificates, its cluster may have grown before it lost its data, so it first listens briefly
    // for a connection from that cluster.
    if ports.tls.is_some() {
        let empty_member = EmptyMember {
            cluster_id: bootstrap.identity.cluster_id,
            initial_members: &bootstrap.initial_members,
            peer_urls: &bootstrap.initial_members[0].peer_urls,
            join_peer_urls: &[],
            was_removed: false,
            listeners: ports.listeners,
            tls: ports.tls,
        };
        if let Some(id) = block_on(empty_member.former_id(), interrupted)? {
            return Err(BootstrapError::Bootstrapped(id));
        }
    }
    Ok(bootstrap)
}

fn automatically(
    config: &Config,
    ports: PeerPorts<'_>,
    interrupted: &watch::Receiver<bool>,
    waiting: &dyn Fn(&str),
) -> Result<Bootstrap, BootstrapError> {
    let named = listed_with_own_urls(config)?;
    let (cluster_id, initial_members) = derive_ids(config, &named);
    let empty_member = empty_member(config, cluster_id, &initial_members, ports);
    let (identity, initial_members) =
        match block_on(empty_member.find_cluster(waiting), interrupted)? {
            Start::Bootstrap(identity) => (identity, initial_members),
            Start::Join(identity) => (identity, Vec::new()),
        };
    Ok(Bootstrap {
        identity,
        initial_members,
    })
}

fn empty_member<'a>(
    config: &'a Config,
    cluster_id: u64,
    initial_members: &'a [Member],
    ports: PeerPorts<'a>,
) -> EmptyMember<'a> {
    let listed = initial_members.iter().find(|it| it.name == config.name);
    EmptyMember {
        cluster_id,
        initial_members,
        peer_urls: listed.map_or(&config.advertise_peer_urls, |it| &it.peer_urls),
        join_peer_urls: &config.join_peer_urls,
        was_removed: config.was_removed,
        listeners: ports.listeners,
        tls: ports.tls,
    }
}

fn block_on<T>(
    work: impl Future<Output = std::io::Result<T>>,
    interrupted: &watch::Receiver<bool>,
) -> Result<T, BootstrapError> {
    let failed = |error: std::io::Error| BootstrapError::PeerPort(error.to_string());
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(failed)?;
    let mut interrupted = interrupted.clone();
    let done = runtime.block_on(async {
        tokio::select! {
            done = work => done.map_err(failed),
            Ok(_) = interrupted.wait_for(|stop| *stop) => Err(BootstrapError::Interrupted),
        }
    });
    // Does not wait for a name resolution that is still running.
    runtime.shutdown_background();
    done
}

/// Returns the error of a member that got no member list, and logs what failed at each peer URL.
fn cannot_join(why: MemberListError) -> BootstrapError {
    match why {
        MemberListError::Etcd(url) => BootstrapError::Etcd(url),
        MemberListError::NoResponse(errors) => {
            for error in errors {
                tracing::warn!(error, "failed to get cluster response");
            }
            BootstrapError::NoResponse
        }
    }
}
