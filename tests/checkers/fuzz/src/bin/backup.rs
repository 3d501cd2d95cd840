//! The names and contents of a backup's objects, which `keystead backup verify` lists, reads and
//! replays. An input is a list of objects: a line with the name, and the bytes before the checksum.

#![no_main]

use std::fs;
use std::io::Read as _;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use flate2::bufread::GzDecoder;
use keystead_backup::{Identities, Options, Storage, Verified};
use keystead_checksum::{crc32c, crc32c_append};
use keystead_fuzz::{first_line, join, member, split, write_seeds};
use prost::Message as _;
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};

/// The header of an object that is not compressed.
const FORMAT_1: &[u8] = b"KSBACKUP\x01\0\0\0";

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());

libfuzzer_sys::fuzz_target!(init: write_seeds(seeds), |input: &[u8]| {
    verify(input);
});

fn verify(input: &[u8]) -> Option<Verified> {
    let [dir, scratch] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    for object in split(input) {
        let stays_in_dir = |name: &str| !name.starts_with('/') && !name.contains("..");
        let (name, bytes) = first_line(object).filter(|(name, _)| stays_in_dir(name))?;
        let checksum = crc32c_append(crc32c(name.as_bytes()), bytes);
        let file = dir.path().join(name);
        fs::create_dir_all(file.parent()?).ok()?;
        fs::write(file, [bytes, &checksum.to_le_bytes()].concat()).ok()?;
    }
    let storage = storage(dir.path());
    let verifying = keystead_backup::verify(&storage, Identities::default(), scratch.path().into());
    RUNTIME.block_on(verifying).ok()
}

fn storage(dir: &Path) -> Storage {
    Storage::open(dir.to_str().unwrap(), false).unwrap()
}

fn seeds() -> Vec<Vec<u8>> {
    let dir = tempfile::tempdir().unwrap();
    record(storage(dir.path()));
    let mut objects = objects(dir.path(), dir.path());
    let input_of = |objects: &[(String, Vec<u8>)]| {
        join(
            objects
                .iter()
                .map(|(name, bytes)| [name.as_bytes(), b"\n", bytes].concat()),
        )
    };
    let as_written = input_of(&objects);

    // Few mutations of compressed bytes leave a record that can be decoded.
    for (_, chunk) in objects
        .iter_mut()
        .filter(|(name, _)| name.contains("/changes/"))
    {
        // This reads the first field of a message.
        let gzip = Vec::<u8>::decode(&chunk[FORMAT_1.len()..]).unwrap();
        *chunk = FORMAT_1.to_vec();
        GzDecoder::new(&*gzip).read_to_end(chunk).unwrap();
    }
    let uncompressed = input_of(&objects);
    let verified = verify(&uncompressed).expect("a seed is valid");
    assert!(
        verified.chunks > 0 && verified.listing.problems.is_empty(),
        "{verified:?}"
    );

    // Without a snapshot there is no replay, which takes most of the time.
    objects.retain(|(name, _)| !name.ends_with(".1"));
    vec![as_written, uncompressed, input_of(&objects)]
}

fn record(storage: Storage) {
    member::with_client(async |client| {
        let writing = async {
            while keystead_backup::list(&storage).await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
            member::write_samples(&client).await;
        };
        let agent =
            keystead_backup::run(client.clone(), storage.clone(), Options::default(), writing);
        timeout(Duration::from_secs(120), agent)
            .await
            .unwrap()
            .unwrap();
    });
}

/// The names of the objects at or below `path`, and their bytes before the checksum.
fn objects(root: &Path, path: &Path) -> Vec<(String, Vec<u8>)> {
    if let Ok(entries) = fs::read_dir(path) {
        return entries
            .flat_map(|it| objects(root, &it.unwrap().path()))
            .collect();
    }
    let name = path.strip_prefix(root).unwrap().display().to_string();
    let bytes = fs::read(path).unwrap();
    vec![(name, bytes[..bytes.len() - 4].to_vec())]
}
