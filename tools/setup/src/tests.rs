//! Tests of the directory alone. `tests/ecosystem/docs/test_cluster.py` runs members from it.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;

use crate::ca::holder;
use crate::configuration::{self, Configuration, InitialCluster};
use crate::error::Result;
use crate::{
    CONFIGURATION, ClusterDir, DEFAULT_VALIDITY, Error, Host, Renewal, RotationStep, certificates,
    files,
};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

fn create(path: &Path, hosts: &str) -> Result<()> {
    let hosts = hosts
        .split(' ')
        .map(str::parse)
        .collect::<Result<Vec<Host>>>()?;
    ClusterDir::create(path, &hosts, DEFAULT_VALIDITY).map(drop)
}

fn cluster() -> TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    create(dir.path(), "10.0.0.1 db2.example.com fd00::3").expect("a cluster");
    dir
}

fn renew(dir: &TempDir, names: &[&str], validity: Option<Duration>) -> Result<Vec<PathBuf>> {
    let names = Vec::from_iter(names.iter().map(ToString::to_string));
    ClusterDir::open(dir.path())?.renew(&Renewal {
        names,
        validity,
        new_keys: false,
    })
}

fn contents(dir: &TempDir) -> BTreeMap<PathBuf, String> {
    let entries = |path: &Path| files::entries(path).expect("a directory");
    let all = entries(dir.path()).into_iter().flat_map(|it| entries(&it));
    all.map(|file| (file.clone(), files::read(&file).expect("text")))
        .collect()
}

#[test]
fn keys_are_private_and_each_is_in_one_directory_only() {
    let all = contents(&cluster());
    let keys = Vec::from_iter(all.iter().filter(|it| it.1.contains("PRIVATE KEY")));
    assert_eq!(keys.len(), 2 + 1 + 3 * 2);
    for (_, key) in keys {
        assert_eq!(all.values().filter(|other| *other == key).count(), 1);
    }
    let dir = cluster();
    for (path, mode) in [
        ("authority", 0o700),
        ("authority/ca.key", 0o600),
        ("m1/peer.key", 0o600),
    ] {
        let found = fs::metadata(dir.path().join(path)).expect(path);
        assert_eq!(found.permissions().mode() & 0o777, mode, "{path}");
    }
}

fn relocate(dir: &TempDir, hosts: &str) -> Result<Vec<PathBuf>> {
    let hosts = hosts.split(' ').map(str::parse);
    ClusterDir::open(dir.path())?.relocate(&hosts.collect::<Result<Vec<Host>>>()?)
}

#[test]
fn a_relocation_replaces_an_address_everywhere_and_keeps_all_keys_and_users() {
    let dir = cluster();
    let before = contents(&dir);
    for refused in [
        "new",
        "m9=new",
        "m1=a m1=b",
        "m1=a m2=a",
        "m1=db2.example.com",
        "m1=localhost",
    ] {
        relocate(&dir, refused).expect_err(refused);
        assert_eq!(contents(&dir), before, "{refused}");
    }
    for changed in [3, 2] {
        let moved = relocate(&dir, "m1=db2.example.com m2=[fd00::2]:4000");
        assert_eq!(moved.expect("valid addresses").len(), changed);
    }
    let after = contents(&dir);
    for (file, text) in &after {
        assert!(!text.contains("10.0.0.1"), "{file:?}");
        if text.contains("PRIVATE KEY") || file.ends_with("client.crt") {
            assert_eq!(*text, before[file], "{file:?}");
        }
    }
    let listed =
        "m1=https://db2.example.com:2380,m2=https://[fd00::2]:4001,m3=https://[fd00::3]:2380";
    assert!(after[&dir.path().join("m3").join(CONFIGURATION)].contains(listed));
    assert_eq!(
        after[&dir.path().join("admin/endpoints")],
        "https://[fd00::3]:2379\nhttps://db2.example.com:2379\nhttps://[fd00::2]:4000\n"
    );
}

#[test]
fn nothing_is_overwritten_and_a_refusal_writes_nothing() {
    let dir = cluster();
    let before = contents(&dir);
    assert!(matches!(create(dir.path(), "a"), Err(Error::Exists(_))));
    let other = dir.path().join("other");
    assert!(matches!(create(&other, "m2=a b"), Err(Error::SameName(_))));
    assert!(matches!(
        create(&other, "a A:2381"),
        Err(Error::SamePort(_))
    ));
    assert!(matches!(
        create(&other, "a localhost"),
        Err(Error::Loopback(_))
    ));
    assert!(!other.exists());
    assert_eq!(contents(&dir), before);
}

