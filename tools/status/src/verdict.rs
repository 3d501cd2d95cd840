//! Determines whether a cluster is healthy, and if not, what to do. It does no I/O. The web UI's
//! `model/verdict.js` has the same functions, and `tests/verdicts.json` checks that both produce
//! the same text.

use keystead_checklist::Confirmed;
use keystead_client::Error;

use crate::cluster::{Cluster, Member, Reachability};
use crate::conditions::{disks, in_service, scrub, withdrawal};
use crate::finding::Finding;
use crate::finding::Severity::{Bad, Good, Neutral, Warning};
use crate::formatting::{distinct, duration, list, number, percent};
use crate::status::Role;
use crate::{certificates, client_certificates, comparison, evidence};

/// The share of the quota from which the verdict warns.
const NEARLY_FULL: f64 = 0.8;

/// At this distance between committed and applied entries, etcd refuses writes.
const FAR_BEHIND_ENTRIES: u64 = 5000;

/// The lag of a standby from which the alert rule of the manual fires.
const FAR_BEHIND_SECS: f64 = 30.0;

/// The age of an uncommitted or unapplied entry from which the alert rules fire. By default, a
/// write has timed out by then.
const OVERDUE_SECS: f64 = 10.0;

const STANDBY_STATUS: &str = "keystead standby status";
const DEFRAGMENT: &str = "keystead defrag --cluster";
const DISARM: &str = "keystead alarm disarm";
const REGAIN_QUORUM: &str = "An election needs a majority of the voting members. Start those that are down with \
                             their data, and check the network between them. A new member cannot \
                             join without a quorum.";

/// The findings at a Unix time, with the worst one first. There is always one.
pub fn findings(cluster: &Cluster, now_secs: f64) -> Vec<Finding> {
    let mut problems = Vec::from_iter(cluster.members.iter().filter_map(withdrawal));
    problems.extend(disks(cluster));
    problems.extend(comparison::findings(&cluster.endpoints, &cluster.silent));
    problems.extend(two_primaries(cluster).or_else(|| unconfirmed_source(cluster)));
    problems.extend(leadership(cluster));
    problems.extend(certificates::revocations(cluster));
    problems.extend(alarms(cluster));
    problems.extend(cluster.members.iter().filter_map(in_service));
    problems.extend(cluster.members.iter().filter_map(scrub));
    problems.extend(demotion(cluster));
    problems.extend(standby(cluster));
    problems.extend(down(cluster));
    problems.extend(cluster.members.iter().filter_map(absence));
    problems.extend(commits(cluster));
    problems.extend(certificates::findings(cluster, now_secs));
    problems.extend(client_certificates::expired(cluster, now_secs));
    problems.extend(space(cluster));
    problems.extend(cluster.members.iter().filter_map(lag));
    problems.extend(versions(cluster));
    match cluster.checklist.verdict() {
        Ok(confirmed) if problems.is_empty() => problems.push(all_well(cluster, confirmed)),
        Ok(_) => {}
        Err(gaps) if gaps.is_empty() => problems.push(evidence::none()),
        Err(gaps) => problems.extend(evidence::unknown(&gaps)),
    }
    problems.extend(client_certificates::expiring(cluster, now_secs));
    problems.sort_by_key(|problem| problem.severity);
    problems
}

/// The finding if no endpoint has returned its status.
pub(crate) fn without_status(failures: &[Error]) -> Finding {
    // The status itself needs no leader, but a login does.
    if failures.iter().any(|it| it.message.contains("no leader")) {
        let sentence = "There is no leader, so logins and writes fail.";
        return Finding::new(Bad, sentence).advise(REGAIN_QUORUM);
    }
    let mut advice = String::new();
    for failure in failures {
        advice += &format!("{}: {}\n", failure.endpoint, failure.message);
    }
    advice += "Check that the members run, and that the endpoints and certificates are right.";
    if failures
        .iter()
        .any(|it| certificates::tells_of_missing_profile(&it.message))
    {
        advice += &format!("\n{}.", certificates::PROFILE_ADVICE);
    }
    Finding::new(Bad, "No member responds.").advise(advice)
}

