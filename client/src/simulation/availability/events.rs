//! The operations and failures that a deployment goes through, with their usual durations.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::SITE_SIZE;
use super::deployment::{Deployment, Health, Proxy, Topology};
use crate::simulation::{millis, secs};

/// The longest election timeout with the default flags.
const ELECTION: Duration = Duration::from_secs(2);
/// The longest drain of a member from `keystead init`.
const DRAIN_LIMIT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    /// Each member drains before it stops.
    RollingRestart,
    /// Each member stops at once, and is away for longer than a TTL. Releases before 0.4.0 have no
    /// `--drain-timeout`.
    RollingUpgrade,
    LostFollower(Health),
    LostLeader(Health),
    /// The members cannot reach each other for three seconds, and then elect a leader.
    QuorumLoss,
    /// All members restart at once, and then elect a leader.
    FullRestart,
    MemberReplacement,
    /// The old certificates are revoked too, which closes all connections at once.
    CertificateRenewal,
    Switchover,
    ProxyRestart,
}

impl Event {
    const ALL: [Event; 12] = [
        Event::RollingRestart,
        Event::RollingUpgrade,
        Event::LostFollower(Health::Down),
        Event::LostFollower(Health::Silent),
        Event::LostLeader(Health::Down),
        Event::LostLeader(Health::Silent),
        Event::QuorumLoss,
        Event::FullRestart,
        Event::MemberReplacement,
        Event::CertificateRenewal,
        Event::Switchover,
        Event::ProxyRestart,
    ];

    pub(super) fn all_for(topology: Topology) -> impl Iterator<Item = Event> {
        Event::ALL
            .into_iter()
            .filter(move |it| it.applies_to(topology))
    }

    fn applies_to(self, topology: Topology) -> bool {
        match self {
            Event::Switchover => topology != Topology::MemberList,
            Event::ProxyRestart => matches!(topology, Topology::OneAddress | Topology::GrpcProxy),
            _ => true,
        }
    }

    pub(super) async fn happen(self, deployment: &Deployment) {
        match self {
            Event::RollingRestart => restart_each(deployment, DRAIN_LIMIT, millis(1000)).await,
            Event::RollingUpgrade => restart_each(deployment, Duration::ZERO, secs(11)).await,
            Event::LostFollower(health) => {
                deployment.set_health(1, health);
                unlist_late(deployment, 1).await;
            }
            Event::LostLeader(health) => {
                deployment.set_health(0, health);
                deployment.change(|state| state.leader = None);
                sleep(ELECTION).await;
                deployment.elect(1);
                unlist_late(deployment, 0).await;
            }
            Event::QuorumLoss => {
                deployment.change(|state| state.leader = None);
                sleep(secs(3) + ELECTION / 4).await;
                deployment.elect(1);
            }
            Event::FullRestart => {
                deployment.change(|state| state.leader = None);
                for (health, time) in [(Health::Down, secs(1)), (Health::Up, ELECTION)] {
                    (0..SITE_SIZE).for_each(|member| deployment.set_health(member, health));
                    sleep(time).await;
                }
                deployment.elect(1);
            }
            Event::MemberReplacement => {
                deployment.set_health(1, Health::Down);
                unlist_late(deployment, 1).await;
                deployment.set_health(1, Health::Up);
                deployment.change(|state| state.listed.push(1));
            }
            Event::CertificateRenewal => {
                for health in [Health::Down, Health::Up] {
                    deployment.change(|state| state.health.fill(health));
                    sleep(millis(10)).await;
                }
            }
            Event::Switchover => {
                deployment.change(|state| state.primary_site = None);
                sleep(secs(2)).await;
                deployment.change(|state| state.primary_site = Some(1));
                deployment.elect(SITE_SIZE);
                sleep(secs(1)).await;
                deployment.change(|state| state.listed = Vec::from_iter(SITE_SIZE..2 * SITE_SIZE));
            }
            Event::ProxyRestart => {
                for proxy in [Proxy::Down, Proxy::WithoutRoutes, Proxy::Up] {
                    deployment.change(|state| state.proxy = proxy);
                    sleep(secs(2)).await;
                }
            }
        }
    }
}

async fn restart_each(deployment: &Deployment, drain_limit: Duration, downtime: Duration) {
    for member in 0..SITE_SIZE {
        // A leader that stops transfers its leadership first.
        deployment.elect((member + 1) % SITE_SIZE);
        if !drain_limit.is_zero() {
            let _ = timeout(drain_limit, drain(deployment, Some(member))).await;
        }
        deployment.set_health(member, Health::Down);
        sleep(downtime).await;
        deployment.set_health(member, Health::Up);
        sleep(secs(2)).await;
    }
}

/// Sends GOAWAY to one connection after the other, until none is left. The member stays listed and
/// accepts new ones.
pub(super) async fn drain(deployment: &Deployment, member: Option<usize>) {
    while !deployment.connections(member).is_empty() {
        for connection in deployment.connections(member) {
            connection.upgrade().inspect(|it| it.notify_one());
            let sent = Instant::now();
            while connection.strong_count() > 0 && sent.elapsed() < secs(1) {
                sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

/// Health checks and DNS caches take longer than a TTL to drop a member.
async fn unlist_late(deployment: &Deployment, member: usize) {
    sleep(secs(15)).await;
    deployment.change(|state| state.listed.retain(|&it| it != member));
}
