//! The commands that ask members.

use std::fs;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use keystead_client::Put;
use keystead_tests::output_of;
use tokio::runtime::Handle;

use super::scene::Scene;
use super::steps::{ALL_FAULTS, Steps, Trial, sweep, sweep_at_once};

/// For a command that vouches for all members. One that has failed a request is not known to be
/// healthy.
fn sweep_diagnosis(scene: &Scene, line: &str) {
    sweep(ALL_FAULTS, |steps| {
        Trial::of(scene.run(line, steps), || !steps.has_hit())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn status_is_healthy_only_if_each_member_was_checked() {
    let scene = Scene::start(3).await;
    scene.site.until_printed("status", "OK: The cluster").await;
    sweep_diagnosis(&scene, "status");
}

#[tokio::test(flavor = "multi_thread")]
async fn endpoint_succeeds_only_if_each_member_has_responded() {
    let scene = Scene::start(2).await;
    let entry = scene.site.host(1);
    for query in ["health", "status", "hashkv"] {
        let line = format!("endpoint {query} --cluster --endpoints https://{entry}");
        sweep_diagnosis(&scene, &line);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn standby_status_succeeds_only_if_each_member_was_checked() {
    let mut scene = Scene::start(1).await;
    scene.add_standby(2).await;
    sweep_diagnosis(&scene, "--profile cluster/dr standby status");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_of_the_role_is_reported_only_if_it_has_happened() {
    const PROMOTE: &str = "standby promote --force --bump-revision 0";
    let scene = Scene::start(1).await;
    let has_role = |role: &str| {
        let (Ok(status) | Err(status)) = scene.site.try_run("standby status");
        status.contains(&format!("Role: {role}"))
    };
    for (undo, line, role) in [
        (PROMOTE, "standby demote", "demoted"),
        ("standby demote", PROMOTE, "primary"),
    ] {
        sweep(ALL_FAULTS, |steps| {
            if has_role(role) {
                scene.site.run(undo);
            }
            Trial::of(scene.run(line, steps), || has_role(role))
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_is_reported_only_if_it_restores_the_data() {
    let scene = Scene::start(1).await;
    let (file, restored) = (scene.site.path("../saved"), scene.site.path("../restored"));
    for line in ["snapshot save saved", "snapshot save -"] {
        sweep(ALL_FAULTS, |steps| {
            fs::write(&file, "").expect("emptied");
            let output = scene.run(line, steps);
            if line.ends_with('-') {
                fs::write(&file, &output.stdout).expect("written");
            }
            Trial::of(output, || {
                let said = scene
                    .site
                    .try_run("snapshot restore saved --data-dir restored");
                fs::remove_dir_all(&restored).expect("it was created");
                said.is_ok_and(|it| it.contains("Restored 1 keys"))
            })
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_is_reported_only_if_each_site_rejects_the_certificate() {
    let mut scene = Scene::start(1).await;
    scene.site.run("cert user cluster worker --prefix app/");
    scene.add_standby(1).await;
    sweep(ALL_FAULTS, |steps| {
        scene.site.run("cert renew cluster worker --new-keys");
        let output = scene.run("cert revoke cluster worker", steps);
        Trial::of(output, || scene.is_refused("worker"))
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_is_reported_only_if_the_holder_is_gone() {
    /// The command waits through an outage of 30 s, so its fault ends before that.
    const OUTAGE: Duration = Duration::from_secs(3);
    let scene = Scene::start(1).await;
    let (client, runtime) = (scene.site.client("admin", 1), Handle::current());
    let locks = AtomicUsize::new(0);
    let trial = |steps: &Steps| {
        // A holder that ignores the release, as those of other libraries do.
        let name = format!("locks/{}", locks.fetch_add(1, Ordering::Relaxed));
        let key = runtime.block_on(async {
            let lease = client.grant(Duration::from_secs(600)).await;
            let lease = lease.expect("a lease").lease;
            let put = Put::new(format!("{name}/{lease:x}"), "");
            let key = put.key.clone();
            client.put_with(Put { lease, ..put }).await.expect("a key");
            key
        });
        let proxy = scene.private_proxy(steps);
        let url = format!("https://{}", proxy.address);
        let line = format!("lock --release {name} --grace 1s --endpoints {url}");
        let output = thread::scope(|scope| {
            let running = scope.spawn(|| output_of(&mut scene.command(&line, steps)));
            while !steps.has_hit() && !running.is_finished() {
                thread::sleep(Duration::from_millis(10));
            }
            thread::sleep(OUTAGE);
            steps.heal();
            running.join().expect("it has ended")
        });
        let is_gone = || runtime.block_on(client.get(key)).expect("a read").is_none();
        Trial::of(output, is_gone)
    };
    tokio::task::block_in_place(|| sweep_at_once(ALL_FAULTS, trial));
}
