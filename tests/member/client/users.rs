//! The client manages users, roles and permissions.

use keystead_client::{
    Access, Client, ConnectOptions, Credentials, KeyRange, Kind, Outcome, Permission,
};
use keystead_tests::Server;

use super::{client, on_each_with};

/// A client with the credentials of `user`.
fn as_user(server: &Server, user: &str, password: &str) -> Client {
    Client::lazy(ConnectOptions {
        credentials: Some(Credentials::new(user, password)),
        ..ConnectOptions::new([format!("http://{}", server.address())])
    })
    .expect("an address is an endpoint")
}

fn permission_for(access: Access, keys: KeyRange) -> Permission {
    Permission { access, keys }
}

/// Runs a test on servers with the lowest bcrypt cost, which saves time.
async fn with_users(test: impl AsyncFn(&mut Server)) {
    on_each_with(&["--bcrypt-cost", "4"], test).await;
}

#[tokio::test]
async fn users_and_roles_are_added_changed_and_deleted() {
    with_users(async |server| {
        let client = client(server);
        client
            .add_user("alice", "first")
            .await
            .expect("the user is new");
        let certified = client.add_user_without_password("carol").await;
        certified.expect("the user is new");
        let again = client
            .add_user("alice", "x")
            .await
            .expect_err("the user exists");
        assert_eq!(
            (again.kind, again.outcome, again.message.as_str()),
            (
                Kind::FailedPrecondition,
                Outcome::NotApplied,
                "etcdserver: user name already exists"
            )
        );
        let nameless = client
            .add_user("", "x")
            .await
            .expect_err("the name is empty");
        assert_eq!(nameless.message, "etcdserver: user name is empty");
        for empty in [
            client.add_user("bob", "").await,
            client.change_password("alice", "").await,
        ] {
            assert_eq!(empty.expect_err("no password").kind, Kind::InvalidArgument);
        }
        let users = client.users().await.expect("a list").users;
        assert_eq!(users, ["alice", "carol"]);

        client.add_role("reader").await.expect("the name is new");
        client.add_role("writer").await.expect("the name is new");
        for role in ["writer", "reader", "reader"] {
            client.grant_role("alice", role).await.expect("it exists");
        }
        let alice = client.user("alice").await.expect("the user exists");
        assert_eq!(alice.roles, ["reader", "writer"]);
        let revoked = client.revoke_role("alice", "writer").await;
        revoked.expect("the user has the role");
        let twice = client.revoke_role("alice", "writer").await;
        assert_eq!(
            twice.expect_err("the role is already revoked").kind,
            Kind::FailedPrecondition
        );
        let alice = client.user("alice").await.expect("the user exists");
        assert_eq!(alice.roles, ["reader"]);
        client.delete_role("reader").await.expect("it exists");
        let alice = client.user("alice").await.expect("the user exists");
        assert_eq!(alice.roles, [""; 0]);

        client.delete_user("carol").await.expect("the user exists");
        assert_eq!(client.users().await.expect("a list").users, ["alice"]);
        for missing in [
            client.delete_user("carol").await.map(drop),
            client.user("carol").await.map(drop),
            client.change_password("carol", "x").await.map(drop),
            client.grant_role("carol", "writer").await.map(drop),
            client.grant_role("alice", "reader").await.map(drop),
            client.role("reader").await.map(drop),
            client.delete_role("reader").await.map(drop),
        ] {
            let error = missing.expect_err("it does not exist");
            assert_eq!(
                (error.kind, error.outcome),
                (Kind::NotFound, Outcome::NotApplied),
                "{error}"
            );
        }
    })
    .await;
}

