//! Checks the two bounds of docs/clients-failover.md in generated situations.
//!
//! A seed draws a [`Situation`]: a cluster, the endpoints of a client, its work, and overlapping
//! faults. Nothing here knows a scenario. The model computes which members serve, `progress.rs`
//! derives from that when the client must be served, and `cost.rs` limits what it may spend.
//!
//! If a bug escapes, add the dimension that the model lacks, and not a test of its scenario.

mod cost;
mod faults;
mod progress;
mod situation;
mod workload;

use std::time::Duration;

use keystead_harness::is_long;
use tokio::time::{Instant, sleep};

use self::cost::Cost;
use self::faults::Faults;
use self::progress::Progress;
use self::situation::Situation;
use self::workload::Workload;
use super::deployment::Contact;
use crate::simulation::with_seeds;

/// How often faults begin and end, and the bounds are checked.
const STEP: Duration = Duration::from_millis(100);
/// A run ends once its last fault is this old, and nothing waits.
const AFTERMATH: Duration = Duration::from_secs(20);

#[test]
fn a_client_finds_a_serving_member_in_bounded_time_and_at_bounded_cost() {
    with_seeds(if is_long() { 20_000 } else { 300 }, async {
        let situation = Situation::draw();
        println!("{situation:#?}");
        run(&situation).await;
    });
}

async fn run(situation: &Situation) {
    let (deployment, start) = (situation.deploy(), Instant::now());
    let workload = Workload::start(&deployment, situation.work);
    let mut faults = Faults::new(&deployment, &situation.faults);
    let (mut progress, mut cost) = (Progress::new(&deployment), Cost::new(&deployment));

    while start.elapsed() < faults.end() + AFTERMATH || !workload.waits().is_empty() {
        let change = faults.advance(start.elapsed());
        progress.follow(change);
        cost.follow(change);
        sleep(STEP).await;

        let mut contacts = Vec::new();
        deployment.record(|state| contacts = std::mem::take(&mut state.contacts));
        for contact in &contacts {
            let Contact {
                kind,
                address,
                member,
                ..
            } = contact;
            println!(
                "{:.2?}: {kind:?} at {address:?}, member {member:?}",
                contact.time - start
            );
            progress.record(contact);
        }
        let checked = contacts.iter().try_for_each(|it| cost.charge(it));
        if let Err(violation) = checked.and_then(|()| progress.check(&workload)) {
            panic!("after {:.1?}: {violation}", start.elapsed());
        }
    }
}
