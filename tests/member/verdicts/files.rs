//! The commands that read files. strace lets all accesses to one path fail.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use keystead_tests::{Deployment, Process, keystead, output_of, skip};
use rustix::process::Signal;

use super::scene::Scene;
use super::steps::{Fault, Steps, Trial, sweep};

/// Whether strace works here. Reports a skip if not.
fn can_trace() -> bool {
    match Command::new("strace").args(["-f", "true"]).output() {
        Ok(trial) if trial.status.success() => return true,
        Ok(_) => skip("the tests may not trace a process"),
        Err(_) => skip("strace is not installed"),
    }
    false
}

/// Runs `keystead`. Its steps are the paths below the cluster directory that it names. `@` in
/// `line` stands for that directory.
fn traced(site: &Deployment, line: &str, steps: &Steps) -> Output {
    let log = tempfile::NamedTempFile::new().expect("a file");
    let mut command = Command::new("strace");
    command.args(["-f", "-qq", "-s", "1000", "-e", "trace=%file", "-o"]);
    command.arg(log.path());
    if let Some(plan) = steps.plan() {
        let error = if plan.fault == Fault::Nothing {
            "ENOENT"
        } else {
            "EIO"
        };
        command.args([
            "-P",
            &plan.step,
            "-e",
            &format!("inject=%file:error={error}"),
        ]);
    }
    let root = site.directory().display().to_string();
    command
        .arg(keystead())
        .args(line.replace('@', &root).split(' '));
    let output = output_of(&mut command);

    let log = fs::read_to_string(log.path()).expect("the trace");
    let paths = BTreeSet::from_iter(log.split('"').filter(|it| it.starts_with(&root)));
    match steps.plan() {
        Some(plan) if log.contains("(INJECTED)") => _ = steps.take(&plan.step),
        Some(_) => {}
        None => paths.into_iter().for_each(|path| _ = steps.take(path)),
    }
    steps.end();
    output
}

fn copy(from: &Path, to: &Path) {
    let mut rm = Command::new("rm");
    assert!(output_of(rm.arg("-rf").arg(to)).status.success());
    let mut cp = Command::new("cp");
    assert!(output_of(cp.arg("-a").args([from, to])).status.success());
}

#[tokio::test]
#[ignore = "needs strace"]
async fn a_copy_is_verified_only_if_it_can_be_restored() {
    if !can_trace() {
        return;
    }
    let site = Deployment::running(1).await;
    let [profile, backup] = ["admin", "backup"].map(|it| site.path(it).display().to_string());
    let mut agent = Process::start(
        keystead(),
        &["--profile", &profile, "backup", "run", &backup],
    );
    agent.logs("stored a snapshot").await;
    site.run("put key value");
    assert!(agent.stop(Signal::TERM).success());
    site.run("snapshot save cluster/saved");

    for (verify, restore) in [
        ("backup verify @/backup", "backup restore @/backup"),
        ("snapshot verify @/saved", "snapshot restore @/saved"),
    ] {
        sweep(&[Fault::Error, Fault::Nothing], |steps| {
            Trial::of(traced(&site, verify, steps), || {
                let target = tempfile::tempdir().expect("a directory");
                let line = format!("{restore} --data-dir {}/data", target.path().display());
                let said = traced(&site, &line, steps).stderr;
                String::from_utf8_lossy(&said).contains("Restored 1 keys")
            })
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs strace"]
async fn certificates_are_renewed_and_revoked_only_if_none_was_skipped() {
    if !can_trace() {
        return;
    }
    let mut scene = Scene::start(1).await;
    scene.add_standby(1).await;
    let site = &scene.site;
    let issued = ["server.crt", "peer.crt", "replication.crt"].map(|it| site.path("m2").join(it));
    let read = || {
        issued
            .each_ref()
            .map(|it| fs::read(it).expect("a certificate"))
    };
    sweep(&[Fault::Error], |steps| {
        let before = read();
        let output = traced(site, "cert renew @ m2", steps);
        Trial::of(output, || {
            before.iter().zip(read()).all(|(old, new)| *old != new)
        })
    });

    // A member of a site also has a certificate of a user with the role root.
    sweep(&[Fault::Error], |steps| {
        site.run("cert renew cluster m1 --new-keys");
        copy(&site.path("admin"), &site.path("../leaked"));
        for (from, to) in [
            ("replication.crt", "client.crt"),
            ("replication.key", "client.key"),
        ] {
            let leaked = site.path("../leaked").join(to);
            fs::copy(site.path("m1").join(from), leaked).expect("a copy");
        }
        let output = traced(site, "cert revoke @ m1", steps);
        Trial::of(output, || scene.is_refused("../leaked"))
    });
}

#[tokio::test]
#[ignore = "needs strace"]
async fn a_member_is_recovered_only_if_it_then_has_its_data() {
    if !can_trace() {
        return;
    }
    let mut site = Deployment::running(2).await;
    site.until_printed("put key value", "OK").await;
    (1..=2).for_each(|number| site.kill(number));
    let (data, saved) = (site.path("m1/data"), site.path("../saved"));
    copy(&data, &saved);

    let configuration = site.path("m1/keystead.yaml").display().to_string();
    sweep(&[Fault::Error], |steps| {
        copy(&saved, &data);
        let output = traced(
            &site,
            "recover --config-file @/m1/keystead.yaml --yes",
            steps,
        );
        Trial::of(output, || {
            let _member = Process::start(keystead(), &["serve", "--config-file", &configuration]);
            site.try_run("get key").is_ok_and(|it| it == "key\nvalue\n")
        })
    });
}
