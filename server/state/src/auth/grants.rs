//! The permissions of a user, merged from all its roles.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use keystead_proto::authpb::permission::Type;
use keystead_proto::authpb::{Permission, Role};

use super::ROOT;
use super::ranges::Ranges;

/// The merged permissions of one user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Grants {
    root: bool,
    read: Ranges,
    write: Ranges,
}

impl Grants {
    /// Merges the permissions of the named roles. A role that does not exist has no permissions,
    /// except root.
    pub(super) fn of(names: &[String], roles: &BTreeMap<Arc<str>, Arc<Role>>) -> Self {
        let ranges = |right: Type| {
            let permissions = names
                .iter()
                .filter_map(|name| roles.get(name.as_str()))
                .flat_map(|role| &role.key_permission);
            Ranges::of(permissions.filter_map(move |permission| range(permission, right)))
        };
        Self {
            root: names.iter().any(|name| name == ROOT),
            read: ranges(Type::Read),
            write: ranges(Type::Write),
        }
    }

    /// Whether the user has the role root.
    pub(super) fn root(&self) -> bool {
        self.root
    }

    /// The keys that the user may read, apart from the role root.
    pub(super) fn readable(&self) -> &Ranges {
        &self.read
    }

    /// The keys that the user may write, apart from the role root.
    pub(super) fn writable(&self) -> &Ranges {
        &self.write
    }

    pub(super) fn read(&self, key: &[u8], end: &[u8]) -> bool {
        self.root || self.read.cover(key, end)
    }

    pub(super) fn write(&self, key: &[u8], end: &[u8]) -> bool {
        self.root || self.write.cover(key, end)
    }
}

/// The range of a permission, if it includes `right`. A permission of an unknown kind includes no
/// right.
fn range(permission: &Permission, right: Type) -> Option<(Bytes, Bytes)> {
    let kind = Type::try_from(permission.perm_type).ok()?;
    let includes = kind == right || kind == Type::Readwrite;
    includes.then(|| (permission.key.clone(), permission.range_end.clone()))
}
