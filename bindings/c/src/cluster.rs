//! Membership of the cluster.

use std::ffi::c_char;

use keystead_facade as facade;

use crate::arguments::{flag, texts};
use crate::call::{ks_call, prepare, prepare_read};
use crate::client::ks_client;
use crate::handles;
use crate::memory::Arena;
use crate::records::{Record, records, responses};

/// A member of the cluster.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_member {
    /// The member's id.
    pub id: u64,
    /// The member's name. Empty before its first start.
    pub name: *const c_char,
    /// Where the other members reach it.
    pub peer_urls: *const *const c_char,
    /// The number of peer URLs.
    pub peer_urls_len: usize,
    /// Where clients reach it.
    pub client_urls: *const *const c_char,
    /// The number of client URLs.
    pub client_urls_len: usize,
    /// Whether it has no vote.
    pub is_learner: bool,
}

impl Record for facade::Member {
    type C = ks_member;

    fn record(&self, arena: &Arena) -> ks_member {
        ks_member {
            id: self.id,
            name: arena.text(&self.name),
            peer_urls: self.peer_urls.record(arena).texts,
            peer_urls_len: self.peer_urls.len(),
            client_urls: self.client_urls.record(arena).texts,
            client_urls_len: self.client_urls.len(),
            is_learner: self.is_learner,
        }
    }
}

/// The members of the cluster.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_members {
    /// The members.
    pub members: *const ks_member,
    /// The number of elements in `members`.
    pub len: usize,
}

impl Record for facade::Members {
    type C = ks_members;

    fn record(&self, arena: &Arena) -> ks_members {
        ks_members {
            members: records(arena, &self.members),
            len: self.members.len(),
        }
    }
}

impl Record for facade::AddedMember {
    type C = ks_member;

    fn record(&self, arena: &Arena) -> ks_member {
        self.member.record(arena)
    }
}

responses!(facade::Members, facade::AddedMember);

// From here on, bindings/generate writes the code.

/// Lists the members. With `linearizable` a quorum confirms the list; otherwise one member says what it knows. Result: a `ks_members`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_member_list(client: *mut ks_client, linearizable: flag) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(client)?.members(linearizable.is_set())))
}

/// Adds a member with `len` peer URLs; a learner has no vote. Result: a `ks_member`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_member_add(
    client: *mut ks_client,
    peer_urls: *const *const c_char,
    len: usize,
    is_learner: flag,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        Ok(handles::get(client)?.add_member(texts(peer_urls, len)?, is_learner.is_set()))
    })
}

/// Changes the `len` URLs at which the other members reach a member. Result: a `ks_members`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_member_update(
    client: *mut ks_client,
    id: u64,
    peer_urls: *const *const c_char,
    len: usize,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { Ok(handles::get(client)?.update_member(id, texts(peer_urls, len)?)) })
}

/// Removes a member. Result: a `ks_members` with those that are left.
#[unsafe(no_mangle)]
pub extern "C" fn ks_member_remove(client: *mut ks_client, id: u64) -> *mut ks_call {
    prepare(|| Ok(handles::get(client)?.remove_member(id)))
}

/// Promotes a learner to a voting member. Result: a `ks_members`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_member_promote(client: *mut ks_client, id: u64) -> *mut ks_call {
    prepare(|| Ok(handles::get(client)?.promote_member(id)))
}
