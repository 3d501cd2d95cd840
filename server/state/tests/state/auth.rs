//! Changes of users and roles: their effect, their revision and their errors.

use keystead_proto::authpb::permission::Type;
use keystead_proto::internal::Record;
use keystead_state::{AuthChange, Caller, Refusal, SnapshotTables};

use crate::auth_records::*;
use crate::machine::Machine;
use crate::records::*;

/// All users with their roles, then all roles with their permissions, as text.
fn everything(machine: &Machine) -> String {
    let auth = machine.reader.auth();
    let users = auth.list_users("root").expect("root has permission");
    let users = users.iter().map(|user| {
        let roles = auth.roles_of("root", user).expect("there is the user");
        format!("{user}:{}", roles.join(","))
    });
    let roles = auth.list_roles("root").expect("root has permission");
    let roles = roles.iter().map(|role| {
        let permissions = auth.permissions_of("root", role).expect("there is");
        let permissions = permissions.iter().map(|permission| {
            let (key, end) = (&permission.key, &permission.range_end);
            let right = ["r", "w", "rw"][permission.perm_type as usize];
            format!("{right}{key:?}-{end:?}")
        });
        format!("[{role} {}]", permissions.collect::<Vec<_>>().join(" "))
    });
    let all: Vec<_> = users.chain(roles).collect();
    format!("{} {} {}", auth.revision(), auth.enabled(), all.join(" "))
}

#[test]
fn each_change_of_users_and_roles_increases_the_revision_once() {
    let mut machine = Machine::new();
    assert_eq!(machine.reader.auth().revision(), 1);
    let steps: [(Record, &str, u64); 30] = [
        (enable(), "RootUserMissing", 1),
        (user_add(""), "UserNameEmpty", 1),
        (user_add("root"), "@1", 2),
        (user_add("root"), "UserExists", 2),
        (enable(), "RootRoleMissing", 2),
        (grant_role("nobody", "nothing"), "UserNotFound", 2),
        (grant_role("root", "nothing"), "RoleNotFound", 2),
        (grant_role("root", "root"), "@1", 3),
        (grant_role("root", "root"), "@1", 3),
        (disable(), "@1", 3),
        (enable(), "@1", 3),
        (by("root", 3, enable()), "@1", 3),
        (by("root", 3, disable()), "@1", 4),
        (role_add(""), "RoleNameEmpty", 4),
        (role_add("r"), "@1", 5),
        (role_add("r"), "RoleExists", 5),
        (grant_nothing("none"), "PermissionNotGiven", 5),
        (
            grant_permission("none", Type::Read, "", ""),
            "InvalidAuthManagement",
            5,
        ),
        (
            grant_permission("none", Type::Read, "a", "b"),
            "RoleNotFound",
            5,
        ),
        (grant_permission("r", Type::Read, "a", "b"), "@1", 6),
        (grant_permission("r", Type::Read, "a", "b"), "@1", 7),
        (revoke_permission("none", "a", "b"), "RoleNotFound", 7),
        (revoke_permission("r", "a", ""), "PermissionNotGranted", 7),
        (revoke_permission("r", "a", "b"), "@1", 8),
        (revoke_role("none", "r"), "UserNotFound", 8),
        (revoke_role("root", "r"), "RoleNotGranted", 8),
        (grant_role("root", "r"), "@1", 9),
        (role_delete("none"), "RoleNotFound", 9),
        (role_delete("r"), "@1", 10),
        (change_password("root", HASH), "@1", 11),
    ];
    for (at, (record, expected, revision)) in steps.into_iter().enumerate() {
        assert_eq!(show(&machine.apply(record)), expected, "step {at}");
        assert_eq!(machine.reader.auth().revision(), revision, "step {at}");
    }
    assert_eq!(everything(&machine), "11 false root:root");
    machine.script([
        (change_password("none", HASH), "UserNotFound"),
        (user_delete("none"), "UserNotFound"),
        (user_delete("root"), "@1"),
    ]);
    assert_eq!(everything(&machine), "12 false ");
}