#[tokio::test]
async fn permissions_are_granted_and_revoked_per_range() {
    with_users(async |server| {
        // The namespace must not change permissions: they name whole keys.
        let client = client(server).namespace("elsewhere/");
        client.add_role("clerk").await.expect("the name is new");
        let granted = [
            permission_for(Access::ReadWrite, KeyRange::key("a")),
            permission_for(Access::Read, KeyRange::prefix("b/")),
            permission_for(Access::Write, KeyRange::between("c", "d")),
            permission_for(Access::Read, KeyRange::from_key("x")),
        ];
        for permission in &granted {
            let done = client.grant_permission("clerk", permission.clone()).await;
            done.expect("the role exists");
        }
        let role = client.role("clerk").await.expect("it exists");
        assert_eq!(role.permissions, granted);
        assert_eq!(client.roles().await.expect("a list").roles, ["clerk"]);

        // Granting the same range again replaces its permission.
        let read = permission_for(Access::Read, KeyRange::key("a"));
        let replaced = client.grant_permission("clerk", read.clone()).await;
        replaced.expect("the role exists");
        let gone = client.revoke_permission("clerk", KeyRange::from_key("x"));
        gone.await.expect("the permission was granted");
        let never = client.revoke_permission("clerk", KeyRange::prefix("x"));
        assert_eq!(
            never
                .await
                .expect_err("the permission was not granted")
                .kind,
            Kind::FailedPrecondition
        );
        let role = client.role("clerk").await.expect("it exists");
        assert_eq!(role.permissions[0], read);
        assert_eq!(role.permissions[1..], granted[1..3]);
        let empty = permission_for(Access::Read, KeyRange::between("d", "c"));
        let error = client.grant_permission("clerk", empty).await;
        assert_eq!(
            error.expect_err("the range is empty").kind,
            Kind::InvalidArgument
        );
    })
    .await;
}

#[tokio::test]
async fn authentication_can_be_enabled_and_disabled_while_clients_run() {
    with_users(async |server| {
        let anonymous = client(server);
        let before = anonymous.auth_status().await.expect("a status");
        assert!(!before.enabled);
        let error = anonymous
            .enable_auth()
            .await
            .expect_err("the user root is missing");
        assert_eq!(error.kind, Kind::FailedPrecondition, "{error}");
        for name in ["root", "alice"] {
            anonymous
                .add_user(name, "first")
                .await
                .expect("the name is new");
        }
        anonymous.add_role("root").await.expect("the name is new");
        anonymous.add_role("clerk").await.expect("the name is new");
        for (user, role) in [("root", "root"), ("alice", "clerk")] {
            anonymous
                .grant_role(user, role)
                .await
                .expect("user and role exist");
        }
        let below = permission_for(Access::ReadWrite, KeyRange::prefix("a/"));
        let granted = anonymous.grant_permission("clerk", below).await;
        granted.expect("the role exists");
        anonymous.enable_auth().await.expect("the user root exists");

        let root = as_user(server, "root", "first");
        root.enable_auth().await.expect("it may be enabled again");
        let status = root.auth_status().await.expect("a status");
        assert!(status.enabled && status.auth_revision > before.auth_revision);
        let error = root
            .delete_user("root")
            .await
            .expect_err("root cannot be deleted while authentication is on");
        assert_eq!(error.kind, Kind::InvalidArgument, "{error}");

        let alice = as_user(server, "alice", "first");
        alice.put("a/k", "v").await.expect("permitted");
        let error = alice.users().await.expect_err("not permitted");
        assert_eq!(
            (error.kind, error.outcome),
            (Kind::PermissionDenied, Outcome::NotApplied)
        );
        let own = alice.user("alice").await.expect("permitted");
        assert_eq!(own.roles, ["clerk"]);
        let changed = root.change_password("alice", "second").await;
        changed.expect("the user exists");
        let stale = as_user(server, "alice", "first").get("a/k").await;
        assert_eq!(
            stale.expect_err("the password has changed").kind,
            Kind::Unauthenticated
        );
        let alice = as_user(server, "alice", "second");
        alice.get("a/k").await.expect("the new password is valid");

        root.disable_auth().await.expect("permitted");
        anonymous
            .put("b", "v")
            .await
            .expect("authentication is off");
        assert!(!anonymous.auth_status().await.expect("a status").enabled);
    })
    .await;
}

#[tokio::test]
async fn a_consumer_without_access_to_claims_can_dequeue_and_learns_what_it_lacks() {
    with_users(async |server| {
        let root = client(server);
        for name in ["root", "worker"] {
            root.add_user(name, "secret").await.expect("it is new");
            root.add_role(name).await.expect("it is new");
            root.grant_role(name, name).await.expect("it exists");
        }
        let items = permission_for(Access::ReadWrite, KeyRange::prefix("jobs/"));
        root.grant_permission("worker", items)
            .await
            .expect("granted");
        root.enable_auth().await.expect("root exists");
        let queue = as_user(server, "worker", "secret").queue("jobs");
        queue.enqueue("job").await.expect("it is permitted");
        let denied = queue.claim().await.expect_err("it is not permitted");
        let names = ["#claims/jobs/", "the user \"worker\""];
        assert!(
            names.iter().all(|it| denied.message.contains(it)),
            "{denied}"
        );
        assert_eq!(queue.dequeue().await.expect("it is permitted"), "job");
    })
    .await;
}
