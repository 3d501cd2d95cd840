//! The log lines and errors of etcdutl that scripts match. They are printed only when the binary is
//! invoked as `etcdutl`.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use keystead_server::Config;
use keystead_server::snapshot::{RestoreError, initial_members};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::terminal::report;

/// A snapshot is a multiple of this size, followed by its digest.
const BLOCK_BYTES: u64 = 512;
const DIGEST_BYTES: u64 = 32;

/// Logs the members of the restored cluster, and the end of the restore.
pub fn log_restore(config: &Config, file: &Path) -> Result<(), RestoreError> {
    let (cluster_id, members) = initial_members(config)?;
    for member in members {
        let fields = json!({
            "cluster-id": format!("{cluster_id:x}"),
            "added-peer-id": format!("{:x}", member.id),
            "added-peer-peer-urls": member.peer_urls,
        });
        log("added member", &fields);
    }
    let (path, data_dir) = (file.to_string_lossy(), config.data_dir.to_string_lossy());
    log(
        "restored snapshot",
        &json!({ "path": path, "data-dir": data_dir }),
    );
    Ok(())
}

/// Logs the end of a defragmentation.
pub fn log_defragmentation(dir: &Path, size_bytes: u64) {
    let fields = json!({ "path": dir.to_string_lossy(), "current-db-size-bytes": size_bytes });
    log("finished defragmenting directory", &fields);
}

fn log(message: &str, fields: &Value) {
    let time = jiff::Timestamp::now().strftime("%FT%TZ");
    report(&format!("{time}\tinfo\t{message}\t{fields}"));
}

/// What etcdutl says about a file whose digest is missing or wrong. It checks that before anything
/// else.
pub fn digest_error(path: &Path) -> Option<String> {
    let mut file = File::open(path).ok()?;
    let size_bytes = file.metadata().ok().filter(|it| it.is_file())?.len();
    if size_bytes % BLOCK_BYTES != DIGEST_BYTES {
        return Some("snapshot missing hash but --skip-hash-check=false".to_owned());
    }
    let (mut hasher, mut expected) = (Sha256::new(), Vec::new());
    let mut pages = BufReader::new((&file).take(size_bytes - DIGEST_BYTES));
    while let chunk @ [_, ..] = pages.fill_buf().ok()? {
        hasher.update(chunk);
        let length = chunk.len();
        pages.consume(length);
    }
    file.read_to_end(&mut expected).ok()?;
    let (expected, found) = (go_bytes(&expected), go_bytes(&hasher.finalize()));
    (expected != found).then(|| format!("expected sha256 {expected}, got {found}"))
}

/// Bytes as Go's `%v` prints them: `[1 2 255]`.
fn go_bytes(bytes: &[u8]) -> String {
    let numbers = Vec::from_iter(bytes.iter().map(u8::to_string));
    format!("[{}]", numbers.join(" "))
}
