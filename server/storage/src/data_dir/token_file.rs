//! The files that carry the server's token digests over a restart. `TOKENS` has a complete list,
//! and `LOGINS` the lists that were appended since. They are a cache: without them, clients log in
//! again.

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use keystead_checksum::crc32c;

use super::error::DataDirError;
use super::files;
use super::incarnation::Incarnation;
use super::names::{LOGINS, MEMBER, TOKENS, TOKENS_DRAFT};
use crate::private;

const VERSION: u8 = 1;

/// Replaces the lists in `data_dir` with one encoded list, atomically and durably.
///
/// # Errors
/// [`DataDirError::Io`].
pub fn write(data_dir: &Path, list: &[u8], now: SystemTime) -> Result<(), DataDirError> {
    let (member, record) = (data_dir.join(MEMBER), encode(data_dir, list, now)?);
    files::replace(&member, TOKENS_DRAFT, TOKENS, record)
        .and_then(|()| files::remove(&member.join(LOGINS)))
        .map_err(DataDirError::io(data_dir, "write TOKENS"))
}

/// Adds an encoded list. It outlives the process, but is not synced: that would write several
/// blocks for each login.
///
/// # Errors
/// [`DataDirError::Io`]. Then, as after a crash, further lists are lost until the next [`write()`].
pub fn append(data_dir: &Path, list: &[u8], now: SystemTime) -> Result<(), DataDirError> {
    let record = encode(data_dir, list, now)?;
    let framed = [&(record.len() as u32).to_le_bytes()[..], &record].concat();
    let path = data_dir.join(MEMBER).join(LOGINS);
    let file = private::options().append(true).open(path);
    file.and_then(|mut file| file.write_all(&framed))
        .map_err(DataDirError::io(data_dir, "write LOGINS"))
}

/// The stored lists and their ages, except those that are damaged, from the future or from another
/// incarnation.
pub fn read(data_dir: &Path, now: SystemTime) -> Vec<(Vec<u8>, Duration)> {
    let Ok(header) = header(data_dir) else {
        return Vec::new();
    };
    let content = |name| fs::read(data_dir.join(MEMBER).join(name)).unwrap_or_default();
    let mut lists = Vec::from_iter(decode(&content(TOKENS), &header, now));
    let logins = content(LOGINS);
    let mut rest = logins.as_slice();
    while let Some((length, after)) = rest.split_first_chunk()
        && let Some((record, after)) = after.split_at_checked(u32::from_le_bytes(*length) as usize)
    {
        lists.extend(decode(record, &header, now));
        rest = after;
    }
    lists
}

fn encode(data_dir: &Path, list: &[u8], now: SystemTime) -> Result<Vec<u8>, DataDirError> {
    let mut record = header(data_dir)?;
    record.extend(unix_ms(now).to_le_bytes());
    record.extend(list);
    record.extend(crc32c(&record).to_le_bytes());
    Ok(record)
}

fn decode(record: &[u8], header: &[u8], now: SystemTime) -> Option<(Vec<u8>, Duration)> {
    let (content, crc) = record.split_last_chunk()?;
    if crc32c(content) != u32::from_le_bytes(*crc) {
        return None;
    }
    let body = content.strip_prefix(header)?;
    let (written_ms, list) = body.split_first_chunk()?;
    let age_ms = unix_ms(now).checked_sub(u64::from_le_bytes(*written_ms))?;
    Some((list.to_vec(), Duration::from_millis(age_ms)))
}

fn header(data_dir: &Path) -> Result<Vec<u8>, DataDirError> {
    let Incarnation { origin, id } = Incarnation::read(data_dir)?;
    Ok([&[VERSION][..], &origin.to_le_bytes(), &id.to_le_bytes()].concat())
}

fn unix_ms(time: SystemTime) -> u64 {
    let elapsed = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    elapsed.as_millis() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appended_lists_are_read_up_to_a_torn_one_and_until_the_next_complete_list() {
        let dir = tempfile::tempdir().unwrap();
        let (dir, now) = (dir.path(), SystemTime::now());
        let lists = || Vec::from_iter(read(dir, now).into_iter().flat_map(|(list, _)| list));
        fs::create_dir(dir.join(MEMBER)).unwrap();
        write(dir, b"a", now).unwrap();
        append(dir, b"b", now).unwrap();
        append(dir, b"c", now).unwrap();
        assert_eq!(lists(), b"abc");

        let file = dir.join(MEMBER).join(LOGINS);
        let intact = fs::read(&file).unwrap();
        for length in intact.len() / 2..intact.len() {
            fs::write(&file, &intact[..length]).unwrap();
            assert_eq!(lists(), b"ab", "{length} bytes");
        }

        write(dir, b"d", now).unwrap();
        assert_eq!(lists(), b"d");
    }

    #[test]
    fn only_an_intact_list_of_this_incarnation_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let (dir, now, age) = (dir.path(), SystemTime::now(), Duration::from_secs(7));
        let file = dir.join(MEMBER).join(TOKENS);
        fs::create_dir(dir.join(MEMBER)).unwrap();
        write(dir, b"list", now).unwrap();
        assert_eq!(read(dir, now + age), [(b"list".to_vec(), age)]);
        assert_eq!(read(dir, now - age), []);

        let intact = fs::read(&file).unwrap();
        for index in 0..intact.len() {
            let mut damaged = intact.clone();
            damaged[index] ^= 1;
            fs::write(&file, damaged).unwrap();
            assert_eq!(read(dir, now + age), [], "byte {index}");
        }

        fs::write(&file, intact).unwrap();
        Incarnation::restored(9).write(dir).unwrap();
        assert_eq!(read(dir, now + age), []);
    }
}
