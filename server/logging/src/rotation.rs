//! Rotates the log file with etcd's settings and file names (`--enable-log-rotation`,
//! `--log-rotation-config-json`). A full file is renamed with the current time: `etcd.log` becomes
//! `etcd-2026-12-18T17-49-46.586.log`. A thread compresses and removes old files.
//!
//! These are the names of lumberjack, which etcd uses. The crates file-rotate and logroller append
//! a dot and a suffix to the file's name instead, so they would neither create nor remove such
//! files.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;
use serde_json::Value;

/// The format of the time in a file name.
const TIME: &str = "%Y-%m-%dT%H-%M-%S%.3f";
const COMPRESSED: &str = ".gz";
const MEGABYTE: u64 = 1 << 20;
/// etcd's default for the size at which the log file is rotated, also used for 0.
pub const DEFAULT_MEGABYTES: u32 = 100;

/// When to rotate the file, and which old files to keep. The fields have the names of etcd's JSON.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub struct Settings {
    /// The size in megabytes at which the file is rotated.
    maxsize: u32,
    /// How many days to keep old files. 0 means for ever.
    maxage: u32,
    /// How many old files to keep. 0 means all.
    maxbackups: usize,
    /// Whether file names contain the local time instead of UTC.
    localtime: bool,
    /// Whether to compress old files.
    compress: bool,
}

impl Settings {
    /// Parses etcd's JSON. As in Go, the case of names does not matter and unknown names are
    /// ignored.
    ///
    /// # Errors
    /// etcd's message.
    pub fn parse(json: &str) -> Result<Self, String> {
        let configured: BTreeMap<String, Value> = serde_json::from_str(json)
            .map_err(|error| format!("improperly formatted log rotation config: {error}"))?;
        let lower = configured
            .into_iter()
            .map(|(name, value)| (name.to_lowercase(), value));
        serde_json::from_value(lower.collect())
            .map_err(|error| format!("invalid log rotation config: {error}"))
    }

    fn limit_bytes(&self) -> u64 {
        let megabytes = match self.maxsize {
            0 => DEFAULT_MEGABYTES,
            configured => configured,
        };
        u64::from(megabytes) * MEGABYTE
    }

    fn now(&self) -> DateTime {
        let zone = if self.localtime {
            // An invalid `TZ` is ignored.
            TimeZone::try_system()
                .or_else(|_| TimeZone::try_system_with_tz_env(None))
                .unwrap_or(TimeZone::UTC)
        } else {
            TimeZone::UTC
        };
        zone.to_datetime(Timestamp::now())
    }
}

/// The log file. Every write is one line, which is never split between two files.
pub struct RotatingFile {
    path: PathBuf,
    settings: Settings,
    file: File,
    size_bytes: u64,
    /// Wakes the thread that compresses and removes old files.
    rotated: SyncSender<()>,
}

impl RotatingFile {
    /// Opens the file at `path`, or creates it.
    ///
    /// # Errors
    /// The file cannot be opened, or the thread cannot be started.
    pub fn open(path: &Path, settings: Settings) -> io::Result<Self> {
        let file = append_to(path)?;
        let size_bytes = file.metadata()?.len();
        // One message is enough for all rotations that happen while the thread works.
        let (rotated, wakes) = sync_channel(1);
        let (log_path, kept) = (path.to_owned(), settings.clone());
        thread::Builder::new()
            .name("log-files".to_owned())
            .spawn(move || {
                while wakes.recv().is_ok() {
                    // The error cannot be logged here. The next rotation tries again.
                    let _ = prune_and_compress(&log_path, &kept);
                }
            })?;
        let mut opened = Self {
            path: path.to_owned(),
            settings,
            file,
            size_bytes,
            rotated,
        };
        opened.wake();
        Ok(opened)
    }

    fn rotate(&mut self) -> io::Result<()> {
        let old = old_path(&self.path, self.settings.now());
        if old.exists() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        fs::rename(&self.path, old)?;
        self.file = append_to(&self.path)?;
        self.size_bytes = 0;
        self.wake();
        Ok(())
    }

    fn wake(&mut self) {
        // If the channel is full, the thread will run anyway.
        let _ = self.rotated.try_send(());
    }
}

impl Write for RotatingFile {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let full = self.size_bytes + line.len() as u64 > self.settings.limit_bytes();
        if full && self.size_bytes > 0 {
            // If the new file cannot be created, keep writing to the old one.
            let _ = self.rotate();
        }
        let written = self.file.write(line)?;
        self.size_bytes += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Only the member's user may read the files, because the lines can contain keys.
pub(super) fn append_to(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.create(true).append(true).mode(0o600).open(path)
}

/// Returns the parts of an old file's name before and after the time.
fn around_time(path: &Path) -> (String, String) {
    let text = |part: Option<&OsStr>| part.unwrap_or_default().to_string_lossy().into_owned();
    let extension = match text(path.extension()) {
        none if none.is_empty() => none,
        extension => format!(".{extension}"),
    };
    (format!("{}-", text(path.file_stem())), extension)
}

fn old_path(path: &Path, time: DateTime) -> PathBuf {
    let (before, after) = around_time(path);
    path.with_file_name(format!("{before}{}{after}", time.strftime(TIME)))
}

/// Returns the old files of the log at `path`, newest first. Compressed files are listed with their
/// original names.
fn old_files(path: &Path) -> io::Result<Vec<(DateTime, PathBuf)>> {
    let (before, after) = around_time(path);
    let directory = match path.parent() {
        Some(parent) if parent != Path::new("") => parent,
        _ => Path::new("."),
    };
    let mut found = BTreeSet::new();
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let plain = name.strip_suffix(COMPRESSED).unwrap_or(&name);
        let time = plain
            .strip_prefix(&before)
            .and_then(|rest| rest.strip_suffix(&after))
            .and_then(parse_time);
        if let Some(time) = time {
            found.insert((time, directory.join(plain)));
        }
    }
    Ok(found.into_iter().rev().collect())
}

