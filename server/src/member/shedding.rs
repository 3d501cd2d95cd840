//! Moves the clients of a busy member to the others before it stops, over a few seconds.
//!
//! A reconnection costs as much as many renewals. If thousands of clients moved at once, the other
//! members would respond so late that their own clients would reconnect too, and lose their leases.
//!
//! The member serves as usual meanwhile, so a client without another endpoint comes back at once.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

/// Fewer streams can move at once.
const MIN_STREAMS: u32 = 1000;
/// A lock holder has two streams, so 1,000 holders move per second.
const TIME_PER_STREAM: Duration = Duration::from_micros(500);
/// The whole stop must fit into Docker's default grace period of 10 s.
const LONGEST_PERIOD: Duration = Duration::from_secs(5);
/// A prime, because systems prefer even ports.
const STEPS: u16 = 251;

/// Announces the period in which the open streams must end. Each stream has a receiver.
#[derive(Default)]
pub(crate) struct Shedding(watch::Sender<Duration>);

impl Shedding {
    /// Ends the streams that are open now, if they are many. Returns after the last one.
    pub(crate) async fn run(&self) {
        let streams = u32::try_from(self.0.receiver_count()).unwrap_or(u32::MAX);
        if streams >= MIN_STREAMS {
            let period = (TIME_PER_STREAM * streams).min(LONGEST_PERIOD);
            tracing::info!(streams, ?period, "moving clients to other members");
            self.0.send_replace(period);
            sleep(period).await;
        }
    }

    /// Returns when a stream of `client` must end. The streams of one connection end together.
    pub(super) async fn turn_of(&self, client: Option<SocketAddr>) {
        // It cannot fail, because this value holds the sender.
        self.0.subscribe().changed().await.ok();
        let step = client.map_or(0, |it| it.port() % STEPS);
        let delay = *self.0.borrow() * u32::from(step) / u32::from(STEPS);
        sleep(delay).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::task::JoinSet;
    use tokio::time::{Instant, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn open_streams_end_evenly_and_later_ones_stay() {
        for (count, period_ms) in [(4000, 2000), (20_000, 5000)] {
            let shedding = Arc::new(Shedding::default());
            let streams = JoinSet::from_iter((0..count).map(|number| {
                let (shedding, client) = (shedding.clone(), ([10, 0, 0, 1], 2 * number).into());
                async move {
                    shedding.turn_of(Some(client)).await;
                    Instant::now()
                }
            }));
            sleep(Duration::from_secs(1)).await;

            let began = Instant::now();
            shedding.run().await;
            assert_eq!(began.elapsed().as_millis(), period_ms);
            let mut tenths = [0_u16; 10];
            for ended in streams.join_all().await {
                tenths[((ended - began).as_millis() * 10 / period_ms) as usize] += 1;
            }
            assert!(tenths.iter().all(|it| *it < count / 9), "{tenths:?}");
            assert!(
                timeout(2 * LONGEST_PERIOD, shedding.turn_of(None))
                    .await
                    .is_err()
            );
        }
    }
}