fn all_well(cluster: &Cluster, _: Confirmed) -> Finding {
    if cluster.members.iter().all(|member| member.is_learner) {
        let sentence =
            "This member is a learner, which does not report the state of the other members.";
        return Finding::new(Neutral, sentence).advise("Ask a voting member.");
    }
    let leader = cluster.name_of(cluster.status.response.leader);
    let up = match cluster.members.len() {
        1 => "the only member is up".to_owned(),
        all => format!("all {all} members are up, {leader} leads"),
    };
    let well = match cluster.status.role {
        Role::Standby => "This standby follows its source",
        _ => "The cluster is healthy",
    };
    Finding::new(Good, format!("{well}: {up} and no alarm is raised."))
}

fn two_primaries(cluster: &Cluster) -> Option<Finding> {
    let sentence = "Split brain: another cluster with the same history is a primary too.";
    let advice =
        "The standby status shows which one has taken over. Keep that one, and stop the other.";
    let finding = Finding::new(Bad, sentence).advise(advice);
    (cluster.highest("keystead_standby_two_primaries")? > 0.0).then(|| finding.run(STANDBY_STATUS))
}

fn unconfirmed_source(cluster: &Cluster) -> Option<Finding> {
    let sentence =
        "This primary cannot confirm that the cluster in its --standby-of serves no clients.";
    let advice =
        "The standby status shows the cause. If that cluster is retired, remove --standby-of.";
    let finding = Finding::new(Warning, sentence).advise(advice);
    (cluster.highest("keystead_standby_source_unconfirmed")? > 0.0)
        .then(|| finding.run(STANDBY_STATUS))
}

fn leadership(cluster: &Cluster) -> Option<Finding> {
    let knowing = |knows: bool| {
        let fits = move |it: &&Member| {
            let status = it.status.as_ref();
            status.is_some_and(|status| (status.response.leader != 0) == knows)
                && !certificates::is_revoked(cluster, it)
        };
        cluster.members.iter().filter(fits).map(|it| &it.name)
    };
    let lost = Vec::from_iter(knowing(false));
    let (names, verb) = match lost.len() {
        0 => return None,
        1 => (list(lost), "knows"),
        _ => (list(lost), "know"),
    };
    if let Some(other) = knowing(true).next() {
        let sentence = format!("{names} {verb} no leader, although {other} does.");
        let advice =
            format!("If this lasts, check the network between {names} and the other members.");
        return Some(Finding::new(Bad, sentence).advise(advice));
    }
    Some(Finding::new(Bad, "There is no leader, so writes fail.").advise(REGAIN_QUORUM))
}

fn alarms(cluster: &Cluster) -> Vec<Finding> {
    let alarms = &cluster.status.alarms;
    let mut found = Vec::new();
    if cluster.status.is_fenced() {
        let sentence = "A standby has stopped the writes of this cluster in order to take over.";
        let advice = "If it has taken over, stop this cluster. Otherwise run `keystead standby abort` at the standby.";
        found.push(Finding::new(Bad, sentence).advise(advice));
    }
    let corrupt = alarms
        .iter()
        .filter(|it| it.kind == "CORRUPT" && !it.is_fence());
    let names = list(corrupt.map(|alarm| cluster.name_of(alarm.member)));
    if !names.is_empty() {
        let sentence = format!("The data of {names} is corrupt (alarm CORRUPT), so writes fail.");
        let advice =
            "Replace the member with one that has an empty directory, and then disarm the alarm.";
        found.push(Finding::new(Bad, sentence).advise(advice).run(DISARM));
    }
    if alarms.iter().any(|alarm| alarm.kind == "NOSPACE") {
        let sentence = "The store or its disk is full (alarm NOSPACE), so puts fail.";
        let finding = Finding::new(Bad, sentence);
        // A standby refuses deletes and compactions, and so does a cluster with the alarm CORRUPT.
        let can_shrink =
            cluster.status.role == Role::Primary && alarms.iter().all(|it| it.kind != "CORRUPT");
        let finding = if can_shrink {
            let advice = "Delete keys or add space. Then compact the history, defragment and disarm the alarm.";
            shrink(finding.advise(advice), cluster)
        } else {
            finding
                .advise("Add disk space or defragment, and then disarm the alarm.")
                .run(DEFRAGMENT)
        };
        found.push(finding.run(DISARM));
    }
    found
}