#[test]
fn a_permission_needs_a_key_or_a_range_that_is_not_empty() {
    let mut machine = Machine::new();
    machine.script([
        (role_add("r"), "@1"),
        (
            grant_permission("r", Type::Read, "", "b"),
            "InvalidAuthManagement",
        ),
        (
            grant_permission("r", Type::Read, "b", "a"),
            "InvalidAuthManagement",
        ),
        (
            grant_permission("r", Type::Read, "b", "b"),
            "InvalidAuthManagement",
        ),
        (
            grant_permission("r", Type::Read, "b", "\0\0"),
            "InvalidAuthManagement",
        ),
        (grant_permission("r", Type::Write, "b", "c"), "@1"),
        (grant_permission("r", Type::Read, "b", ""), "@1"),
        (grant_permission("r", Type::Readwrite, "a", "\0"), "@1"),
        (grant_permission("r", Type::Readwrite, "\0", "\0"), "@1"),
        // This changes the permission on the same range, which is not the first one on its key.
        (grant_permission("r", Type::Write, "b", ""), "@1"),
    ]);
    assert_eq!(
        everything(&machine),
        r#"7 false [r rwb"\0"-b"\0" rwb"a"-b"\0" wb"b"-b"c" wb"b"-b""]"#
    );
}

#[test]
fn deleting_a_role_removes_it_from_all_users() {
    let mut machine = machine_with_auth();
    assert_eq!(machine.reader.auth().revision(), 11);
    let read = |machine: &Machine, user, revision| {
        let caller = Caller {
            user,
            auth_revision: revision,
        };
        machine.reader.auth().permit_read(caller, b"a", b"")
    };
    assert_eq!(read(&machine, "ann", 11), Ok(()));
    machine.script([(by("root", 11, role_delete("team")), "@1")]);
    assert_eq!(everything(&machine), "12 true ann: bob: root:root");
    assert_eq!(read(&machine, "ann", 12), Err(Refusal::PermissionDenied));
    // A new role with the same name gives them no permissions.
    machine.script([
        (by("root", 12, role_add("team")), "@1"),
        (
            by("root", 12, grant_permission("team", Type::Read, "a", "")),
            "@1",
        ),
    ]);
    assert_eq!(read(&machine, "bob", 14), Err(Refusal::PermissionDenied));
}

#[test]
fn root_cannot_be_removed_while_authentication_is_enabled() {
    let mut machine = machine_with_auth();
    let removals = [
        user_delete("root"),
        role_delete("root"),
        revoke_role("root", "root"),
    ];
    for record in &removals {
        let outcome = machine.apply(by("root", 11, record.clone()));
        assert_eq!(outcome, Err(Refusal::InvalidAuthManagement));
    }
    machine.script([
        (by("root", 11, grant_role("ann", "root")), "@1"),
        (by("ann", 12, revoke_role("ann", "root")), "@1"),
        (by("root", 13, disable()), "@1"),
        (removals[1].clone(), "RoleNotFound"),
        (removals[2].clone(), "@1"),
        (removals[0].clone(), "@1"),
    ]);
}

#[test]
fn only_root_manages_users_even_with_an_old_auth_revision() {
    let mut machine = machine_with_auth();
    let managed = [
        enable(),
        disable(),
        user_add("u"),
        user_delete("ann"),
        change_password("ann", HASH),
        grant_role("ann", "team"),
        revoke_role("ann", "team"),
        role_add("r"),
        role_delete("team"),
        grant_permission("team", Type::Read, "z", ""),
        revoke_permission("team", "a", "c"),
    ];
    let before = everything(&machine);
    for record in managed {
        for (user, revision, refusal) in [
            ("", 0, Refusal::UserNameEmpty),
            ("", 11, Refusal::UserNameEmpty),
            ("none", 11, Refusal::UserNotFound),
            ("ann", 11, Refusal::PermissionDenied),
            ("ann", 99, Refusal::PermissionDenied),
        ] {
            assert_eq!(
                machine.apply(by(user, revision, record.clone())),
                Err(refusal)
            );
        }
    }
    assert_eq!(everything(&machine), before);
    machine.script([
        (by("root", 1, user_add("u")), "@1"),
        (by("root", 0, user_delete("u")), "@1"),
        (by_member(role_add("r")), "@1"),
    ]);
}

