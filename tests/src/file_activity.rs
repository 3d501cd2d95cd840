//! Detects from a stopped member's files what it did since the last look: purges, recycled
//! segments, flushes, checkpoints, defragmentations. Tests that kill members use it to prove that
//! each of these happened around a kill.

use std::collections::BTreeMap;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Counts in how many looks each activity was detected.
#[derive(Default)]
pub struct FileActivity {
    purges: u64,
    recycled_segments: u64,
    flushes: u64,
    checkpoints: u64,
    defragmentations: u64,
    before: Seen,
}

/// The state of the files at one look.
#[derive(Default)]
struct Seen {
    /// The number in the name of each log segment, by the file's inode.
    segments: BTreeMap<u64, u64>,
    store: u64,
    pointer: String,
    checkpoint: u64,
}

impl FileActivity {
    /// All counters with their names.
    pub fn counts(&self) -> [(&'static str, u64); 5] {
        [
            ("purges of the log", self.purges),
            ("recycled segments", self.recycled_segments),
            ("flushes", self.flushes),
            ("checkpoints of the index", self.checkpoints),
            ("defragmentations", self.defragmentations),
        ]
    }

    /// Compares the data directory of a stopped member with the last look.
    pub fn look(&mut self, data: &Path) {
        let now = Seen::at(data);
        let before = std::mem::replace(&mut self.before, now);
        let now = &self.before;
        let oldest = |seen: &Seen| seen.segments.values().min().copied().unwrap_or(0);
        self.purges += u64::from(oldest(now) > oldest(&before));
        let renamed = now
            .segments
            .iter()
            .filter(|(file, number)| before.segments.get(file).is_some_and(|it| it != *number));
        self.recycled_segments += renamed.count() as u64;
        self.flushes += u64::from(now.pointer == before.pointer && now.store != before.store);
        self.checkpoints += u64::from(now.checkpoint != before.checkpoint);
        self.defragmentations += u64::from(now.pointer != before.pointer);
    }
}

/// The number of the oldest log segment in a data directory. `None` if there is no log.
pub fn oldest_segment(data: &Path) -> Option<u64> {
    segments(data).into_values().min()
}

/// The number in the name of each log segment, by the file's inode.
fn segments(data: &Path) -> BTreeMap<u64, u64> {
    let entries = fs::read_dir(data.join("member/wal")).into_iter().flatten();
    let segment = |entry: std::io::Result<fs::DirEntry>| {
        let entry = entry.ok()?;
        let name = entry.file_name().into_string().ok()?;
        let number = u64::from_str_radix(name.strip_suffix(".wal")?, 16).ok()?;
        Some((entry.metadata().ok()?.ino(), number))
    };
    entries.filter_map(segment).collect()
}

impl Seen {
    fn at(data: &Path) -> Seen {
        let pointer = fs::read_to_string(data.join("member/store/CURRENT")).unwrap_or_default();
        let store = data
            .join("member/store")
            .join(pointer.trim())
            .join("data.mdb");
        Seen {
            segments: segments(data),
            store: content_hash(&store),
            checkpoint: content_hash(&data.join("member/store/index")),
            pointer,
        }
    }
}

/// The hash of a file's content; 0 if the file does not exist.
fn content_hash(file: &Path) -> u64 {
    let Ok(content) = fs::read(file) else {
        return 0;
    };
    let mut hasher = DefaultHasher::new();
    content.hash(&mut hasher);
    hasher.finish()
}
