//! Measures the size of the store's file and the flusher's CPU for values of one range of sizes:
//! after a load, in a steady state under compaction, and after a defragmentation. The arguments are
//! the least and the largest size of a value, and the MiB of all values:
//! `cargo run --release -p keystead-mvcc --example layout -- 10000 20000 250`.
//!
//! # Row layout
//!
//! A row is one LMDB value, so from 2 KB on it occupies whole pages.
//! The table compares layouts in a prototype on LMDB alone, with this workload. The size columns
//! show the bytes of used pages divided by the bytes of values: first after loading, then in a
//! steady state with compaction. CPU is per row of 10 to 20 KB, excluding syncs: first to flush and
//! remove it, then to read it. Values are random, or text that resembles Kubernetes objects.
//!
//! | layout | 2.5 KB | 10 to 20 KB | CPU, µs | other costs |
//! |---|---|---|---|---|
//! | **one value, pages of 4 KiB** | 1.65; 1.68 | 1.14; 1.14 | 14; 2.6 | |
//! | pages of 8 KiB | 1.10; 3.16 | 1.30; 1.30 | 13; 2.4 | |
//! | pages of 32 KiB | 1.11; 3.30 | 1.51; 2.56 | 19; 2.9 | A flush of one row writes four to six times as much. |
//! | whole pages, and the rest in chunks inside leaves | 1.24; 3.25 | 1.03; 1.29 | 17; 3.4 | a new format |
//! | chunks of one page | unchanged | 1.14; 1.16 | 19; 4.4 | a new format; 2.3 times as many separate writes |
//! | LZ4, random values | 1.65; 1.68 | 1.14; 1.14 | 17; 2.6 | a new format |
//! | LZ4, text | 0.55; 1.60 | 0.49; 0.50 | 28; 8.3 | a new format; a snapshot can exceed the quota |
//! | zstd at level 1, text | 0.41; 1.23 | 0.28; 0.28 | 61; 19 | the same |
//!
//! - **Tight packing lasts only until compaction.** LMDB merges a leaf only when it is three
//!   quarters empty, whereas whole pages are freed immediately.
//! - **Compression halves large text values,** but doubles the flusher's CPU and triples the CPU of
//!   a read, for every page of a list.
//! - **The search for free pages gets slower as the store grows.** A row above 4 KB needs
//!   consecutive pages, and LMDB scans past every gap that is too small. Once all rows have been
//!   replaced several times, this costs the flusher about 7 µs per row for each GB of such values,
//!   measured up to 1 GB. Defragmentation removes the gaps.

use std::time::Duration;

use bytes::Bytes;
use keystead_mvcc::{Opened, Options, Read as _, Store};
use rustix::time::{ClockId, clock_gettime};

/// Each round writes half as many values as there are keys, and compacts. The second half of the
/// rounds is measured.
const ROUNDS: usize = 24;
/// Like a pod, a key that is chosen is written a few times in a row, between the writes to other
/// such keys.
const WRITES_IN_A_ROW: usize = 4;
const BUSY_KEYS: usize = 64;
const FLUSH_BYTES: u64 = 4 << 20;

struct Load {
    opened: Opened,
    /// The size of each key's value.
    sizes: Vec<usize>,
    value: Vec<u8>,
    flushing: Duration,
    compacting: Duration,
}

fn main() {
    let numbers = std::env::args().skip(1).map(|number| number.parse());
    let numbers: Vec<usize> = numbers.collect::<Result<_, _>>().expect("numbers");
    let [least, largest, mib] = numbers.try_into().expect("three numbers");
    let mut random = fastrand::Rng::with_seed(1);
    let keys = (mib << 20) * 2 / (least + largest);
    let dir = tempfile::tempdir().expect("a directory");
    let mut load = Load {
        opened: Store::open(dir.path(), &Options::default()).expect("opens"),
        sizes: (0..keys).map(|_| random.usize(least..=largest)).collect(),
        value: (0..largest).map(|_| random.u8(..)).collect(),
        flushing: Duration::ZERO,
        compacting: Duration::ZERO,
    };
    keystead_platform::reuse_freed_memory();
    (0..keys).for_each(|key| load.put(key));
    load.flush();
    load.report("after the load");
    let mut busy = [0; BUSY_KEYS];
    for round in 0..ROUNDS {
        if round == ROUNDS / 2 {
            (load.flushing, load.compacting) = Default::default();
        }
        for _ in 0..keys / 2 {
            let key = &mut busy[random.usize(..BUSY_KEYS)];
            if random.usize(..WRITES_IN_A_ROW) == 0 {
                *key = random.usize(..keys);
            }
            load.put(*key);
        }
        load.compact();
    }
    load.report("in the steady state");
    let [flush_us, compaction_us] = [load.flushing, load.compacting]
        .map(|took| took.as_secs_f64() * 1e6 / (ROUNDS / 2 * (keys / 2)) as f64);
    println!("CPU for a row: {flush_us:.1} us to flush it, {compaction_us:.1} us of compaction");
    load.opened.flusher.defragment().expect("defragmented");
    load.report("after a defragmentation");
}

impl Load {
    fn put(&mut self, key: usize) {
        let name = format!("/registry/pods/namespace/{key:015}");
        let mut txn = self.opened.writer.begin();
        txn.put(name.as_bytes(), &self.value[..self.sizes[key]], 0);
        txn.finish();
        self.seal();
        if self.opened.store.sizes().unflushed_bytes >= FLUSH_BYTES {
            self.flush();
        }
    }

    fn seal(&mut self) {
        self.opened.position += 1;
        self.opened.writer.seal(self.opened.position, Bytes::new());
    }

    fn flush(&mut self) {
        let before = cpu();
        self.opened.flusher.flush(u64::MAX).expect("flushed");
        self.flushing += cpu() - before;
    }

    fn compact(&mut self) {
        let revision = self.opened.store.current();
        self.opened.writer.compact(revision).expect("compacted");
        self.seal();
        self.flush();
        let before = cpu();
        while !self.opened.flusher.compact_step().expect("a step").done {}
        self.compacting += cpu() - before;
    }

    fn report(&self, when: &str) {
        let sizes = self.opened.store.sizes();
        let values_bytes: usize = self.sizes.iter().sum();
        let [file, in_use] =
            [sizes.total_bytes, sizes.in_use_bytes].map(|bytes| bytes as f64 / values_bytes as f64);
        println!("{when}: the file has {file:.2} times the values, {in_use:.2} in use");
    }
}

fn cpu() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.try_into().expect("CPU time is not negative")
}
