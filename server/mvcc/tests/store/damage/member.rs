//! A store as a member uses it: with a log, from which a start repeats what was not flushed.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use keystead_mvcc::{FlushError, OpenError, Opened, Options, Store, Writer};

use super::program::{Entry, Step};
use crate::harness::Edit;

pub struct Member {
    pub dir: PathBuf,
    options: Options,
    log: Vec<Entry>,
    opened: Option<Opened>,
}

pub fn crash_marker(dir: &Path) -> PathBuf {
    dir.with_extension("SUSPECT")
}

impl Member {
    pub fn new(dir: PathBuf, options: &Options) -> Self {
        let options = Options {
            crash_marker: Some(crash_marker(&dir)),
            ..options.clone()
        };
        let mut member = Self {
            dir,
            options,
            log: Vec::new(),
            opened: None,
        };
        member.start().expect("a new store opens");
        member
    }

    pub fn store(&self) -> &Store {
        &self.opened.as_ref().expect("the member runs").store
    }

    pub fn kill(&mut self) {
        self.opened = None;
    }

    pub fn start(&mut self) -> Result<(), OpenError> {
        self.kill();
        let mut opened = Store::open(&self.dir, &self.options)?;
        opened.store.check_tables()?;
        for (position, entry) in (1..).zip(&self.log).skip(opened.position as usize) {
            apply(&mut opened.writer, position, entry);
        }
        self.opened = Some(opened);
        Ok(())
    }

    pub fn run(&mut self, step: &Step) -> Result<(), FlushError> {
        let Opened {
            writer, flusher, ..
        } = self.opened.as_mut().expect("the member runs");
        let position = self.log.len() as u64;
        match step {
            Step::Apply(entry) => {
                apply(writer, position + 1, entry);
                self.log.push(entry.clone());
            }
            Step::Flush => drop(flusher.flush(position)?),
            Step::Compact(steps) => {
                for _ in 0..*steps {
                    let step = flusher.compact_step()?;
                    if step.done || step.blocked {
                        break;
                    }
                }
            }
            Step::Checkpoint => drop(flusher.checkpoint()?),
            Step::Defragment => drop(flusher.defragment()?),
        }
        Ok(())
    }
}

fn apply(writer: &mut Writer, position: u64, entry: &Entry) {
    match entry {
        Entry::Txn(writes) => {
            let mut txn = writer.begin();
            for edit in writes {
                match edit {
                    Edit::Put(key, value, lease) => drop(txn.put(key, value, *lease)),
                    Edit::Delete(key, end) => drop(txn.delete_range(key, end, &mut |_, _| {})),
                }
            }
        }
        Entry::Set(changes) => {
            for (table, key, value) in changes {
                writer.set(*table, key, value.as_deref());
            }
        }
        // It is refused if an earlier compaction has gone further.
        Entry::Compact(kept) => drop(writer.compact((writer.revision() - kept).max(1))),
    }
    writer.seal(position, Bytes::from(position.to_string()));
}