#[test]
fn a_renewal_changes_every_certificate_and_no_other_file() {
    let dir = cluster();
    let before = contents(&dir);
    assert_eq!(renew(&dir, &[], None).expect("renewed").len(), 4);
    for (file, text) in contents(&dir) {
        let is_certificate = file.extension().is_some_and(|it| it == "crt");
        assert_eq!(before[&file] != text, is_certificate, "{file:?}");
    }
}

#[test]
fn a_certificate_keeps_its_validity_unless_another_is_given() {
    let dir = cluster();
    let days = |name: &str| {
        let all = certificates(&dir.path().join(name)).expect("certificates");
        let lives = all
            .iter()
            .map(|it| it.validity.end_secs.abs_diff(it.validity.start_secs));
        lives.min().expect("one") / DAY.as_secs()
    };
    renew(&dir, &["m2"], Some(7 * DAY)).expect("renewed");
    renew(&dir, &[], None).expect("renewed");
    assert_eq!([days("m1"), days("m2"), days("authority")], [365, 7, 3650]);
    assert!(matches!(
        renew(&dir, &["m9"], None),
        Err(Error::NoCertificates(_))
    ));
    assert!(matches!(
        renew(&dir, &[], Some(3651 * DAY)),
        Err(Error::Validity)
    ));
}

#[test]
fn a_certificate_of_another_cluster_is_not_signed() {
    let (dir, other) = (cluster(), cluster());
    fs::rename(other.path().join("admin"), dir.path().join("stray")).expect("moved");
    let before = contents(&dir);
    assert!(matches!(renew(&dir, &[], None), Err(Error::Foreign(_))));
    assert_eq!(contents(&dir), before);
}

#[test]
fn only_new_keys_raise_the_generation() {
    let dir = cluster();
    let generation = || {
        holder(&dir.path().join("m1/peer.crt"))
            .expect("a holder")
            .generation
    };
    let (first, before) = (generation(), contents(&dir));
    renew(&dir, &[], None).expect("renewed");
    assert_eq!(generation(), first);
    let renewal = Renewal {
        names: vec!["m1".to_owned()],
        validity: None,
        new_keys: true,
    };
    ClusterDir::open(dir.path())
        .and_then(|it| it.renew(&renewal))
        .expect("renewed");
    assert!(generation() > first);
    for (file, text) in contents(&dir)
        .iter()
        .filter(|it| it.1.contains("PRIVATE KEY"))
    {
        assert_eq!(
            before[file] != *text,
            file.starts_with(dir.path().join("m1")),
            "{file:?}"
        );
    }
}

#[test]
fn the_steps_of_a_rotation_can_be_repeated_but_not_skipped() {
    use RotationStep::{Finish, Prepare, Switch};
    let dir = cluster();
    let before = contents(&dir);
    let rotate = |step| ClusterDir::open(dir.path())?.rotate(step);
    for (step, trusted, not_due) in [
        (Prepare, 2, Finish),
        (Switch, 2, Prepare),
        (Finish, 1, Switch),
    ] {
        for _ in 0..2 {
            assert_eq!(rotate(step).expect("the step is due").len(), 4);
        }
        let after = contents(&dir);
        assert!(
            matches!(rotate(not_due), Err(Error::RotationOrder(_))),
            "{step:?}"
        );
        assert_eq!(contents(&dir), after);
        // A renewal between two steps keeps both CAs.
        renew(&dir, &[], None).expect("renewed");
        for (file, text) in contents(&dir)
            .iter()
            .filter(|it| it.0.to_string_lossy().ends_with("ca.crt"))
        {
            assert_eq!(text.matches("BEGIN").count(), trusted, "{step:?} {file:?}");
        }
    }
    let after = contents(&dir);
    assert!(after.keys().eq(before.keys()));
    for key in ["authority/ca.key", "authority/peer-ca.key"] {
        assert!(
            !after
                .values()
                .any(|text| *text == before[&dir.path().join(key)])
        );
    }
}

