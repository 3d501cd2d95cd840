//! Finds the initial members of a new cluster in the keys of another one: etcd's v3 discovery.
//!
//! An operator writes the number of members to `/_etcd/registry/TOKEN/_config/size`. Each new
//! member writes its name and peer URLs to `/_etcd/registry/TOKEN/members/ID`, and the members that
//! came first form the cluster.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use keystead_proto::mvccpb::KeyValue;
use keystead_tls::Connector;
use tonic::{Code, Status};

use super::registry_client::RegistryClient;
use crate::config::{Config, Registry};
use crate::{ids, peer_urls};

/// The pause after a failed attempt. The next one uses the next endpoint.
const RETRY: Duration = Duration::from_secs(1);

/// Why the other cluster does not let this member join. The texts start with etcd's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegistryError {
    /// There are no endpoints.
    #[error("at least one endpoint is required")]
    NoEndpoint,
    /// A certificate or key cannot be used.
    #[error("{0}")]
    Tls(String),
    /// The other cluster refused the user or the password.
    #[error("{0}")]
    Login(String),
    /// The key for the number of members is missing.
    #[error("discovery: size key not found: write the number of members to {0}")]
    SizeNotFound(String),
    /// The value of the key for the number of members is not a positive number.
    #[error("discovery: size key is bad: {0} must be the number of members")]
    BadSize(String),
    /// As many members as the cluster has are registered already.
    #[error("discovery: cluster is full")]
    Full,
    /// A registered member has no valid peer URLs.
    #[error("discovery: invalid peer URL: {0}")]
    InvalidUrl(String),
    /// Several members registered with the same name or the same peer URLs.
    #[error("members of a cluster must have different names and peer URLs: {0}")]
    NotUnique(String),
}

/// Why an attempt failed.
enum Failure {
    Refused(RegistryError),
    /// A call failed. The next attempt may succeed.
    Call(Status),
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        Self::Call(status)
    }
}

impl From<RegistryError> for Failure {
    fn from(error: RegistryError) -> Self {
        Self::Refused(error)
    }
}

/// The keys of a new cluster, and the registration of this member.
struct Registration {
    size_key: String,
    members_prefix: String,
    own_key: String,
    own_value: String,
}

impl Registration {
    fn new(config: &Config) -> Self {
        let token = &config.cluster_token;
        let id = ids::member_id(&config.advertise_peer_urls, token);
        let urls = config.advertise_peer_urls.iter();
        let entries: Vec<_> = urls.map(|url| format!("{}={url}", config.name)).collect();
        Self {
            size_key: format!("/_etcd/registry/{token}/_config/size"),
            members_prefix: format!("/_etcd/registry/{token}/members"),
            own_key: format!("/_etcd/registry/{token}/members/{id:x}"),
            own_value: entries.join(","),
        }
    }

    /// Returns the registered members that belong to the cluster, oldest first.
    ///
    /// # Errors
    /// [`RegistryError::Full`] if this member does not belong to it and no place is left.
    fn initial_members(
        &self,
        size: usize,
        mut registered: Vec<KeyValue>,
    ) -> Result<Vec<String>, RegistryError> {
        registered.retain(|member| member.value.contains(&b'='));
        registered.sort_by_key(|member| member.create_revision);
        registered.truncate(size);
        let is_own = |member: &KeyValue| member.key == self.own_key;
        if registered.len() == size && !registered.iter().any(is_own) {
            return Err(RegistryError::Full);
        }
        let entries = registered.iter();
        Ok(entries
            .map(|member| String::from_utf8_lossy(&member.value).trim().to_owned())
            .collect())
    }
}

/// Registers this member and returns the sorted peer URLs of all initial members by name. Waits
/// until all have registered, and while the other cluster cannot be reached.
///
/// # Errors
/// See [`RegistryError`].
pub(super) async fn join(
    config: &Config,
    registry: &Registry,
) -> Result<BTreeMap<String, Vec<String>>, RegistryError> {
    let unusable = |error: io::Error| RegistryError::Tls(error.to_string());
    let connector = Arc::new(Connector::new(registry.tls.clone()).map_err(unusable)?);
    let registration = Registration::new(config);
    tracing::info!("Bootstrapping cluster using v3 discovery.");
    for endpoint in registry.endpoints.iter().cycle() {
        let attempt = async {
            let mut client = RegistryClient::connect(registry, endpoint, connector.clone()).await?;
            if let Some((name, password)) = &registry.user {
                client.log_in(name, password).await.map_err(login_failure)?;
            }
            wait_for_members(&client, &registration).await
        };
        match attempt.await {
            Ok(members) => return by_name(config, &members),
            Err(Failure::Refused(error)) => return Err(error),
            Err(Failure::Call(status)) => {
                let error = status.message();
                tracing::warn!(
                    endpoint = endpoint.address,
                    error,
                    "retry connecting to discovery service"
                );
                tokio::time::sleep(RETRY).await;
            }
        }
    }
    Err(RegistryError::NoEndpoint)
}

