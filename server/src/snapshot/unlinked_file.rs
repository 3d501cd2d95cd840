//! Gives the space of a large temporary file back in steps.
//!
//! The file system frees all blocks of an unlinked file when it is closed. For many gigabytes that
//! takes seconds, and every sync of the log on the same disk waits meanwhile.

use std::fs::File;
use std::io;
use std::ops::Deref;
use std::thread;
use std::time::Instant;

/// A smaller file may never have reached the disk, and is freed in a moment.
const LARGE_BYTES: u64 = 1 << 30;
/// How much is freed between two syncs. A disk discards it in about 20 ms.
const STEP_BYTES: u64 = 64 << 20;

/// An open file that no directory names any more. Dropping it does not block: a thread frees a
/// large one.
pub struct UnlinkedFile(File);

impl UnlinkedFile {
    /// Takes over a file that is open for writing. Its content is destroyed when this value is
    /// dropped.
    pub fn new(file: File) -> Self {
        Self(file)
    }
}

impl Deref for UnlinkedFile {
    type Target = File;

    fn deref(&self) -> &File {
        &self.0
    }
}

impl Drop for UnlinkedFile {
    fn drop(&mut self) {
        let is_large = self.0.metadata().is_ok_and(|it| it.len() > LARGE_BYTES);
        if is_large && let Ok(file) = self.0.try_clone() {
            // After any failure, closing the file frees the rest at once.
            let thread = thread::Builder::new().name("free-space".to_owned());
            thread.spawn(move || shrink(&file)).ok();
        }
    }
}

/// Truncates the file to one step, and leaves the disk to others for half of the time.
fn shrink(file: &File) -> io::Result<()> {
    let mut left_bytes = file.metadata()?.len();
    while left_bytes > STEP_BYTES {
        let began = Instant::now();
        left_bytes -= STEP_BYTES;
        file.set_len(left_bytes)?;
        keystead_platform::sync_data(file)?;
        thread::sleep(began.elapsed());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_large_file_is_truncated_after_it_was_dropped() {
        let file = tempfile::tempfile().expect("a file");
        file.set_len(LARGE_BYTES + 1).expect("sparse");
        drop(UnlinkedFile::new(
            file.try_clone().expect("a second handle"),
        ));
        let deadline = Instant::now() + Duration::from_secs(300);
        while file.metadata().expect("is open").len() > STEP_BYTES {
            assert!(Instant::now() < deadline, "the file keeps its size");
            thread::sleep(Duration::from_millis(10));
        }
    }
}
