//! A member does not start if it would ignore a setting, or the data of its other name.

use std::fs;
use std::process::Command;

use keystead_tests::{keystead, output_of};

#[test]
fn a_member_refuses_to_start_and_says_why() {
    for (line, file, cause) in [
        (
            "--config-file=file --data-dir=volume",
            "",
            "--data-dir has no effect",
        ),
        (
            "--config-file=file",
            "data_dir: volume",
            "correct it to data-dir",
        ),
        ("--data-dir=", "", "--data-dir is empty"),
        ("--client-cert-auth", "", "without --cert-file"),
        ("--cert-file=a --key-file=b", "", "without an https:// URL"),
        (
            "--auth-token=simple,ttl=1m",
            "",
            "the option ttl has no effect",
        ),
        ("--name=old", "", "pass --data-dir old.etcd"),
        ("etcd --name=new", "", "pass --data-dir new.keystead"),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        fs::write(dir.path().join("file"), file).expect("written");
        for used in ["old.etcd/member", "new.keystead/member"] {
            fs::create_dir_all(dir.path().join(used)).expect("created");
        }
        let mut serve = Command::new(keystead());
        serve.current_dir(&dir).arg("serve").args(line.split(' '));
        let output = output_of(&mut serve);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(1) && said.contains(cause),
            "{line}: {said}"
        );
        assert_eq!(fs::read_dir(&dir).expect("it exists").count(), 3, "{line}");
    }
}