/// A wrong user or password does not become right, so it ends the start.
fn login_failure(status: Status) -> Failure {
    match status.code() {
        Code::InvalidArgument => RegistryError::Login(status.message().to_owned()).into(),
        _ => status.into(),
    }
}

async fn wait_for_members(
    client: &RegistryClient,
    registration: &Registration,
) -> Result<Vec<String>, Failure> {
    // A member that finds the cluster full must not register.
    read_members(client, registration).await?;
    client
        .put(&registration.own_key, &registration.own_value)
        .await?;
    loop {
        let (size, members, revision) = read_members(client, registration).await?;
        if members.len() == size {
            return Ok(members);
        }
        tracing::info!(
            "cluster-size" = size,
            "found-peers" = members.len(),
            "waiting for peers from discovery service"
        );
        client
            .wait_for_change(&registration.members_prefix, revision + 1)
            .await?;
    }
}

/// Returns the size of the cluster, its members so far, and the revision of this information.
async fn read_members(
    client: &RegistryClient,
    registration: &Registration,
) -> Result<(usize, Vec<String>, i64), Failure> {
    let size = client.get(&registration.size_key).await?;
    let size = size.ok_or_else(|| RegistryError::SizeNotFound(registration.size_key.clone()))?;
    let size = std::str::from_utf8(&size)
        .ok()
        .and_then(|size| size.parse().ok());
    let size = size
        .filter(|size| *size > 0)
        .ok_or_else(|| RegistryError::BadSize(registration.size_key.clone()))?;
    let (registered, revision) = client.list(&registration.members_prefix).await?;
    Ok((
        size,
        registration.initial_members(size, registered)?,
        revision,
    ))
}

/// Sorts the entries of all members by name, and checks that each member has its own.
fn by_name(
    config: &Config,
    members: &[String],
) -> Result<BTreeMap<String, Vec<String>>, RegistryError> {
    let cluster = members.join(",");
    tracing::info!(cluster, "discovery joined cluster successfully");
    let named = peer_urls::by_name(&cluster).map_err(RegistryError::InvalidUrl)?;
    for urls in named.values() {
        let invalid = |_| RegistryError::InvalidUrl(urls.join(","));
        peer_urls::checked(urls).map_err(invalid)?;
    }
    match named.get(&config.name) {
        Some(own) if *own == config.advertise_peer_urls && named.len() == members.len() => {
            Ok(named)
        }
        _ => Err(RegistryError::NotUnique(cluster)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn registered(id: &str, create_revision: i64) -> KeyValue {
        KeyValue {
            key: format!("/_etcd/registry/t/members/{id}").into(),
            value: format!("{id}=http://{id}:2380").into(),
            create_revision,
            ..KeyValue::default()
        }
    }

    #[test]
    fn the_members_that_registered_first_form_the_cluster() {
        let registration = Registration {
            own_key: "/_etcd/registry/t/members/b".to_owned(),
            ..Registration::new(&Config::default())
        };
        let members = |size, registered: &[KeyValue]| {
            let members = registration.initial_members(size, registered.to_vec());
            members.map(|members| members.join(","))
        };
        let (a, b, c) = (registered("a", 9), registered("b", 5), registered("c", 7));
        let invalid = KeyValue {
            value: "c".into(),
            ..c.clone()
        };
        let all = [a.clone(), b.clone(), c.clone()];
        let first_two = "b=http://b:2380,c=http://c:2380";
        assert_eq!(members(2, &all), Ok(first_two.to_owned()));
        assert_eq!(members(2, &[b, invalid]), Ok("b=http://b:2380".to_owned()));
        assert_eq!(members(2, &[a.clone(), c]), Err(RegistryError::Full));
        assert_eq!(members(2, &[a]), Ok("a=http://a:2380".to_owned()));
    }

    #[test]
    fn names_and_peer_urls_must_be_unique() {
        let named = |members: &[&str]| {
            let members: Vec<_> = members.iter().map(|&member| member.to_owned()).collect();
            by_name(&Config::default(), &members).map(|named| named.len())
        };
        let own = "default=http://localhost:2380";
        assert_eq!(named(&[own, "b=http://b:1,b=http://b:2"]), Ok(2));
        for others in [
            &["default=http://b:1", own][..],
            &["b=http://localhost:2380"],
            &[own, "b=http://b:1", "b=http://c:1"],
        ] {
            let not_unique = Err(RegistryError::NotUnique(others.join(",")));
            assert_eq!(named(others), not_unique);
        }
        let invalid = Err(RegistryError::InvalidUrl("ftp://b:1".to_owned()));
        assert_eq!(named(&[own, "b=ftp://b:1"]), invalid);
    }
}