fn demotion(cluster: &Cluster) -> Option<Finding> {
    let finding = Finding::new(Warning, "This cluster is demoted, and serves no data.")
        .advise("Send clients to the cluster that has taken over.");
    (cluster.status.role == Role::Demoted).then(|| finding.run(STANDBY_STATUS))
}

fn standby(cluster: &Cluster) -> Option<Finding> {
    let is_stalled = cluster.highest("keystead_standby_stalled") > Some(0.0);
    let lag_secs = cluster.highest("keystead_standby_lag_seconds");
    let finding = match (cluster.status.role, lag_secs) {
        _ if is_stalled => {
            let sentence = "This standby does not follow its source, so it may lack recent writes.";
            Finding::new(Bad, sentence)
                .advise("The standby status shows the cause and how to fix it.")
        }
        (Role::Primary | Role::Demoted, _) => return None,
        (Role::Loading, _) => {
            Finding::new(Warning, "This standby is loading a snapshot of its source.")
        }
        (Role::Standby, None) => Finding::new(
            Warning,
            "It is not known how far this standby is behind its source.",
        ),
        (Role::Standby, Some(secs)) if secs > FAR_BEHIND_SECS => Finding::new(
            Warning,
            format!("This standby is {} behind its source.", duration(secs)),
        ),
        (Role::Standby, Some(_)) => return None,
    };
    Some(finding.run(STANDBY_STATUS))
}

fn down(cluster: &Cluster) -> Option<Finding> {
    let down = cluster
        .members
        .iter()
        .filter(|it| it.state == Reachability::Down);
    let down = Vec::from_iter(down.map(|member| &member.name));
    let (verb, pronoun) = match down.len() {
        0 => return None,
        1 => ("is", "it"),
        _ => ("are", "them"),
    };
    let voters = Vec::from_iter(cluster.members.iter().filter(|it| !it.is_learner));
    let is_working =
        |it: &&&Member| !matches!(it.state, Reachability::Down | Reachability::Unstarted);
    let (working, quorum) = (
        voters.iter().filter(is_working).count(),
        voters.len() / 2 + 1,
    );
    let names = list(down);
    if working < quorum {
        let sentence = format!(
            "{names} {verb} down, and a quorum needs {quorum} of the {} voting members.",
            voters.len()
        );
        let advice = "If most members have lost their data, restore a backup, or run `keystead recover` on one that has its data.";
        return Some(Finding::new(Bad, sentence).advise(advice));
    }
    let effect = match (cluster.status.response.leader, working - quorum) {
        (0, _) => "",
        (_, 0) => "; one more failure would stop the cluster",
        _ if cluster.leader().is_none() => "",
        _ => "; the cluster still works",
    };
    let advice = format!(
        "Start {pronoun} again, or check the network. Replace a member that has lost its data."
    );
    Some(Finding::new(Warning, format!("{names} {verb} down{effect}.")).advise(advice))
}

