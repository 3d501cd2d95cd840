//! Checks the two bounds of docs/clients-failover.md in every situation. `progress.rs` derives when
//! the client must be served, and `cost.rs` limits what it may spend.

use std::time::Duration;

use keystead_harness::is_long;
use tokio::time::{Instant, sleep};

use super::super::deployment::Contact;
use super::STEP;
use super::cost::Cost;
use super::faults::Faults;
use super::progress::Progress;
use super::situation::Situation;
use super::workload::Workload;
use crate::simulation::with_seeds;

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
    let mut faults = Faults::new(&deployment, &situation.faults);
    let workload = Workload::start(&deployment, &situation.work);
    let (mut progress, mut cost) = (Progress::new(&deployment), Cost::new(&deployment));

    while start.elapsed() < faults.end() + AFTERMATH || !workload.waits().is_empty() {
        let change = faults.advance(start.elapsed());
        progress.follow(change);
        cost.follow(change);
        sleep(STEP).await;
        workload.assert_running();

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
