//! One running member: order of revisions, batching, limits and responses.

use std::sync::Arc;

use keystead_state::Refusal;
use keystead_storage::data_dir::DataDirError;

use super::{Collected, TIMEOUT, compact, config, dump, propose, put, revision, start, stop};
use crate::{ReplySink, StartError};

#[test]
fn revisions_follow_the_order_of_the_records() {
    let tmp = tempfile::tempdir().unwrap();
    let (consensus, reader) = start(config(tmp.path()));
    let outcomes = propose(
        &consensus,
        (0..1000).map(|n| put(&format!("k{n:04}"), "v")).collect(),
    );
    let revisions: Vec<i64> = outcomes.iter().map(revision).collect();
    assert_eq!(revisions, (2..1002).collect::<Vec<i64>>());
    assert_eq!(dump(&reader).0, 1001);
    stop(consensus);
}

#[test]
fn a_single_voter_leads_and_reads_without_asking_others_when_start_returns() {
    let tmp = tempfile::tempdir().unwrap();
    let (consensus, _) = start(config(tmp.path()));
    assert_eq!(consensus.try_read_barrier(), Some(Ok(())));
    let status = consensus.status();
    assert!(status.is_leader && !status.is_learner);
    assert_eq!(status.leader, super::ME.member_id);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    assert_eq!(
        runtime.block_on(consensus.0.reads.barrier()),
        Ok(()),
        "a round without other voters succeeds too"
    );
    stop(consensus);
}

#[test]
fn the_results_of_one_entry_for_one_sink_come_in_one_call() {
    let tmp = tempfile::tempdir().unwrap();
    let (consensus, _) = start(config(tmp.path()));
    let collected = Arc::new(Collected::default());
    let sink: Arc<dyn ReplySink> = collected.clone();
    for call in 0..100 {
        consensus.propose(
            &sink,
            vec![(2 * call, put("a", "1")), (2 * call + 1, put("b", "2"))],
        );
    }
    let replies = collected.wait_for(200);
    let tokens: Vec<u64> = replies.iter().map(|(token, _)| *token).collect();
    assert_eq!(tokens, (0..200).collect::<Vec<u64>>());
    let entries = consensus.status().last_log_index;
    assert!(collected.deliveries.lock().len() as u64 <= entries);
    stop(consensus);
}

#[test]
fn writes_wait_for_the_flusher_and_none_is_refused() {
    const LIMIT_BYTES: u64 = 1 << 20;
    let tmp = tempfile::tempdir().unwrap();
    let (consensus, _) = start(crate::Config {
        unflushed_limit_bytes: LIMIT_BYTES,
        flush_interval: std::time::Duration::from_millis(10),
        // Puts the deadline of proposals beyond the test's own.
        election_timeout: super::TIMEOUT,
        ..config(tmp.path())
    });
    let value = "v".repeat(64 << 10);
    let outcomes = propose(&consensus, vec![put("k", &value); 200]);
    assert!(outcomes.iter().map(revision).eq(2..202));
    // Two entries may be on their way when the limit is reached.
    assert!(consensus.counters().store.flushes >= 200 * value.len() as u64 / (3 * LIMIT_BYTES));
    stop(consensus);
}

#[test]
fn a_clean_stop_responds_to_earlier_proposals_and_refuses_later_ones() {
    let tmp = tempfile::tempdir().unwrap();
    let (consensus, reader) = start(config(tmp.path()));
    let collected = Arc::new(Collected::default());
    let sink: Arc<dyn ReplySink> = collected.clone();
    consensus.propose(
        &sink,
        (0..5000).map(|token| (token, put("k", "v"))).collect(),
    );
    let later = consensus.clone();
    stop(consensus);
    let replies = collected.wait_for(5000);
    assert!(replies.iter().all(|(_, outcome)| outcome.is_ok()));
    assert_eq!(dump(&reader).0, 5001);
    assert_eq!(
        propose(&later, vec![put("k", "v")]),
        [Err(Refusal::Stopped)]
    );
    assert_eq!(later.counters().store.checkpoints, 1);
}

#[test]
fn a_second_member_on_the_same_directory_is_refused() {
    let tmp = tempfile::tempdir().unwrap();
    let (consensus, _) = start(config(tmp.path()));
    let second =
        crate::Consensus::start(config(tmp.path()), Vec::new(), Arc::new(super::NoObserver));
    assert!(matches!(
        second,
        Err(StartError::DataDir(DataDirError::InUse(_)))
    ));
    stop(consensus);
}

#[test]
fn compacted_rows_are_removed_and_the_store_is_defragmented_while_it_serves() {
    let tmp = tempfile::tempdir().unwrap();
    let (consensus, reader) = start(config(tmp.path()));
    propose(
        &consensus,
        (0..900).map(|n| put(&format!("k{}", n % 9), "v")).collect(),
    );
    assert!(propose(&consensus, vec![compact(890)])[0].is_ok());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let compacted = consensus.physically_compacted(890);
        tokio::time::timeout(TIMEOUT, compacted).await.unwrap();
        consensus.defragment().await.unwrap();
    });
    let counters = consensus.counters().store;
    assert!(counters.rows_removed >= 800, "{counters:?}");
    assert_eq!(counters.defragmentations, 1);
    assert_eq!(dump(&reader).1.len(), 9);
    assert_eq!(revision(&propose(&consensus, vec![put("k0", "w")])[0]), 902);
    stop(consensus);
}
