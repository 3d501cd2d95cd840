//! The program of a simulated host: a member of the real crate, its clients, and a task that runs
//! commands.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_raft::simulation::{Environment, Inspector};
use keystead_raft::{Consensus, Observer, ResponseFuture, Urgency};
use keystead_server::lease::{self, Checkpoints, Lessor, Renewal, Revocations, RunningClock};
use keystead_server::{Renewals, respond_about_leases};
use keystead_state::{Applied, Reader, Refusal};
use keystead_storage::wal::EntryId;

use crate::leases::{self, HostClock};
use crate::load;
use crate::plan::{PORTS, Plan};
use crate::world::{Command, World};

/// The number of writing clients per member.
const WRITERS: u64 = 2;
/// The number of reading clients per member.
const READERS: u64 = 3;

/// Runs the member on a host until the host crashes.
pub async fn run(world: World, at: usize) -> turmoil::Result {
    if world.lock().hosts[at].is_idle {
        return std::future::pending().await;
    }
    let inspector = Inspector::default();
    let (config, environment) = {
        let mut facts = world.lock();
        facts.starting(at, inspector.clone());
        let host = &facts.hosts[at];
        let environment = Environment {
            files: Arc::new(host.disk.clone()),
            log: facts.plan.log(at),
            ports: host
                .only_port
                .map_or(PORTS.to_vec(), |(port, _)| vec![port]),
            inspector: inspector.clone(),
        };
        (facts.plan.config(at, &host.dir), environment)
    };
    let election = config.election_timeout;
    let clock = Arc::new(RunningClock::new(HostClock::of(&world, at)));
    let lessor = Arc::new(Lessor::new(clock, election, None));
    let observer = Arc::new(Reporter {
        world: world.clone(),
        at,
        inspector,
        lessor: lessor.clone(),
    });
    match Consensus::simulate(config, environment, observer).await {
        Ok((consensus, reader)) => {
            world.lock().started(at, consensus.clone(), reader.clone());
            for writer in 0..WRITERS {
                let (world, consensus) = (world.clone(), consensus.clone());
                tokio::task::spawn_local(load::write(world, at, writer, consensus));
            }
            for nth in 0..READERS {
                let (consensus, reader) = (consensus.clone(), reader.clone());
                tokio::task::spawn_local(load::read(world.clone(), at, nth, consensus, reader));
            }
            lessor.adopt(|| reader.leases());
            let cadence = consensus.cadence();
            let revocations = Revocations::new(consensus.clone());
            tokio::task::spawn_local(lease::reap(lessor.clone(), revocations, cadence));
            let checkpoints = Checkpoints::new(consensus.clone());
            tokio::task::spawn_local(lease::checkpoint(lessor.clone(), checkpoints, cadence));
            tokio::task::spawn_local(lease::monitor_leader(lessor.clone(), consensus.clone()));
            let timeout = Duration::from_secs(5) + 2 * election;
            let renewals = Renewals::new(consensus.clone(), lessor, timeout);
            let lease_client =
                leases::run_client(world.clone(), at, consensus.clone(), renewals.clone());
            tokio::task::spawn_local(lease_client);
            run_commands(world, at, consensus, reader, renewals).await;
        }
        Err(error) => start_failed(&world, at, &error.to_string()),
    }
    std::future::pending().await
}

/// A start may fail only if the disk has just failed or is full. Then the member is started again
/// later.
fn start_failed(world: &World, at: usize, error: &str) {
    let mut facts = world.lock();
    let disk = &facts.hosts[at].disk;
    if disk.take_failed() || disk.is_full() {
        facts.note(|| format!("m{at} did not start because of its disk: {error}"));
        let restart_at = facts.now_ms + 100;
        facts.hosts[at].restart_at = Some(restart_at);
    } else {
        facts.violated(format!("m{at} did not start: {error}"));
    }
}

async fn run_commands(
    world: World,
    at: usize,
    consensus: Consensus,
    reader: Reader,
    renewals: Renewals,
) {
    let commands = world.lock().hosts[at].commands.clone();
    loop {
        let next = commands.pending.lock().pop_front();
        match next {
            Some(command) => {
                tokio::task::spawn_local(run_command(
                    world.clone(),
                    at,
                    consensus.clone(),
                    reader.clone(),
                    renewals.clone(),
                    command,
                ));
            }
            None => commands.added.notified().await,
        }
    }
}

