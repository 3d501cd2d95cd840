//! Gives a user a profile, and creates the user in the cluster.

use std::path::PathBuf;
use std::time::Duration;

use keystead_client::{Client, ConnectOptions, Header, Kind, Permission};

use crate::cluster_folder::{ClusterFolder, ROOT};
use crate::error::{Error, Result};
use crate::files;
use crate::host::checked_name;

/// A user who is to get a profile.
pub struct NewUser {
    /// The name of the user and of its folder.
    pub name: String,
    /// They go into a role of the user's own, `user-NAME`.
    pub permissions: Vec<Permission>,
    /// Existing roles to grant.
    pub roles: Vec<String>,
    /// How long its certificate is valid.
    pub validity: Duration,
}

impl ClusterFolder {
    /// Creates the user unless the cluster has it, adds the permissions and roles, and writes its profile. Returns the
    /// profile's folder.
    ///
    /// # Errors
    /// The profile is written last, so the same call can be repeated after any error.
    pub async fn add_user(&self, client: &Client, user: NewUser) -> Result<PathBuf> {
        let name = checked_name(&user.name)?;
        let folder = self.path.join(name);
        files::refuse_existing(&folder)?;
        let admin = ConnectOptions::from_profile(ClusterFolder::admin(&self.path))?;
        let profile = self.profile(name, &admin.endpoints, user.validity)?;
        let existing = client.roles().await?.roles;
        let mut roles = user.roles;
        if let Some(missing) = roles
            .iter()
            .find(|it| *it != ROOT && !existing.contains(it))
        {
            return Err(Error::NoRole(missing.clone()));
        }
        unless_it_exists(client.add_user_without_password(name).await)?;
        if !user.permissions.is_empty() {
            let own = format!("user-{name}");
            unless_it_exists(client.add_role(&own).await)?;
            for permission in user.permissions {
                client.grant_permission(&own, permission).await?;
            }
            roles.push(own);
        }
        for role in roles {
            client.grant_role(name, role).await?;
        }
        files::create_folder(&folder, &profile)?;
        Ok(folder)
    }
}

fn unless_it_exists(added: keystead_client::Result<Header>) -> Result<()> {
    match added {
        Err(error) if error.kind != Kind::FailedPrecondition => Err(error.into()),
        _ => Ok(()),
    }
}