#[test]
fn a_login_returns_a_token_only_while_authentication_is_enabled() {
    let mut machine = Machine::new();
    machine.script([(log_in("root", "abc"), "AuthNotEnabled")]);
    let mut machine = machine_with_auth();
    machine.script([
        (log_in("none", "abc"), "AuthFailed"),
        (log_in("bob", "abc"), "AuthFailed"),
        (log_in("ann", ""), "@1 \"\""),
    ]);
    let applied = machine.entry(&[log_in("ann", "abc"), log_in("root", "xyz")]);
    let token = |prefix: &str| format!("{prefix}.{}", machine.position);
    let assigned = |user: &str, prefix| AuthChange::TokenAssigned {
        user: user.into(),
        token: token(prefix),
    };
    assert_eq!(
        applied.auth_changes,
        [assigned("ann", "abc"), assigned("root", "xyz")]
    );
    assert_eq!(show(&applied.outcomes[1]), format!("@1 {:?}", token("xyz")));
}

#[test]
fn changes_that_invalidate_tokens_are_reported() {
    let mut machine = machine_with_auth();
    let revoked = |user: &str| AuthChange::TokensRevoked { user: user.into() };
    for (record, change) in [
        (enable(), None),
        (grant_role("ann", "root"), None),
        (revoke_role("ann", "team"), None),
        (change_password("ann", HASH), Some(revoked("ann"))),
        (change_password("none", HASH), None),
        (user_delete("ann"), Some(revoked("ann"))),
        (disable(), Some(AuthChange::Disabled)),
        (disable(), None),
        (enable(), Some(AuthChange::Enabled)),
    ] {
        let applied = machine.entry(&[by("root", 1, record)]);
        assert_eq!(applied.auth_changes, Vec::from_iter(change));
    }
}

#[test]
fn a_password_hash_is_returned_only_for_users_who_can_log_in() {
    let mut machine = machine_with_auth();
    let hash = |machine: &Machine, user| machine.reader.auth().password_hash(user);
    assert_eq!(hash(&machine, "ann"), Ok(bytes("hash")));
    assert_eq!(hash(&machine, "none"), Err(Refusal::AuthFailed));
    assert_eq!(hash(&machine, "bob"), Err(Refusal::NoPasswordUser));
    machine.script([
        (
            by("root", 1, change_password("ann", "not base64")),
            "NoPasswordUser",
        ),
        (by("root", 1, change_password("ann", "b3RoZXI=")), "@1"),
        // A user without a password stays without one.
        (by("root", 1, change_password("bob", HASH)), "@1"),
    ]);
    assert_eq!(hash(&machine, "ann"), Ok(bytes("other")));
    assert_eq!(hash(&machine, "bob"), Err(Refusal::NoPasswordUser));
    machine.script([(by("root", 1, disable()), "@1")]);
    assert_eq!(hash(&machine, "ann"), Err(Refusal::AuthNotEnabled));
}

