//! Offline commands that root runs leave a member's files to the user of its service.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::process::Command;

use keystead_tests::{Deployment, output_of, skip};

const SERVICE: u32 = 65534;

#[tokio::test]
#[ignore = "needs root"]
async fn offline_commands_keep_the_owner_of_the_directory() {
    let outside = tempfile::tempdir().expect("a directory");
    // The tests may run as the service's user, who cannot give a file to the group of root.
    if chown(&outside, Some(SERVICE), Some(0)).is_err() {
        return skip("the kernel does not permit changing the owner of a file");
    }
    let mut site = Deployment::running(2).await;
    site.run("snapshot save saved.db");
    (1..=2).for_each(|number| site.kill(number));
    let (dir, owner) = (site.path("m1"), format!("{SERVICE}:{SERVICE}"));
    output_of(Command::new("chown").args(["-R", &owner]).arg(&dir));
    let keeps_owner = |words: &str| {
        site.run(words);
        let roots = output_of(
            Command::new("find")
                .arg(&dir)
                .args(["-user", "0", "-o", "-group", "0"]),
        );
        assert!(
            roots.status.success() && roots.stdout.is_empty(),
            "{words}: {roots:?}"
        );
    };
    let keys = [("peer.key", 0o640), ("server.key", 0o600)];
    for (key, mode) in keys {
        fs::set_permissions(dir.join(key), fs::Permissions::from_mode(mode)).expect(key);
    }
    keeps_owner("cert renew cluster --new-keys");
    for (key, mode) in keys {
        assert_eq!(dir.join(key).metadata().expect(key).mode() & 0o777, mode);
    }

    keeps_owner("defrag --data-dir cluster/m1/data");
    keeps_owner("hashkv cluster/m1/data");
    keeps_owner("recover --config-file cluster/m1/keystead.yaml --yes");
    fs::remove_dir_all(dir.join("data")).expect("removed");
    keeps_owner(
        "snapshot restore saved.db --config-file cluster/m1/keystead.yaml --bump-revision 0",
    );
    keeps_owner("snapshot restore saved.db --data-dir cluster/m1/new/data");

    fs::create_dir(dir.join("private")).expect("created");
    site.run("snapshot restore saved.db --data-dir cluster/m1/private");
    for path in ["private", "private/member"] {
        assert_eq!(dir.join(path).metadata().expect("restored").uid(), 0);
    }

    let linked = ["authority/ca.key", "authority/peer-ca.key"].map(|it| site.path(it));
    symlink(&linked[0], dir.join("data/member/symbolic")).expect("a link");
    fs::hard_link(&linked[1], dir.join("data/member/hard")).expect("a link");
    site.run("hashkv cluster/m1/data");
    assert_eq!(
        linked.map(|it| it.metadata().expect("a file").uid()),
        [0, 0]
    );

    let ca_key = site.path("authority/ca.key");
    chown(&ca_key, Some(SERVICE), None).expect("root may do that");
    site.run("cert rotate-ca cluster prepare");
    site.run("cert rotate-ca cluster switch");
    assert_eq!(ca_key.metadata().expect("replaced").uid(), SERVICE);
}
