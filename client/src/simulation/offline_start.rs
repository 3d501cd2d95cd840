//! What starts during an outage reports that at once, shows no data that it has not loaded, and
//! becomes current.

use tokio::time::{Instant, sleep, timeout};

use super::cluster::{Cluster, Cut};
use super::{secs, without_faults};
use crate::cache::subscription::CacheNotice;
use crate::engine::watch::Watch;
use crate::engine::watch::notice::Notice;
use crate::registry::endpoint::Endpoint;
use crate::registry::state::RegistrationState;
use crate::types::error::{Kind, Result};
use crate::types::key_range::KeyRange;

fn during_outage(test: impl AsyncFnOnce() -> Result<()>) {
    without_faults(async |cluster| {
        cluster.cut(0, Cut::Break, secs(60));
        test().await.expect("an outage is no error");
    });
}

fn kind<T>(result: Result<T>) -> Option<Kind> {
    result.err().map(|error| error.kind)
}

#[test]
fn everything_starts_disconnected_and_becomes_current() {
    during_outage(async || {
        let (client, began) = (Cluster::client(0).with_offline_start(), Instant::now());
        let registration = client.register("api", Endpoint::new("a:1")).await?;
        let resolver = client.resolve("api").await?;
        let cache = client.cache(KeyRange::key("k")).await?;
        let watcher = client.watch(Watch::new(KeyRange::key("k"))).await?;
        assert!(matches!(
            watcher.next().await?,
            Some(Notice::Disconnected { .. })
        ));
        assert!(began.elapsed() < secs(1));

        let subscription = cache.subscribe();
        for _ in 0..2 {
            assert!(matches!(registration.state(), RegistrationState::Lost(_)));
            assert!(registration.start_error().is_some() && cache.error().is_some());
            let reads = [
                kind(resolver.endpoints()),
                kind(cache.get("k")),
                kind(cache.len()),
                kind(cache.range(KeyRange::key("k"))),
            ];
            assert_eq!(reads, [Some(Kind::Unavailable); 4]);
            assert!(timeout(secs(25), subscription.next()).await.is_err());
        }

        let (state, endpoints, ()) = tokio::try_join!(
            subscription.next(),
            resolver.changed(&[]),
            registration.started()
        )?;
        assert!(matches!(state, Some(CacheNotice::State(_))));
        assert_eq!((endpoints.len(), cache.len()?, cache.error()), (1, 0, None));
        assert!(matches!(
            watcher.next().await?,
            Some(Notice::Resumed { .. })
        ));
        client.put("k", "v").await?;
        assert!(matches!(watcher.next().await?, Some(Notice::Events { .. })));
        Ok(())
    });
}

#[test]
fn a_registration_that_ends_during_the_outage_never_appears() {
    during_outage(async || {
        let [open, closed] = [0, 0].map(|host| Cluster::client(host).with_offline_start());
        open.register("api", Endpoint::new("a:1"))
            .await?
            .withdraw()
            .await?;
        let registration = closed.register("api", Endpoint::new("b:1")).await?;
        closed.shutdown().await?;
        assert_eq!(kind(registration.started().await), Some(Kind::Closed));

        sleep(secs(65)).await;
        assert!(open.resolve("api").await?.endpoints()?.is_empty());
        Ok(())
    });
}

#[test]
fn without_the_switch_an_outage_is_an_error() {
    during_outage(async || {
        let client = Cluster::client(0);
        let starts = [
            kind(client.register("api", Endpoint::new("a:1")).await),
            kind(client.resolve("api").await),
            kind(client.watch(Watch::new(KeyRange::key("k"))).await),
        ];
        assert_eq!(starts, [Some(Kind::Unavailable); 3]);
        Ok(())
    });
}
