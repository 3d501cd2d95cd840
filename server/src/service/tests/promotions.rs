//! Tests of promotions that overlap. The test decides when each call to the source ends, and how.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use keystead_proto::internal::Promotion;
use tokio::sync::{mpsc, oneshot};

use super::Running;
use super::calls::Client;
use super::standby::{load, promote, run};
use crate::standby::{Replicator, Report, Switchover};

/// Ends one call to the source.
type Responder = oneshot::Sender<Result<(), String>>;

/// A replicator whose calls wait for the test.
struct Directed(mpsc::Sender<Responder>);

impl Directed {
    fn start() -> (Running, mpsc::Receiver<Responder>) {
        let (calls, called) = mpsc::channel(1);
        let replicator = Arc::new(Self(calls));
        let standby = Running::start_with(|config| config.replicator = Some(replicator));
        (standby, called)
    }

    async fn call<T: Default>(&self) -> Result<T, String> {
        let (response, responded) = oneshot::channel();
        self.0.send(response).await.expect("the test runs");
        responded.await.expect("a response").map(|()| T::default())
    }
}

impl Replicator for Directed {
    fn report(&self) -> Report {
        Report::default()
    }

    fn prepare(&self, _: Promotion) -> BoxFuture<'_, Result<Vec<String>, String>> {
        self.call().boxed()
    }

    fn switch_over(&self, _: Promotion) -> BoxFuture<'_, Result<Switchover, String>> {
        self.call().boxed()
    }

    fn release(&self, _: Promotion) -> BoxFuture<'_, Result<Vec<String>, String>> {
        self.call().boxed()
    }
}

/// Waits until `request` calls the source.
async fn next_call(called: &mut mpsc::Receiver<Responder>, request: impl Future) -> Responder {
    tokio::select! {
        _ = request => panic!("the request has ended"),
        call = called.recv() => call.expect("the member runs"),
    }
}

#[test]
fn failed_checks_do_not_abort_a_promotion_that_another_request_has_begun() {
    let (source, (standby, mut called)) = (Running::start(), Directed::start());
    run(async {
        load(&standby, &source).await.expect("a load");
        let client = Client::of(&standby).await;
        let [mut slow, mut fast] = [(); 2].map(|()| Box::pin(promote(&client, None)));
        let slow_checks = next_call(&mut called, &mut slow).await;
        let fast_checks = next_call(&mut called, &mut fast).await;
        fast_checks.send(Ok(())).expect("it waits");
        let switchover = next_call(&mut called, &mut fast).await;

        let failure = Err("no answer".to_owned());
        slow_checks.send(failure).expect("it waits");
        let (_, advice) = slow.await.expect_err("its checks have failed");
        assert!(advice.contains("the source may be stopped"), "{advice}");
        switchover.send(Ok(())).expect("it waits");
        fast.await.expect("a promotion");
    });
}

#[test]
fn a_promotion_that_a_force_overtakes_warns_of_lost_writes() {
    let (source, (standby, mut called)) = (Running::start(), Directed::start());
    run(async {
        load(&standby, &source).await.expect("a load");
        let client = Client::of(&standby).await;
        let mut planned = Box::pin(promote(&client, None));
        let checks = next_call(&mut called, &mut planned).await;
        promote(&client, Some(1000)).await.expect("a force");

        checks.send(Ok(())).expect("it waits");
        let warnings = planned.await.expect("a primary").warnings.concat();
        assert!(warnings.contains("may be lost"), "{warnings}");
    });
}