async fn run_command(
    world: World,
    at: usize,
    consensus: Consensus,
    reader: Reader,
    renewals: Renewals,
    command: Command,
) {
    let was_leader = consensus.status().is_leader;
    let done = match &command {
        Command::MoveLeader(to) => consensus.move_leader(*to).await,
        Command::ChangeMembers(change) => consensus.change_members(change).await.map(drop),
        Command::Write => {
            while !load::write_once(&world, at, &consensus, b"last", 10).await
                || consensus.read_barrier().await.is_err()
            {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            Ok(())
        }
        Command::Put(bytes) => {
            load::write_once(&world, at, &consensus, b"large", *bytes).await;
            Ok(())
        }
        Command::PutAndLeave(patience_ms) => {
            load::write_and_leave(&world, at, &consensus, *patience_ms).await;
            Ok(())
        }
        Command::RenewLease(id) => {
            // A change of the leader may fail a grant with an unknown outcome, so the next attempt
            // needs another id.
            let mut id = *id;
            while !leases::grant(&world, id, leases::MAX_TTL_SECS, &consensus).await {
                tokio::time::sleep(Duration::from_millis(100)).await;
                id = world.lock().leases.new_id();
            }
            match renewals.renew(id, Urgency::Immediate).await {
                Ok(Renewal::Gone) => Err(Refusal::LeaseNotFound),
                renewal => renewal.map(drop),
            }
        }
        Command::FillLog(bytes) => {
            load::fill_log(&consensus, *bytes).await;
            Ok(())
        }
        Command::HoldLease(id) => {
            leases::hold(&world, *id, &consensus, &renewals).await;
            Ok(())
        }
        Command::AbandonLease(id) => {
            leases::grant(&world, *id, leases::MAX_TTL_SECS, &consensus).await;
            Ok(())
        }
        Command::Read => load::read_once(&world, at, &consensus, &reader).await,
        Command::Defragment => consensus.defragment().await.map_err(|_| Refusal::Stopped),
        Command::Stop => {
            consensus.announce_stop();
            consensus.transfer_leadership().await;
            let has_transferred = was_leader && !consensus.status().is_leader;
            world.lock().coverage.leadership_transfers += u64::from(has_transferred);
            consensus.shutdown().await;
            Ok(())
        }
    };
    let mut facts = world.lock();
    facts.note(|| format!("m{at} has run the command {command:?}: {done:?}"));
    if done.is_ok() {
        match command {
            Command::MoveLeader(_) => facts.coverage.leaders_moved += 1,
            Command::ChangeMembers(change) => facts.members_changed(&change),
            Command::Write | Command::FillLog(_) | Command::RenewLease(_) => {
                facts.hosts[at].final_write_done = true
            }
            Command::Defragment => facts.coverage.defragmentations += 1,
            Command::Read => facts.hosts[at].reads_done += 1,
            Command::Put(_)
            | Command::PutAndLeave(_)
            | Command::HoldLease(_)
            | Command::AbandonLease(_) => {}
            Command::Stop => {
                facts.coverage.clean_stops += 1;
                facts.hosts[at].stopped = true;
            }
        }
    }
}

/// Reports a member's events to the rules and to its leases.
struct Reporter {
    world: World,
    at: usize,
    inspector: Inspector,
    lessor: Arc<Lessor>,
}

impl Observer for Reporter {
    fn applied(&self, entry: EntryId, applied: &Applied) {
        self.lessor.applied(&applied.lease_changes);
        let mut digest = DefaultHasher::new();
        for row in applied.sealed.rows.iter() {
            let revision = (row.revision.main, row.revision.sub);
            (revision, row.tombstone, &row.payload).hash(&mut digest);
        }
        (
            applied.sealed.last,
            applied.compacted,
            applied.outcomes.len(),
        )
            .hash(&mut digest);
        let others = (&applied.lease_changes, &applied.alarm_changes);
        format!("{others:?}").hash(&mut digest);
        let mut facts = self.world.lock();
        facts.check_applied(self.at, (entry.term, entry.index), applied, digest.finish());
    }

    fn restored(&self, reader: &Reader) {
        self.lessor.replace(reader.leases());
        let (_, index) = self.inspector.applied();
        self.world.lock().check_snapshot(self.at, index, reader);
    }

    fn removed(&self) {
        let at = self.at;
        self.world
            .lock()
            .note(|| format!("m{at} learns that it was removed"));
    }

    fn respond_to_request(&self, request: Bytes) -> ResponseFuture {
        Box::pin(respond_about_leases(self.lessor.clone(), request))
    }

    fn leader_changed(&self, leading: bool, term: u64) {
        self.lessor.leader_changed(leading.then_some(term));
        let at = self.at;
        let mut facts = self.world.lock();
        facts.note(|| {
            format!(
                "m{at} leads: {leading}, in term {term} as {:x}",
                Plan::id(at)
            )
        });
        if leading {
            facts.check_leader(at, term);
        }
    }
}
