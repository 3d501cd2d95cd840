//! Transcripts of real etcd in tests/oracle/transcripts, with which a machine without etcd compares
//! Keystead. Only a checksum of each line is recorded, because the text has megabytes.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::{env, fs, thread};

use keystead_harness::is_long;

const CHECKSUMS_PER_ROW: usize = 12;

/// The file for one script of a test.
pub(crate) struct Recording(PathBuf);

impl Recording {
    /// The recording for the running test's next script. `None` in a run with other seeds than the
    /// recorded ones.
    pub(crate) fn next() -> Option<Recording> {
        thread_local!(static SCRIPTS: Cell<u32> = const { Cell::new(0) });
        if is_long() || env::var_os("KEYSTEAD_SEED").is_some() {
            return None;
        }
        let thread = thread::current();
        // With one test thread, the runner does not name the thread after the test.
        let (_group, test) = thread.name()?.split_once("::")?;
        SCRIPTS.set(SCRIPTS.get() + 1);
        let file = format!("{}-{}.txt", test.replace("::", "/"), SCRIPTS.get());
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("oracle/transcripts");
        Some(Recording(directory.join(file)))
    }

    pub(crate) fn exists(&self) -> bool {
        self.0.exists()
    }

    /// Records etcd's transcript, if `KEYSTEAD_UPDATE` is set.
    pub(crate) fn update(&self, etcd: &[String]) {
        if env::var_os("KEYSTEAD_UPDATE").is_some() {
            let rows = etcd.chunks(CHECKSUMS_PER_ROW);
            let text: String = rows.map(|row| checksums(row).join(" ") + "\n").collect();
            fs::create_dir_all(self.0.parent().expect("a directory")).expect("it can be created");
            fs::write(&self.0, text).expect("it can be written");
        }
    }

    /// Panics at the first line that differs from the recorded one.
    pub(crate) fn compare(&self, transcript: &[String]) {
        let text = fs::read_to_string(&self.0).expect("KEYSTEAD_UPDATE=1 has recorded this test");
        let recorded: Vec<_> = text.split_whitespace().collect();
        let actual = checksums(transcript);
        let equal = actual
            .iter()
            .zip(&recorded)
            .take_while(|(a, b)| a == *b)
            .count();
        assert!(
            actual == recorded,
            "line {equal} differs from etcd's in {}:\n{}\nIf the test has changed, run it with Go and KEYSTEAD_UPDATE=1.",
            self.0.display(),
            transcript.get(equal).map_or("(nothing)", String::as_str)
        );
    }
}

fn checksums(lines: &[String]) -> Vec<String> {
    let checksums = lines.iter().map(|line| crc32c::crc32c(line.as_bytes()));
    checksums.map(|it| format!("{it:08x}")).collect()
}