pub(crate) fn absence(member: &Member) -> Option<Finding> {
    let (id, name) = (member.id, &member.name);
    match member.state {
        Reachability::Silent => {
            let advice = match &member.failure {
                Some(failure) => format!(
                    "{failure}\nIts client URL accepts connections, so a missing route is not the cause."
                ),
                None => "It may be frozen or overloaded. Check its process, and the route to its client URL.".to_owned(),
            };
            Some(Finding::new(Warning, format!("{name} does not respond.")).advise(advice))
        }
        Reachability::Unstarted => Some(
            Finding::new(
                Warning,
                format!("Member {name} was added but has not started."),
            )
            .advise("Start it with --initial-cluster-state existing, or remove it.")
            .run(format!("keystead member remove {id:x}")),
        ),
        Reachability::Up | Reachability::Connected | Reachability::Down => None,
    }
}

fn space(cluster: &Cluster) -> Option<Finding> {
    let space = cluster.space();
    let share = space.share()?;
    // The members discard this history by themselves when they need its space.
    let compactable_bytes = cluster.highest("keystead_compactable_bytes").unwrap_or(0.0);
    let lasting_bytes = space.counted_bytes as f64 - compactable_bytes;
    if lasting_bytes / (space.quota_bytes? as f64) < NEARLY_FULL
        || !cluster.status.alarms.is_empty()
    {
        return None;
    }
    let sentence = format!("The store has reached {} of its quota.", percent(share));
    let finding = Finding::new(Warning, sentence);
    if cluster.status.role != Role::Primary {
        return Some(finding.advise("Raise --quota-backend-bytes, or free space at the primary."));
    }
    let advice =
        "Delete keys or raise --quota-backend-bytes, or else compact the history and defragment.";
    Some(shrink(finding.advise(advice), cluster))
}

fn shrink(finding: Finding, cluster: &Cluster) -> Finding {
    let revision = cluster.status.response.header.revision;
    finding
        .run(format!("keystead compaction --physical {revision}"))
        .run(DEFRAGMENT)
}

/// The leader knows best. A member without a leader keeps its uncommitted entries while the others
/// continue.
fn commits(cluster: &Cluster) -> Option<Finding> {
    let ages = cluster.members.iter().filter_map(|member| {
        let (leader, metrics) = (
            member.status.as_ref()?.response.leader,
            member.metrics.as_ref()?,
        );
        let secs = metrics.value("keystead_oldest_uncommitted_entry_age_seconds")?;
        (leader != 0).then_some((leader == member.id, secs))
    });
    let (_, secs) = ages.max_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)))?;
    let sentence = format!(
        "A write has been waiting for a quorum for {}.",
        duration(secs)
    );
    let advice = "Check the disks of the members, and the bandwidth, packet loss and MTU of the network between them.";
    (secs >= OVERDUE_SECS).then(|| Finding::new(Bad, sentence).advise(advice))
}

fn lag(member: &Member) -> Option<Finding> {
    let (name, metrics) = (&member.name, member.metrics.as_ref());
    let secs = metrics.and_then(|it| it.value("keystead_oldest_unapplied_entry_age_seconds"));
    let sentence = match (secs, member.lag_entries) {
        (Some(secs @ OVERDUE_SECS..), _) => format!(
            "{name} has not applied a write that was committed {} ago.",
            duration(secs)
        ),
        (_, Some(entries @ FAR_BEHIND_ENTRIES..)) => {
            format!("{name} is {} entries behind the leader.", number(entries))
        }
        _ if member.condition() == Some("behind") => format!("{name} lags behind the cluster."),
        _ => return None,
    };
    let advice = "If it does not catch up, check its disk, its CPU and its network.";
    Some(Finding::new(Warning, sentence).advise(advice))
}

fn versions(cluster: &Cluster) -> Option<Finding> {
    let members = || cluster.members.iter();
    let releases = distinct(members().filter_map(Member::release));
    let builds = distinct(members().filter_map(Member::build));
    let reported = members().filter_map(|it| Some(it.status.as_ref()?.response.version.clone()));
    let mut kinds = [releases, builds, distinct(reported)].into_iter();
    let running = list(kinds.find(|versions| versions.len() > 1)?);
    let sentence = format!("The members run different versions: {running}.");
    Some(Finding::new(Warning, sentence).advise("Finish the upgrade, one member at a time."))
}