#[test]
fn nothing_is_renewed_or_rotated_without_a_member_or_profile_that_is_on_record() {
    for (name, has_first_keys) in [
        ("m3", true),
        ("m3", false),
        ("admin", true),
        ("worker", true),
    ] {
        let (dir, host) = (cluster(), tempfile::tempdir().expect("a directory"));
        let open = || ClusterDir::open(dir.path()).expect("a cluster");
        match name {
            "worker" => open().first_keys().record(name, 1).expect("recorded"),
            name => fs::rename(dir.path().join(name), host.path().join(name)).expect("moved"),
        }
        if !has_first_keys {
            fs::remove_file(dir.path().join("authority/first-keys")).expect("removed");
        }
        let before = contents(&dir);
        let steps = [
            RotationStep::Prepare,
            RotationStep::Switch,
            RotationStep::Finish,
        ];
        let rotated = steps.map(|step| open().rotate(step));
        for result in rotated.into_iter().chain([renew(&dir, &[], None)]) {
            let is_named =
                matches!(&result, Err(Error::MissingHolders { names, .. }) if names == name);
            assert!(is_named, "{name}: {result:?}");
        }
        assert_eq!(contents(&dir), before);

        renew(&dir, &["m1"], None).expect("it needs no other directory");
        fs::create_dir_all(dir.path().join("removed").join(name)).expect("created");
        for step in steps {
            open().rotate(step).expect("it has left");
        }
        open().record_arrival(name, 2).expect("its name is reused");
        let renewed = renew(&dir, &[], None);
        assert!(
            matches!(renewed, Err(Error::MissingHolders { .. })),
            "{name}"
        );
    }
}

#[test]
fn renewals_and_rotations_keep_the_other_cas_of_a_bundle() {
    use RotationStep::{Finish, Prepare, Switch};
    let (dir, other) = (cluster(), cluster());
    let foreign = files::read(&other.path().join("authority/ca.crt")).expect("text");
    let bundles = ["admin/ca.crt", "m1/ca.crt", "m2/peer-ca.crt"].map(|it| dir.path().join(it));
    for file in &bundles {
        fs::write(file, files::read(file).expect("text") + &foreign).expect("written");
    }
    renew(&dir, &[], None).expect("renewed");
    for step in [Prepare, Switch, Finish] {
        let rotated = ClusterDir::open(dir.path()).and_then(|it| it.rotate(step));
        rotated.expect("the step is due");
    }
    for file in &bundles {
        let text = files::read(file).expect("text");
        assert!(text.ends_with(&foreign), "{file:?}");
        assert_eq!(text.matches("BEGIN").count(), 2, "{file:?}");
    }
}

#[test]
fn a_lost_admin_profile_is_issued_again_with_all_endpoints() {
    let dir = cluster();
    let (admin, before) = (dir.path().join("admin"), contents(&dir));
    let reissue = || ClusterDir::open(dir.path())?.reissue_admin(DEFAULT_VALIDITY);
    assert!(matches!(reissue(), Err(Error::AdminExists(_))));
    fs::remove_dir_all(&admin).expect("removed");
    reissue().expect("a profile");
    let endpoints = admin.join("endpoints");
    assert_eq!(contents(&dir)[&endpoints], before[&endpoints]);
    assert_eq!(
        holder(&admin.join("client.crt")).expect("a holder").name,
        "root"
    );
}

#[test]
fn a_new_member_gets_the_edited_settings_and_its_own_addresses() {
    let dir = cluster();
    let file = dir.path().join("m1").join(CONFIGURATION);
    let edited = files::read(&file)
        .expect("text")
        .replace("name: 'm1'", "---\nname:\n  m1");
    let edited =
        format!("\u{feff}{edited}# für später\nquota-backend-bytes: 7").replace('\n', "\r\n");
    fs::write(&file, edited).expect("written");
    let cluster = InitialCluster {
        members: Vec::new(),
        is_running: true,
        settings: Configuration::read(&dir.path().join("m1"))
            .expect("YAML")
            .settings,
    };
    let text = configuration::text("m4", &"10.0.0.4".parse().expect("a host"), &cluster);
    assert!(
        text.ends_with("# für später\nquota-backend-bytes: 7\n"),
        "{text}"
    );
    assert!(!text.contains("m1") && !text.contains("10.0.0.1"), "{text}");
    keystead_yaml::from_str::<serde_json::Value>(&text)
        .expect("one document without repeated keys");
}
