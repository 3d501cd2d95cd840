//! Recognises the keys in which queues and jobs record which work is still to be done. Their earlier
//! state would repeat finished work, or drop work that was added since.

/// The digits of an item's id, which is a time in nanoseconds.
const ID_DIGITS: [usize; 2] = [18, 19];
/// The directories of the claims of queues and of the records of jobs, in any namespace.
const DIRECTORIES: [&[u8]; 2] = [b"#claims/", b"__jobs/"];

/// Whether a key has the form of a queue's item or claim, or of a job's record.
pub(crate) fn is_work(key: &[u8]) -> bool {
    let digits = key.iter().rev().take_while(|it| it.is_ascii_digit());
    let (queue, id) = key.split_at(key.len() - digits.count());
    let has = |directory: &&[u8]| key.windows(directory.len()).any(|it| it == *directory);
    (queue.ends_with(b"/") && ID_DIGITS.contains(&id.len())) || DIRECTORIES.iter().any(has)
}
