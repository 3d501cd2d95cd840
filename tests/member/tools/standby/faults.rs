//! Random programs, while members of the source and of the standby are killed. The promoted standby
//! must have all that the source had. `KEYSTEAD_PROGRAMS` sets how many programs run.

use std::time::Duration;

use keystead_client::{
    Access, Client, Compact, Delete, Grant, KeyRange, Op, Permission, Put, Range, Result, Txn,
};
use keystead_tests::{
    Kind, Random, TINY_LIMITS, eventually, is_long, seed, skip_unless_long, times,
};

use super::site::{Site, put};

const ROUNDS: u64 = 3;
const LONG_ROUNDS: u64 = 12;
const LONG_PROGRAMS: u64 = 5;
/// The requests between two kills.
const STEPS: u64 = 40;
/// The standby's log has this line for every snapshot.
const SNAPSHOT_LINE: &str = "loaded a snapshot of the source";

#[tokio::test]
async fn a_standby_of_one_member_has_all_of_keystead_after_kills_and_a_gap() {
    run_programs(Kind::Keystead, 1).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_standby_of_one_member_has_all_of_etcd_after_kills_and_a_gap() {
    run_programs(Kind::Etcd, 1).await;
}

#[tokio::test]
async fn a_standby_of_three_members_has_all_of_keystead_after_kills_and_a_gap() {
    run_programs(Kind::Keystead, 3).await;
}

#[tokio::test]
#[ignore = "only in the long run"]
async fn a_standby_of_three_members_has_all_of_etcd_after_kills_and_a_gap() {
    if skip_unless_long() {
        return;
    }
    run_programs(Kind::Etcd, 3).await;
}

async fn run_programs(kind: Kind, members: usize) {
    let first = seed();
    for seed in first..first + times("KEYSTEAD_PROGRAMS", 1, LONG_PROGRAMS) {
        println!("program of KEYSTEAD_SEED={seed}");
        let limits: &[&str] = if kind == Kind::Etcd {
            &[]
        } else {
            &TINY_LIMITS
        };
        let Some(source) = Site::primary(kind, members, limits).await else {
            return;
        };
        run_program(source, Random::new(seed)).await;
    }
}

async fn run_program(mut source: Site, mut random: Random) {
    let members = source.cluster.size();
    let client = source.client();
    write(&client, &mut random).await;
    let mut standby = source.standby(members).await;
    for round in 0..if is_long() { LONG_ROUNDS } else { ROUNDS } {
        let victim = random.below(members as u64) as usize;
        let delay = Duration::from_millis(random.below(100));
        let site = if round % 2 == 0 {
            &mut standby
        } else {
            &mut source
        };
        let restart = async {
            tokio::time::sleep(delay).await;
            site.cluster.member(victim).launch();
        };
        tokio::join!(write(&client, &mut random), restart);
        if round == 0 || random.one_in(2) {
            standby.reached(put(&client, "round", "ended").await).await;
        }
    }
    leave_a_gap(&client, &mut standby, &mut random).await;
    write(&client, &mut random).await;
    put(&client, "program", "ended").await;
    // Only the last step of the promotion can be sure to copy this lease, which no key names.
    let ttl = Duration::from_secs(7000);
    eventually("a lease", async || client.grant(ttl).await.ok()).await;

    let expected = source.contents().await;
    let member = random.below(members as u64) as usize;
    standby.succeed(member, &["promote"]).await;
    assert_eq!(standby.contents().await, expected);
    assert!(
        client
            .with_deadline(Duration::from_secs(1))
            .put("late", "")
            .await
            .is_err()
    );

    // The members still have the flag.
    standby.launch();
    assert_eq!(standby.contents().await, expected);
    put(&standby.client(), "promoted", "yes").await;
    standby.cluster.assert_equal().await;
}

/// Stops the standby while the source drops history and log, until the standby needs a snapshot.
async fn leave_a_gap(client: &Client, standby: &mut Site, random: &mut Random) {
    standby.reached(put(client, "gap", "begins").await).await;
    let snapshots = |standby: &Site| standby.log().matches(SNAPSHOT_LINE).count();
    let before = snapshots(standby);
    for attempt in 1.. {
        assert!(attempt < 8, "the source never dropped its log");
        standby.kill();
        write(client, random).await;
        for _ in 0..20 << attempt {
            client.put("filler", vec![b'x'; 16 << 10]).await.ok();
        }
        let revision = put(client, "gap", "ends").await;
        let physical = true;
        client.compact(Compact { revision, physical }).await.ok();
        standby.launch();
        standby.reached(put(client, "filler", "").await).await;
        if snapshots(standby) > before {
            return;
        }
    }
}

/// Sends random requests. Some are refused, and a kill breaks others.
async fn write(client: &Client, random: &mut Random) {
    for _ in 0..STEPS {
        step(client, random).await.ok();
    }
}

async fn step(client: &Client, random: &mut Random) -> Result<()> {
    let lease = 101 + random.below(5) as i64;
    let name = format!("n{}", random.below(3));
    let keys = KeyRange::prefix(format!("k{}", random.below(4)));
    match random.below(24) {
        0..8 => drop(client.put_with(random_put(random, lease)).await?),
        8..12 => {
            let puts = [(); 2].map(|()| Op::Put(random_put(random, lease)));
            let ops = puts.into_iter().chain([Op::Delete(Delete::new(keys))]);
            client.txn(Txn::when([]).then(ops)).await?;
        }
        12..14 => drop(client.delete_with(Delete::new(keys)).await?),
        14..17 => {
            let ttl = Duration::from_secs(5000 + random.below(1000));
            client.grant_with(Grant { ttl, lease }).await?;
        }
        17 => {
            client.revoke(lease).await?;
        }
        18 => {
            let newest = client.range(Range::new(keys)).await?.header.revision;
            let revision = (newest - random.below(20) as i64).max(1);
            let physical = true;
            client.compact(Compact { revision, physical }).await?;
        }
        19 => {
            client.add_user(name, "pw").await?;
        }
        20 => {
            client.add_role(name).await?;
        }
        21 => {
            client.grant_role(&name, &name).await?;
        }
        22 => {
            let access = Access::Read;
            let permission = Permission { access, keys };
            client.grant_permission(name, permission).await?;
        }
        _ => {
            client.delete_user(name).await?;
        }
    }
    Ok(())
}

fn random_put(random: &mut Random, lease: i64) -> Put {
    let key = format!("k{}{}", random.below(4), random.below(4));
    Put {
        lease: if random.one_in(3) { lease } else { 0 },
        ..Put::new(key, random.bits().to_string())
    }
}
