//! Replaces all users and roles by those of a source.

use std::collections::BTreeSet;
use std::sync::Arc;

use keystead_mvcc::{Table, Writer};
use keystead_proto::authpb::{Role, User};
use keystead_proto::internal::CopiedTables;
use prost::Message;

use super::current::CurrentAuth;
use super::manage::AuthChange;
use super::policy::Auth;
use super::tables::{FIRST_REVISION, text};

/// The users and roles of a source.
pub(crate) struct CopiedAuth {
    users: Vec<User>,
    roles: Vec<Role>,
    enabled: bool,
    revision: u64,
}

impl CopiedAuth {
    /// Decodes the tables. The error says what the store cannot hold.
    pub(crate) fn read(tables: &CopiedTables) -> Result<Self, &'static str> {
        let users = tables.users.iter().cloned().map(User::decode);
        let users: Vec<_> = users
            .collect::<Result<_, _>>()
            .map_err(|_| "a user can't be decoded")?;
        let roles = tables.roles.iter().cloned().map(Role::decode);
        let roles: Vec<_> = roles
            .collect::<Result<_, _>>()
            .map_err(|_| "a role can't be decoded")?;
        let is_valid =
            |name: &[u8]| name.len() <= Table::MAX_KEY_BYTES && str::from_utf8(name).is_ok();
        if !users.iter().all(|user| is_valid(&user.name))
            || !roles.iter().all(|role| is_valid(&role.name))
        {
            return Err("the name of a user or a role is too long, or is not text");
        }
        Ok(Self {
            users,
            roles,
            enabled: tables.auth_enabled,
            revision: tables.auth_revision.max(FIRST_REVISION),
        })
    }

    /// Makes these the current users and roles. Tokens stay valid for users that keep their
    /// passwords.
    pub(crate) fn apply(
        self,
        writer: &mut Writer,
        current: &CurrentAuth,
        changes: &mut Vec<AuthChange>,
    ) {
        let before = current.load_auth();
        let mut auth = Auth::clone(&before);
        replace_roles(&mut auth, writer, self.roles);
        replace_users(&mut auth, writer, self.users, changes);
        auth.set_enabled(writer, self.enabled);
        auth.set_revision(writer, self.revision);
        match (before.enabled, auth.enabled) {
            (false, true) => changes.push(AuthChange::Enabled),
            (true, false) => changes.push(AuthChange::Disabled),
            _ => {}
        }
        if auth != *before {
            changes.push(AuthChange::Replaced);
            current.publish(Arc::new(auth));
        }
    }
}

fn replace_roles(auth: &mut Auth, writer: &mut Writer, roles: Vec<Role>) {
    let mut others: BTreeSet<_> = auth.roles.keys().cloned().collect();
    for role in roles {
        let name = text(&role.name);
        others.remove(&name);
        if auth.roles.get(&name).is_none_or(|known| **known != role) {
            auth.put_role(writer, role);
        }
    }
    for name in others {
        auth.remove_role(writer, &name);
    }
}

fn replace_users(
    auth: &mut Auth,
    writer: &mut Writer,
    users: Vec<User>,
    changes: &mut Vec<AuthChange>,
) {
    let mut revoke = |name: &str| {
        changes.push(AuthChange::TokensRevoked {
            user: name.to_owned(),
        })
    };
    let mut others: BTreeSet<_> = auth.users.keys().cloned().collect();
    for user in users {
        let name = text(&user.name);
        others.remove(&name);
        let known = auth.users.get(&name).map(|known| &known.stored);
        if known.is_some_and(|known| known.password != user.password) {
            revoke(&name);
        }
        if known != Some(&user) {
            auth.put_user(writer, user);
        }
    }
    for name in others {
        auth.remove_user(writer, &name);
        revoke(&name);
    }
}