/// Accepts only the spelling that rotation writes, so that no other file is removed.
fn parse_time(text: &str) -> Option<DateTime> {
    let time = DateTime::strptime(TIME, text).ok()?;
    (time.strftime(TIME).to_string() == text).then_some(time)
}

/// Removes and compresses old files according to the settings.
fn prune_and_compress(path: &Path, settings: &Settings) -> io::Result<()> {
    let age = SignedDuration::from_hours(24 * i64::from(settings.maxage));
    let oldest = settings.now().saturating_sub(age);
    for (index, (time, old)) in old_files(path)?.into_iter().enumerate() {
        let too_many = settings.maxbackups > 0 && index >= settings.maxbackups;
        let too_old = settings.maxage > 0 && time < oldest;
        if too_many || too_old {
            for file in [compressed(&old), old] {
                // Only one of the two exists.
                let _ = fs::remove_file(file);
            }
        } else if settings.compress && old.exists() {
            compress(&old)?;
        }
    }
    Ok(())
}

fn compressed(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(COMPRESSED);
    name.into()
}

fn compress(path: &Path) -> io::Result<()> {
    let into = append_to(&compressed(path))?;
    into.set_len(0)?;
    let mut encoder = GzEncoder::new(into, Compression::default());
    io::copy(&mut File::open(path)?, &mut encoder)?;
    encoder.finish()?.sync_all()?;
    fs::remove_file(path)
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use flate2::read::GzDecoder;

    use super::*;

    fn settings(json: &str) -> Settings {
        Settings::parse(json).expect("valid")
    }

    /// Returns the file names in a directory, sorted.
    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).expect("a directory");
        let names = entries.map(|entry| entry.expect("an entry").file_name());
        let mut names: Vec<_> = names
            .map(|name| name.to_string_lossy().into_owned())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn settings_are_parsed_as_in_etcd() {
        let json = r#"{"MaxSize": 5, "maxage": 7, "maxbackups": 3, "compress": true, "more": 1}"#;
        let expected = Settings {
            maxsize: 5,
            maxage: 7,
            maxbackups: 3,
            localtime: false,
            compress: true,
        };
        assert_eq!(settings(json), expected);
        for (json, begin) in [
            ("{\"maxsize\"", "improperly formatted log rotation config: "),
            (r#"{"maxsize": "a lot"}"#, "invalid log rotation config: "),
        ] {
            let refused = Settings::parse(json).expect_err("refused");
            assert!(refused.starts_with(begin), "{refused}");
        }
    }

    #[test]
    fn a_full_file_is_rotated_and_no_line_is_lost_or_split() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("etcd.log");
        let mut log = RotatingFile::open(&path, settings(r#"{"maxsize": 1}"#)).expect("opened");
        let line = vec![b'x'; 600 << 10];
        for _ in 0..2 {
            assert_eq!(log.write(&line).expect("written"), line.len());
        }
        let files = names(directory.path());
        assert_eq!(files.len(), 2, "{files:?}");
        assert_eq!(files[1], "etcd.log");
        assert!(files[0].starts_with("etcd-20") && files[0].ends_with(".log"));
        for file in files {
            let bytes = fs::read(directory.path().join(file)).expect("readable");
            assert_eq!(bytes.len(), line.len());
        }
    }

    #[test]
    fn old_files_are_compressed_and_removed_by_number_and_age() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("etcd.log");
        let kept = settings(r#"{"maxbackups": 2, "maxage": 30, "compress": true}"#);
        let now = kept.now();
        let days = |days: i64| old_path(&path, now - SignedDuration::from_hours(24 * days));
        for (file, text) in [
            (days(1), "yesterday"),
            (days(40), "long ago"),
            (days(41), "longer ago"),
            (directory.path().join("etcd-notes.log"), "not ours"),
        ] {
            fs::write(file, text).expect("written");
        }
        prune_and_compress(&path, &kept).expect("tidied");
        let files = names(directory.path());
        let yesterday = compressed(&days(1));
        let name = yesterday.file_name().expect("a name").to_string_lossy();
        assert_eq!(files, [&*name, "etcd-notes.log"]);
        let mut text = String::new();
        GzDecoder::new(File::open(&yesterday).expect("there"))
            .read_to_string(&mut text)
            .expect("gzip");
        assert_eq!(text, "yesterday");
    }
}
