//! The members' agreement on formats: a record enters the log only if every member can apply it.
//!
//! Each member says in every handshake which formats it understands. The member that proposes a
//! record checks it, and the leader checks forwarded records again. See `keystead_state::Format`.
//!
//! A record does not need its author, so it loses that instead of being refused. An author raises
//! the format only in a new cluster: an upgraded one must be able to go back until its operator
//! decides otherwise.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use keystead_mvcc::Read as _;
use keystead_proto::internal::Record;
use keystead_state::{Format, Reader, Refusal, keep_known_fields};
use parking_lot::Mutex;
use prost::Message as _;

/// What this member knows about the formats of the cluster and of the other members.
pub(crate) struct Agreement {
    me: u64,
    reader: Reader,
    /// The newest format of each member, from the last handshake with it.
    understood: Mutex<BTreeMap<u64, Format>>,
    /// Whether this member has had a write while no key was ever written.
    had_first_write: AtomicBool,
    /// Whether it has met a member that knows no authors.
    met_older: AtomicBool,
}

impl Agreement {
    pub(crate) fn new(me: u64, reader: Reader) -> Self {
        Self {
            me,
            reader,
            understood: Mutex::default(),
            had_first_write: AtomicBool::new(false),
            met_older: AtomicBool::new(false),
        }
    }

    /// The format that the cluster uses, as far as this member has applied the log.
    pub(crate) fn in_use(&self) -> Format {
        self.reader.format()
    }

    /// Notes the newest format that a member understands.
    ///
    /// # Errors
    /// The member is too old for the cluster, so its connection must be closed. The text is for the
    /// operators of both.
    pub(crate) fn meet(&self, member: u64, newest: Format) -> Result<(), String> {
        self.understood.lock().insert(member, newest);
        if newest < Format::AUTHORS {
            self.met_older.store(true, Ordering::Relaxed);
        }
        let in_use = self.in_use();
        if newest < in_use {
            return Err(format!(
                "member {member:x} is too old for the cluster: the cluster uses format {in_use}, and the member understands \
                 formats up to {newest}; run a newer release there"
            ));
        }
        Ok(())
    }

    /// Prepares a record of this member for the log. `members` returns the ids of all members,
    /// learners included.
    ///
    /// # Errors
    /// [`Refusal::NotUnderstood`].
    pub(crate) fn admit(
        &self,
        record: &mut Record,
        members: impl Fn() -> Vec<u64>,
    ) -> Result<(), Refusal> {
        keep_known_fields(record).map_err(not_understood)?;
        if record.author.is_some() && self.in_use() < Format::AUTHORS && !self.is_new_cluster() {
            record.author = None;
        }
        self.agree(record, members)
    }

    /// Like [`admit`](Self::admit), for a record that a member forwarded whose newest format is
    /// `sender`.
    ///
    /// # Errors
    /// [`Refusal::NotUnderstood`].
    pub(crate) fn admit_forwarded(
        &self,
        encoded: Bytes,
        sender: Format,
        members: impl Fn() -> Vec<u64>,
    ) -> Result<Record, Refusal> {
        let sent_bytes = encoded.len();
        let mut record = Record::decode(encoded).map_err(not_understood)?;
        keep_known_fields(&mut record).map_err(not_understood)?;
        // Members of the first format pass on whatever fields their clients send. Later ones send
        // only fields with a meaning.
        if sender > Format::FIRST && record.encoded_len() != sent_bytes {
            return Err(not_understood(
                "a record has a field that the leader's release does not know",
            ));
        }
        self.agree(&mut record, members)?;
        Ok(record)
    }

    /// Whether the cluster got its first key from this release, as far as this member has seen. The
    /// response lasts, because a founder may start only after the first writes.
    fn is_new_cluster(&self) -> bool {
        if self.reader.store().current() == 1 {
            self.had_first_write.store(true, Ordering::Relaxed);
        }
        self.had_first_write.load(Ordering::Relaxed) && !self.met_older.load(Ordering::Relaxed)
    }

    /// Checks that all members understand the record, if necessary without its author.
    fn agree(&self, record: &mut Record, members: impl Fn() -> Vec<u64>) -> Result<(), Refusal> {
        match self.check(record, &members) {
            Err(_) if record.author.take().is_some() => self.check(record, &members),
            checked => checked,
        }
    }

    fn check(&self, record: &Record, members: impl Fn() -> Vec<u64>) -> Result<(), Refusal> {
        let needed = Format::needed_by(record);
        if needed == Format::FIRST || needed <= self.in_use() {
            return Ok(());
        }
        let others = members().into_iter().filter(|member| *member != self.me);
        let understood = self.understood.lock();
        for member in others {
            let lacks = match understood.get(&member) {
                Some(newest) if *newest >= needed => continue,
                Some(_) => "runs an older release; upgrade it",
                None if Format::may_pass_absent_members(record) => continue,
                None => "has not been reached; start or remove it",
            };
            return Err(not_understood(format_args!(
                "the request needs format {needed} on every member, but member {member:x} {lacks}"
            )));
        }
        Ok(())
    }
}

fn not_understood(reason: impl ToString) -> Refusal {
    Refusal::NotUnderstood(reason.to_string().into())
}
