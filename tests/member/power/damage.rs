//! Flips one bit in a file of a stopped member. Then the member must exit and name the file, or
//! refuse to serve the damaged rows, or give only correct responses. `KEYSTEAD_FLIPS` sets the
//! number of flipped bits per test.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use keystead_tests::{Random, Server, TINY_LIMITS, seed, times};

use super::history::{Failure, Finding, History};
use super::load::Load;

const FLIPS: u64 = 12;
const LONG_FLIPS: u64 = 400;
const ROUNDS: u64 = 3;
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flipped_bit_in_the_log_is_detected_or_harmless() {
    flip_and_check(|data| files_below(&data.join("member/wal"))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flipped_bit_in_the_store_is_detected_or_harmless() {
    flip_and_check(|data| {
        let mut files = Vec::new();
        for part in files_below(&data.join("member/store")) {
            if part.is_dir() {
                files.push(part.join("data.mdb"));
            }
        }
        files
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flipped_bit_in_the_saved_index_is_detected_or_harmless() {
    flip_and_check(|data| vec![data.join("member/store/index")]).await;
}

async fn flip_and_check(files: fn(&Path) -> Vec<PathBuf>) {
    let mut random = Random::new(seed());
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (good, damaged) = (
        directory.path().join("good"),
        directory.path().join("damaged"),
    );
    let history = create_member(&good, &mut random).await;
    let (mut refused, mut reported, mut harmless, mut crashes) = (0, 0, 0, 0);
    for _ in 0..times("KEYSTEAD_FLIPS", FLIPS, LONG_FLIPS) {
        fs::remove_dir_all(&damaged).ok();
        copy(&good, &damaged);
        let file = random.pick(&files(&damaged)).clone();
        let mut content = fs::read(&file).expect("the file was copied");
        let bit = random.below(8 * content.len() as u64) as usize;
        content[bit / 8] ^= 1 << (bit % 8);
        fs::write(&file, content).expect("the copy is writable");
        // Without the saved index, the member reads all rows at its start.
        if random.one_in(2) {
            fs::remove_file(damaged.join("member/store/index"))
                .expect("a clean stop saves the index");
        }
        let is_store = file.ends_with("data.mdb");
        let what = format!("bit {} of byte {} of {}", bit % 8, bit / 8, file.display());
        let mut server = Server::keystead_at(&damaged, &TINY_LIMITS);
        let ended = match server.try_restart().await {
            Err(ended) => ended,
            Ok(()) => match history.check_damaged(&server.channel(), &mut random).await {
                Ok(Finding::Harmless) => {
                    harmless += 1;
                    continue;
                }
                Ok(Finding::Reported) => {
                    reported += 1;
                    continue;
                }
                // A start does not read every page of the store, so a flush may be the first to
                // meet the damage. The exit must then pass the same checks as a refusal to start.
                Err(Failure::Disconnected(error)) if is_store => {
                    let ended = exit_status(&mut server).await;
                    ended.unwrap_or_else(|| panic!("{what}: {error}"))
                }
                Err(Failure::Disconnected(error) | Failure::Wrong(error)) => {
                    panic!("{what}: {error}")
                }
            },
        };
        // LMDB does not verify the pages that it reads, so a member may crash on a damaged one.
        if ended.signal().is_some() && is_store {
            assert!(damaged.join("member/SUSPECT").is_file(), "{what}: {ended}");
            crashes += 1;
            continue;
        }
        let log = server.log();
        let names_file = log.contains(&damaged.display().to_string());
        assert!(
            ended.code() == Some(1) && names_file,
            "{what}: {ended}: {log}"
        );
        refused += 1;
    }
    println!(
        "{refused} members exited, {reported} reported data loss, {crashes} crashed; {harmless} flips were harmless"
    );
}

/// The connections of a process close before its exit status is known, so this waits for the
/// status.
async fn exit_status(server: &mut Server) -> Option<ExitStatus> {
    let began = Instant::now();
    while server.ended().is_none() && began.elapsed() < EXIT_TIMEOUT {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    server.ended()
}

/// Creates a data directory by writing to a member and restarting it a few times. Returns what it
/// must contain.
async fn create_member(data: &Path, random: &mut Random) -> History {
    let mut history = History::default();
    let mut server = Server::keystead_at(data, &TINY_LIMITS);
    server.restart().await;
    for number in 0..ROUNDS {
        let load = Load::start(&server.channel(), number, history.leases(), random);
        tokio::time::sleep(Duration::from_millis(200)).await;
        let round = load.stop().await;
        server.terminate();
        server.restart().await;
        history.check(round, &server.channel(), random).await;
    }
    server.terminate();
    // The reserved space has no data, but would be copied for every flip.
    fs::remove_file(data.join("member/BALLAST")).ok();
    history
}

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).expect("the directory exists");
    let mut paths: Vec<_> = entries
        .map(|entry| entry.expect("readable").path())
        .collect();
    paths.sort();
    paths
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).expect("the directory does not exist yet");
    for path in files_below(from) {
        let target = to.join(path.file_name().expect("an entry has a name"));
        if path.is_dir() {
            copy(&path, &target);
        } else {
            fs::copy(&path, &target).expect("the file is readable");
        }
    }
}
