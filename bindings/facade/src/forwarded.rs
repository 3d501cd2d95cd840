//! The calls that only pass their arguments on. `bindings/generate` writes this file from `bindings/forwarded.idl`.

use std::time::Duration;

use keystead_client::bytes::Bytes;
use keystead_client::{
    AddedMember, Alarm, Alarms, AuthStatus, Compact, Granted, Hash, Header, JobStatus, KeyRange,
    LockQueue, Members, Permission, Role, Roles, Service, Status, User, Users,
};

use crate::call::Call;
use crate::client::Client;

impl Client {
    /// Creates a call of [`keystead_client::Client::sync_endpoints`].
    pub fn sync_endpoints(&self) -> Call<Vec<String>> {
        self.call(move |client| async move { client.sync_endpoints().await })
    }

    /// Creates a call of [`keystead_client::Client::compact`].
    pub fn compact(&self, compact: Compact) -> Call<Header> {
        self.call(move |client| async move { client.compact(compact).await })
    }

    /// Creates a call of [`keystead_client::Client::grant`].
    pub fn grant(&self, ttl: Duration) -> Call<Granted> {
        self.call(move |client| async move { client.grant(ttl).await })
    }

    /// Creates a call of [`keystead_client::Client::leases`].
    pub fn leases(&self) -> Call<Vec<i64>> {
        self.call(move |client| async move { client.leases().await })
    }

    /// Creates a call of [`keystead_client::Client::keep_alive_once`].
    pub fn keep_alive_once(&self, lease: i64) -> Call<Duration> {
        self.call(move |client| async move { client.keep_alive_once(lease).await })
    }

    /// Creates a call of [`keystead_client::Client::revoke`].
    pub fn revoke(&self, lease: i64) -> Call<Header> {
        self.call(move |client| async move { client.revoke(lease).await })
    }

    /// Creates a call of [`keystead_client::Client::locks`].
    pub fn locks(&self, prefix: Bytes) -> Call<Vec<LockQueue>> {
        self.call(move |client| async move { client.locks(prefix).await })
    }

    /// Creates a call of [`keystead_client::Client::jobs`].
    pub fn jobs(&self, prefix: Bytes) -> Call<Vec<JobStatus>> {
        self.call(move |client| async move { client.jobs(prefix).await })
    }

    /// Creates a call of [`keystead_client::Client::services`].
    pub fn services(&self, prefix: Bytes) -> Call<Vec<Service>> {
        self.call(move |client| async move { client.services(prefix).await })
    }

    /// Creates a call of [`keystead_client::Client::status`].
    pub fn status(&self) -> Call<Status> {
        self.call(move |client| async move { client.status().await })
    }

    /// Creates a call of [`keystead_client::Client::defragment`].
    pub fn defragment(&self) -> Call<Header> {
        self.call(move |client| async move { client.defragment().await })
    }

    /// Creates a call of [`keystead_client::Client::hash`].
    pub fn hash(&self, revision: i64) -> Call<Hash> {
        self.call(move |client| async move { client.hash(revision).await })
    }

    /// Creates a call of [`keystead_client::Client::alarms`].
    pub fn alarms(&self) -> Call<Alarms> {
        self.call(move |client| async move { client.alarms().await })
    }

    /// Creates a call of [`keystead_client::Client::disarm`].
    pub fn disarm(&self, alarm: Alarm) -> Call<Alarms> {
        self.call(move |client| async move { client.disarm(alarm).await })
    }

    /// Creates a call of [`keystead_client::Client::move_leader`].
    pub fn move_leader(&self, target: u64) -> Call<Header> {
        self.call(move |client| async move { client.move_leader(target).await })
    }

    /// Creates a call of [`keystead_client::Client::add_member`].
    pub fn add_member(&self, peer_urls: Vec<String>, is_learner: bool) -> Call<AddedMember> {
        self.call(move |client| async move { client.add_member(peer_urls, is_learner).await })
    }

    /// Creates a call of [`keystead_client::Client::update_member`].
    pub fn update_member(&self, id: u64, peer_urls: Vec<String>) -> Call<Members> {
        self.call(move |client| async move { client.update_member(id, peer_urls).await })
    }

    /// Creates a call of [`keystead_client::Client::remove_member`].
    pub fn remove_member(&self, id: u64) -> Call<Members> {
        self.call(move |client| async move { client.remove_member(id).await })
    }

    /// Creates a call of [`keystead_client::Client::promote_member`].
    pub fn promote_member(&self, id: u64) -> Call<Members> {
        self.call(move |client| async move { client.promote_member(id).await })
    }

    /// Creates a call of [`keystead_client::Client::enable_auth`].
    pub fn enable_auth(&self) -> Call<Header> {
        self.call(move |client| async move { client.enable_auth().await })
    }

    /// Creates a call of [`keystead_client::Client::disable_auth`].
    pub fn disable_auth(&self) -> Call<Header> {
        self.call(move |client| async move { client.disable_auth().await })
    }

    /// Creates a call of [`keystead_client::Client::auth_status`].
    pub fn auth_status(&self) -> Call<AuthStatus> {
        self.call(move |client| async move { client.auth_status().await })
    }

    /// Creates a call of [`keystead_client::Client::delete_user`].
    pub fn delete_user(&self, name: String) -> Call<Header> {
        self.call(move |client| async move { client.delete_user(name).await })
    }

    /// Creates a call of [`keystead_client::Client::user`].
    pub fn user(&self, name: String) -> Call<User> {
        self.call(move |client| async move { client.user(name).await })
    }

    /// Creates a call of [`keystead_client::Client::users`].
    pub fn users(&self) -> Call<Users> {
        self.call(move |client| async move { client.users().await })
    }

    /// Creates a call of [`keystead_client::Client::change_password`].
    pub fn change_password(&self, name: String, password: String) -> Call<Header> {
        self.call(move |client| async move { client.change_password(name, password).await })
    }

    /// Creates a call of [`keystead_client::Client::grant_role`].
    pub fn grant_role(&self, name: String, role: String) -> Call<Header> {
        self.call(move |client| async move { client.grant_role(name, role).await })
    }

    /// Creates a call of [`keystead_client::Client::revoke_role`].
    pub fn revoke_role(&self, name: String, role: String) -> Call<Header> {
        self.call(move |client| async move { client.revoke_role(name, role).await })
    }

    /// Creates a call of [`keystead_client::Client::add_role`].
    pub fn add_role(&self, name: String) -> Call<Header> {
        self.call(move |client| async move { client.add_role(name).await })
    }

    /// Creates a call of [`keystead_client::Client::delete_role`].
    pub fn delete_role(&self, name: String) -> Call<Header> {
        self.call(move |client| async move { client.delete_role(name).await })
    }

    /// Creates a call of [`keystead_client::Client::role`].
    pub fn role(&self, name: String) -> Call<Role> {
        self.call(move |client| async move { client.role(name).await })
    }

    /// Creates a call of [`keystead_client::Client::roles`].
    pub fn roles(&self) -> Call<Roles> {
        self.call(move |client| async move { client.roles().await })
    }

    /// Creates a call of [`keystead_client::Client::grant_permission`].
    pub fn grant_permission(&self, role: String, permission: Permission) -> Call<Header> {
        self.call(move |client| async move { client.grant_permission(role, permission).await })
    }

    /// Creates a call of [`keystead_client::Client::revoke_permission`].
    pub fn revoke_permission(&self, role: String, keys: KeyRange) -> Call<Header> {
        self.call(move |client| async move { client.revoke_permission(role, keys).await })
    }
}
