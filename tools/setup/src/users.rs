//! Gives a user a profile, and creates the user in the cluster.

use std::path::PathBuf;
use std::time::Duration;

use keystead_client::{Client, ConnectOptions, Permission, profile};
use keystead_tls::{CaKind, Revocation};

use crate::ca::{Subject, check_validity, random};
use crate::cluster_dir::{ClusterDir, ROOT};
use crate::configuration::{CONFIGURATION, Configuration};
use crate::error::{Error, Result, unless_it_exists};
use crate::files;
use crate::host::{ADMIN, checked_name};

/// A user who is to get a profile.
pub struct NewUser {
    /// The name of the user and of its profile directory.
    pub name: String,
    /// They go into a role of the user's own, `user-NAME`.
    pub permissions: Vec<Permission>,
    /// Existing roles to grant.
    pub roles: Vec<String>,
    /// Whether it is for the JSON gateway. It then gets a random password, and a certificate that
    /// identifies no user.
    pub is_for_gateway: bool,
    /// How long its certificate is valid.
    pub validity: Duration,
}

impl ClusterDir {
    /// Creates the user unless the cluster has it, adds the permissions and roles, and writes its
    /// profile. Returns the profile's directory. A new user shares neither permissions nor
    /// certificates with an earlier one of the same name.
    ///
    /// # Errors
    /// The profile is written last, so the same call can be repeated after any error.
    pub async fn add_user(&self, client: &Client, user: NewUser) -> Result<PathBuf> {
        let name = checked_name(&user.name)?;
        let validity = check_validity(user.validity)?;
        let dir = self.path.join(name);
        let own = format!("user-{name}");
        if files::exists(&dir.join(profile::CERTIFICATE))?
            && let Ok(existing) = client.user(name).await
        {
            return Err(user_exists(name, &own, &existing.roles));
        }
        files::refuse_existing(&dir)?;

        let mut endpoints = ConnectOptions::from_profile(ClusterDir::admin(&self.path))?.endpoints;
        let mut others = self.endpoints_except(ADMIN)?;
        others.retain(|it| !endpoints.contains(it));
        endpoints.extend(others);
        let existing = client.roles().await?.roles;
        let mut roles = user.roles;
        if let Some(missing) = roles
            .iter()
            .find(|it| *it != ROOT && !existing.contains(it))
        {
            return Err(Error::NoRole(missing.clone()));
        }
        let users = client.users().await?.users;
        if !user.permissions.is_empty() && existing.contains(&own) && !roles.contains(&own) {
            delete_if_abandoned(client, &own, name, &users).await?;
        }

        let earlier = self
            .of_all_certificates(client, CaKind::Clients, name, None)
            .await?;
        let subject = Subject {
            has_common_name: !user.is_for_gateway,
            ..Subject::new(name, earlier.valid_from)
        };
        let mut contents = self.profile(subject, &endpoints, validity)?;
        let is_new = !users.iter().any(|it| it == name);
        if is_new {
            // An early build of 0.1.0 or etcd may have deleted a user of this name, and revoked
            // nothing.
            let cluster = None;
            self.store(client, &Revocation { cluster, ..earlier })
                .await?;
            self.record_arrival(name, subject.generation)?;
        }
        if user.is_for_gateway {
            let password = format!("{:032x}", u128::from_le_bytes(random()?));
            match is_new {
                true => client.add_user(name, &password).await?,
                false => client.change_password(name, &password).await?,
            };
            contents.push((profile::USER, format!("{name}\n")));
            contents.push((profile::PASSWORD, format!("{password}\n")));
        } else {
            unless_it_exists(client.add_user_without_password(name).await)?;
        }

        if !user.permissions.is_empty() {
            unless_it_exists(client.add_role(&own).await)?;
            for permission in user.permissions {
                client.grant_permission(&own, permission).await?;
            }
            roles.push(own);
        }
        for role in roles {
            client.grant_role(name, role).await?;
        }
        files::create_private_dir(&dir, &contents)?;
        Ok(dir)
    }

    /// Writes the administrator's profile again after it was lost. Needs no running member. Returns
    /// its directory.
    ///
    /// # Errors
    /// [`Error::AdminExists`], [`Error::NoEndpoints`], or a member's configuration is unreadable.
    pub fn reissue_admin(&self, validity: Duration) -> Result<PathBuf> {
        let dir = ClusterDir::admin(&self.path);
        files::refuse_existing(&dir).map_err(|_| Error::AdminExists(dir.clone()))?;
        let endpoints = self.endpoints_of(&self.site_of(None)?)?;
        if endpoints.is_empty() {
            return Err(Error::NoEndpoints(self.path.clone()));
        }
        let subject = Subject::new(ROOT, self.next_generation(ROOT, [])?);
        files::create_private_dir(&dir, &self.profile(subject, &endpoints, validity)?)?;
        Ok(dir)
    }

    /// The configuration files that turn the JSON gateway off, as those of some early builds of
    /// 0.1.0 do.
    ///
    /// # Errors
    /// One is unreadable.
    pub fn without_gateway(&self) -> Result<Vec<PathBuf>> {
        let mut found = Vec::new();
        for dir in self.dirs_with(CONFIGURATION)? {
            if Configuration::read(&dir)?.gateway == Some(false.into()) {
                found.push(dir.join(CONFIGURATION));
            }
        }
        Ok(found)
    }
}

/// A user who was created without a prefix lacks the role `own`.
fn user_exists(name: &str, own: &str, roles: &[String]) -> Error {
    let mut commands = format!("keystead role grant-permission {own} readwrite PREFIX --prefix");
    if !roles.iter().any(|it| it == own) {
        commands = format!(
            "keystead role add {own} && keystead user grant-role {name} {own} && {commands}"
        );
    }
    let name = name.to_owned();
    Error::UserExists { name, commands }
}

/// Deletes the role `own` unless the user `name` has it. It then holds the permissions of a deleted
/// user.
async fn delete_if_abandoned(
    client: &Client,
    own: &str,
    name: &str,
    users: &[String],
) -> Result<()> {
    let mut holders = Vec::new();
    for user in users {
        if client.user(user).await?.roles.iter().any(|it| it == own) {
            holders.push(user.clone());
        }
    }
    if holders.iter().any(|it| it == name) {
        return Ok(());
    }
    if let Some(holder) = holders.pop() {
        let role = own.to_owned();
        return Err(Error::RoleInUse { role, holder });
    }
    client.delete_role(own).await?;
    Ok(())
}