#[test]
fn users_can_list_their_own_roles_and_root_all_roles() {
    let machine = machine_with_auth();
    let auth = machine.reader.auth();
    let team = vec!["team".to_owned()];
    for who in ["root", "ann"] {
        assert_eq!(auth.roles_of(who, "ann"), Ok(team.clone()));
        let permissions = auth.permissions_of(who, "team").expect("its own role");
        assert_eq!(permissions.len(), 3);
    }
    assert_eq!(auth.roles_of("root", "none"), Err(Refusal::UserNotFound));
    assert_eq!(auth.roles_of("none", "none"), Err(Refusal::UserNotFound));
    assert_eq!(auth.roles_of("", "ann"), Err(Refusal::UserNameEmpty));
    assert_eq!(auth.roles_of("ann", "bob"), Err(Refusal::PermissionDenied));
    assert_eq!(auth.list_users("ann"), Err(Refusal::PermissionDenied));
    assert_eq!(auth.list_roles("ann"), Err(Refusal::PermissionDenied));
    assert_eq!(
        auth.permissions_of("ann", "root"),
        Err(Refusal::PermissionDenied)
    );
    // The role root was granted but never created.
    assert_eq!(
        auth.permissions_of("root", "root"),
        Err(Refusal::RoleNotFound)
    );
    let mut machine = machine;
    machine.script([(by("root", 1, role_add("root")), "@1")]);
    let permissions = machine.reader.auth().permissions_of("root", "root");
    assert_eq!(permissions, Ok(vec![permission(Type::Readwrite, "", "\0")]));
}

#[test]
fn a_name_too_long_for_a_table_is_refused() {
    let mut machine = Machine::new();
    let (long, longest) = ("n".repeat(511), "n".repeat(510));
    machine.script([
        (user_add(&long), "RequestTooLarge"),
        (role_add(&long), "RequestTooLarge"),
        (user_add(&longest), "@1"),
        (role_add(&longest), "@1"),
        (grant_role(&longest, &longest), "@1"),
    ]);
    let before = everything(&machine);
    assert_eq!(everything(&machine.restart()), before);
}

#[test]
fn a_restarted_member_has_the_same_users_and_roles() {
    let empty = Machine::new().restart();
    assert_eq!(everything(&empty), "1 false ");
    let machine = machine_with_auth();
    let before = machine.reader.auth();
    let mut machine = machine.restart();
    assert_eq!(machine.reader.auth(), before);
    assert!(machine.reader.auth_enabled());
    machine.script([(by("root", 1, disable()), "@1")]);
    let machine = machine.restart();
    assert!(!machine.reader.auth_enabled());
    assert_eq!(machine.reader.auth().revision(), 12);
}

#[test]
fn users_and_roles_do_not_change_the_hash_of_the_keys() {
    let (mut machine, mut other) = (machine_with_auth(), Machine::new());
    machine.script([(by("ann", 11, put("a", "v")), "@2")]);
    other.script([(put("a", "v"), "@2")]);
    let hash = |machine: &Machine| machine.reader.store().hash_kv(0).expect("readable");
    assert_eq!(hash(&machine), hash(&other));
}

#[test]
fn an_installed_store_replaces_users_and_roles() {
    let (mut source, mut target) = (machine_with_auth(), Machine::new());
    target.script([(user_add("gone"), "@1")]);
    source.flusher.flush(source.position).expect("flushes");
    let export = source.reader.store().export().expect("exports");
    let import = target.flusher.begin_import().expect("begins");
    let imported = import
        .finish(export.cut(), export.tables())
        .expect("finished");
    target.flusher.install(imported).expect("installed");
    let reader = target.reader.clone();
    target.state.reload(reader.store()).expect("reloaded");
    assert!(reader.auth_enabled());
    assert_eq!(reader.auth(), source.reader.auth());
    let facts = SnapshotTables::read(export.tables()).expect("sound");
    let names: Vec<_> = facts.users.iter().map(|user| user.name.clone()).collect();
    assert_eq!(names, ["ann", "bob", "root"]);
    let [team] = &facts.roles[..] else {
        panic!("{:?}", facts.roles);
    };
    assert_eq!(
        (&team.name[..], team.key_permission.len()),
        (&b"team"[..], 3)
    );
    assert_eq!((facts.auth_enabled, facts.auth_revision), (true, 11));
}

#[test]
fn a_user_without_a_password_differs_from_an_unknown_one() {
    let auth = machine_with_auth().reader.auth();
    let names = ["ann", "bob", "eve"];
    assert_eq!(names.map(|it| auth.has_user(it)), [true, true, false]);
    assert_eq!(
        names.map(|it| auth.is_without_password(it)),
        [false, true, false]
    );
}
