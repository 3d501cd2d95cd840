//! The file `TOKENS`, which carries the server's list of token digests over a restart. It is a cache: without it, clients
//! log in again.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use keystead_checksum::crc32c;

use super::error::DataDirError;
use super::files;
use super::incarnation::Incarnation;
use super::names::{MEMBER, TOKENS, TOKENS_DRAFT};

const VERSION: u8 = 1;

/// Stores an encoded list in `data_dir`, atomically and durably.
///
/// # Errors
/// [`DataDirError::Io`].
pub fn write(data_dir: &Path, list: &[u8], now: SystemTime) -> Result<(), DataDirError> {
    let mut content = header(data_dir)?;
    content.extend(unix_ms(now).to_le_bytes());
    content.extend(list);
    content.extend(crc32c(&content).to_le_bytes());
    files::replace(&data_dir.join(MEMBER), TOKENS_DRAFT, TOKENS, content)
        .map_err(DataDirError::io(data_dir, "write TOKENS"))
}

/// The stored list and its age. `None` if the file is missing, damaged, from the future or from another incarnation.
pub fn read(data_dir: &Path, now: SystemTime) -> Option<(Vec<u8>, Duration)> {
    let file = fs::read(data_dir.join(MEMBER).join(TOKENS)).ok()?;
    let (content, crc) = file.split_last_chunk()?;
    if crc32c(content) != u32::from_le_bytes(*crc) {
        return None;
    }
    let body = content.strip_prefix(header(data_dir).ok()?.as_slice())?;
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
    fn only_an_intact_list_of_this_incarnation_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let (dir, now, age) = (dir.path(), SystemTime::now(), Duration::from_secs(7));
        let file = dir.join(MEMBER).join(TOKENS);
        fs::create_dir(dir.join(MEMBER)).unwrap();
        write(dir, b"list", now).unwrap();
        assert_eq!(read(dir, now + age), Some((b"list".to_vec(), age)));
        assert_eq!(read(dir, now - age), None);

        let intact = fs::read(&file).unwrap();
        for index in 0..intact.len() {
            let mut damaged = intact.clone();
            damaged[index] ^= 1;
            fs::write(&file, damaged).unwrap();
            assert_eq!(read(dir, now + age), None, "byte {index}");
        }

        fs::write(&file, intact).unwrap();
        Incarnation::restored(9).write(dir).unwrap();
        assert_eq!(read(dir, now + age), None);
    }
}
