//! `--auto-disarm-nospace`: writes resume without an operator once every member has room.

use keystead_tests::{Deployment, Server, Unary, eventually};

use super::{
    AlarmAction, AlarmRequest, AlarmType, LIMITS, NO_SPACE, SmallDisk, alarms, put,
    retry_while_busy, wait_for_alarm,
};

#[tokio::test]
async fn a_cluster_from_init_accepts_writes_again_when_every_member_has_room() {
    let mut deployment = Deployment::init(3);
    // The store of m3 is over its quota even after the compaction.
    for (number, quota_bytes) in [(1, 2_000_000), (2, 8_000_000), (3, 400_000)] {
        deployment.configure(number, &format!("quota-backend-bytes: {quota_bytes}"));
        let file = deployment.path(&format!("m{number}/keystead.yaml"));
        let text = std::fs::read_to_string(&file).expect("a configuration");
        std::fs::write(file, text.replace("retention: 1h", "retention: 0")).expect("written");
        deployment.start(number);
    }
    for number in 1..=3 {
        deployment.until_served("admin", number).await;
    }
    let client = deployment.client("admin", 1);
    let put = async |size_bytes| client.put("key", vec![0; size_bytes]).await;
    eventually("a large value", async || {
        client.put("large", vec![0; 500_000]).await.ok()
    })
    .await;
    eventually("a full store", async || {
        put(100_000)
            .await
            .err()
            .filter(|it| it.message.contains(NO_SPACE))
    })
    .await;
    let compact = async || {
        let revision = client.status().await.expect("a status").header.revision;
        deployment
            .until_printed(&format!("compaction {revision}"), "compacted")
            .await;
    };
    let until_logged = async |text, count| {
        eventually(text, async || {
            (deployment.log(1).matches(text).count() >= count).then_some(())
        })
        .await;
    };
    until_logged("alarm raised", 2).await;
    compact().await;
    until_logged("alarm disarmed", 1).await;
    put(1).await.expect_err("m3 has no room");
    eventually("a deletion", async || client.delete("large").await.ok()).await;
    compact().await;
    eventually("a write", async || put(1).await.ok()).await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn the_alarm_stays_until_the_disk_has_room_for_the_reserve() {
    let Some(disk) = SmallDisk::tmpfs(40) else {
        return;
    };
    let mut server = Server::keystead_at(&disk.path().join("data"), &LIMITS);
    server.restart().await;
    server.terminate();
    // Only the space of the reserve stays free, and creating it needs twice as much.
    let other = disk.path().join("other");
    std::fs::write(&other, vec![0; 40 << 20]).expect_err("the disk is smaller");
    std::fs::remove_file(disk.path().join("data/member/BALLAST")).expect("removed");
    server.restart().await;
    raise_for_former_member(&server, AlarmType::Nospace).await;
    // A member that looked only at its quota would disarm the alarm within this time.
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    assert!(!server.log().contains("disarming"), "{}", server.log());
    std::fs::remove_file(other).expect("removed");
    wait_for_alarm(&server, false).await;
    retry_while_busy(&server, put("after", "v")).await;
}

#[tokio::test]
async fn nospace_of_a_former_member_is_disarmed_and_corrupt_is_not() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut server = Server::keystead_at(&dir.path().join("data"), &[]);
    server.restart().await;
    for alarm in [AlarmType::Corrupt, AlarmType::Nospace] {
        raise_for_former_member(&server, alarm).await;
    }
    let left = eventually("one alarm", async || {
        Some(alarms(&server).await).filter(|it| it.len() == 1)
    });
    assert_eq!(left.await[0].alarm(), AlarmType::Corrupt);
}

async fn raise_for_former_member(server: &Server, alarm: AlarmType) {
    let request = AlarmRequest {
        action: AlarmAction::Activate.into(),
        member_id: 7,
        alarm: alarm.into(),
    };
    request.send(server.channel()).await.expect("raised");
}
