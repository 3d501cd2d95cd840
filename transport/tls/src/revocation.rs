//! The revocations that a cluster stores for the certificates of `keystead init` and
//! `keystead cert`.
//!
//! A revocation specifies a holder and a generation instead of a serial number. It therefore covers
//! renewed copies and certificates that are lost, and the owner of the CA can issue a valid
//! successor without reaching the cluster.
//!
//! Each revocation is the key of one permission of the role [`Revocation::ROLE`]. Roles are already
//! replicated, restricted to root, and carried by snapshots, backups and standbys, so revocations
//! need no stored form of their own.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use tokio::sync::watch;

use crate::holder::{CaKind, Holder};

/// Stands for every cluster in the stored form.
const ANY_CLUSTER: &str = "*";

/// Revokes the certificates of one member or user that are older than a generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revocation {
    /// The CA that signed them.
    pub kind: CaKind,
    /// The name of their holder.
    pub name: String,
    /// The id of the CA's cluster. None for all clusters: a standby has its source's users, but CAs
    /// of its own.
    pub cluster: Option<String>,
    /// The first generation that stays valid.
    pub valid_from: u64,
    /// The revocation has no effect while the member with this id is in the cluster. It is stored
    /// before that member is removed, and so takes effect in the same step as the removal, or
    /// never.
    pub unless_member: Option<u64>,
}

/// The revocations in effect at a member. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Revocations {
    by_name: watch::Sender<HashMap<String, Vec<Revocation>>>,
    /// The members whose latest handshake had a revoked certificate. Each has had a revocation,
    /// which bounds them.
    refused_members: watch::Sender<BTreeSet<String>>,
}

impl Revocation {
    /// The role that stores the revocations. No user needs to have it.
    pub const ROLE: &str = "keystead-revocations";

    /// Parses the stored form, `KIND/NAME/CLUSTER/GENERATION[/MEMBER_ID]`.
    pub fn parse(key: &[u8]) -> Option<Self> {
        let parts = Vec::from_iter(str::from_utf8(key).ok()?.split('/'));
        let (&[kind, name, cluster, valid_from], rest) = parts.split_first_chunk()?;
        Some(Self {
            kind: CaKind::of_word(kind)?,
            name: name.to_owned(),
            cluster: (cluster != ANY_CLUSTER).then(|| cluster.to_owned()),
            valid_from: valid_from.parse().ok()?,
            unless_member: match rest {
                [] => None,
                [id] => Some(u64::from_str_radix(id, 16).ok()?),
                _ => return None,
            },
        })
    }

    /// Returns a generation above all `known` ones. It is at least the current time in
    /// microseconds, so that it also exceeds the earlier generations that the caller does not know.
    pub fn next_generation(known: impl IntoIterator<Item = u64>) -> u64 {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = u64::try_from(now.unwrap_or_default().as_micros()).unwrap_or(u64::MAX);
        let next = known.into_iter().map(|it| it.saturating_add(1));
        next.fold(now, u64::max)
    }

    /// Whether this revocation makes `other` unnecessary.
    pub fn includes(&self, other: &Self) -> bool {
        (self.kind, &self.name) == (other.kind, &other.name)
            && (self.cluster.is_none() || self.cluster == other.cluster)
            && self.valid_from >= other.valid_from
            && self.unless_member.is_none()
    }

    fn covers(&self, holder: &Holder) -> bool {
        let cluster = self.cluster.as_ref();
        self.kind == holder.ca.kind
            && cluster.is_none_or(|id| *id == holder.ca.cluster)
            && holder.generation < self.valid_from
    }
}

/// Writes the stored form.
impl fmt::Display for Revocation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, name) = (self.kind.word(), &self.name);
        let cluster = self.cluster.as_deref().unwrap_or(ANY_CLUSTER);
        write!(out, "{kind}/{name}/{cluster}/{}", self.valid_from)?;
        self.unless_member
            .map_or(Ok(()), |id| write!(out, "/{id:x}"))
    }
}

impl Revocations {
    /// Replaces all revocations.
    pub fn replace(&self, in_effect: impl IntoIterator<Item = Revocation>) {
        let mut by_name = HashMap::<_, Vec<_>>::new();
        for revocation in in_effect {
            let name = revocation.name.clone();
            by_name.entry(name).or_default().push(revocation);
        }
        // A notification wakes every connection.
        self.by_name.send_if_modified(|current| {
            let is_changed = *current != by_name;
            *current = by_name;
            is_changed
        });
    }

    /// The number of revocations.
    pub fn count(&self) -> usize {
        self.by_name.borrow().values().map(Vec::len).sum()
    }

    /// Whether the holder's certificate is revoked.
    pub fn is_revoked(&self, holder: &Holder) -> bool {
        let all = self.by_name.borrow();
        let mut of_name = all.get(&holder.name).into_iter().flatten();
        of_name.any(|revocation| revocation.covers(holder))
    }

    /// Like [`Revocations::is_revoked`] for a handshake between members, and records the result.
    pub fn refuses_member(&self, holder: &Holder) -> bool {
        let is_revoked = self.is_revoked(holder);
        self.refused_members
            .send_if_modified(|names| match is_revoked {
                true => names.insert(holder.name.clone()),
                false => names.remove(&holder.name),
            });
        is_revoked
    }

    /// The names of the members whose latest handshake was refused.
    pub fn refused_members(&self) -> BTreeSet<String> {
        self.refused_members.borrow().clone()
    }

    /// Waits until the holder's certificate is revoked. Without a holder it never is.
    pub fn revoked(&self, holder: Option<Arc<Holder>>) -> impl Future<Output = ()> + use<> {
        let revocations = self.clone();
        async move {
            let Some(holder) = holder else {
                return std::future::pending().await;
            };
            let mut changes = revocations.by_name.subscribe();
            while !revocations.is_revoked(&holder) {
                changes.changed().await.expect("this future holds a sender");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::holder::CaName;

    fn revocation(key: &str) -> Revocation {
        Revocation::parse(key.as_bytes()).expect(key)
    }

    #[test]
    fn the_stored_form_is_read_as_it_is_written() {
        for key in ["clients/wörker/*/7", "members/m3/5f0c2a9e/17/8e9e05c5"] {
            assert_eq!(revocation(key).to_string(), key);
        }
        for key in [
            "",
            "users/a/*/1",
            "clients/a/*",
            "clients/a/b/*/1",
            "members/a/*/1/2/3",
        ] {
            assert_eq!(Revocation::parse(key.as_bytes()), None, "{key}");
        }
    }

    #[test]
    fn only_older_certificates_of_the_same_name_and_ca_are_revoked() {
        let revocations = Revocations::default();
        revocations.replace(["clients/app/*/7", "members/m3/aa/7"].map(revocation));
        for (ca, name, generation, expected) in [
            ("Keystead clients aa", "app", 0, true),
            ("Keystead clients bb 2", "app", 6, true),
            ("Keystead clients aa", "app", 7, false),
            ("Keystead clients aa", "other", 0, false),
            ("Keystead members aa", "app", 0, false),
            ("Keystead members aa 2", "m3", 6, true),
            ("Keystead members bb", "m3", 6, false),
        ] {
            let holder = Holder {
                ca: CaName::parse(ca).expect(ca),
                name: name.to_owned(),
                generation,
            };
            assert_eq!(revocations.is_revoked(&holder), expected, "{holder:?}");
        }
    }
}
