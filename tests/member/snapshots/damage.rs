//! Files that cannot be restored. Each is refused with a sentence that names the cause, and leaves
//! no data directory.

use std::fs;
use std::path::Path;

use keystead_tests::{Kind, Server, Session, keystead};

use super::{restore, run, save};
use crate::conformance::requests::put;

const PAGE_BYTES: usize = 4096;
const VALUE: &str = "a value that is easy to find";

#[tokio::test]
async fn damaged_files_are_refused_with_the_cause() {
    let mut s = Session::new(Server::keystead().await);
    s.call(put("k", VALUE)).await.expect("a put");
    let file = s.server().directory().join("backup.db");
    save(s.server(), &file);
    let sound = fs::read(&file).expect("it was saved");
    let value_at = sound
        .windows(VALUE.len())
        .position(|at| at == VALUE.as_bytes());
    let value_at = value_at.expect("the file has the value");
    let flipped = |at: usize| {
        let mut damaged = sound.clone();
        damaged[at] ^= 1;
        damaged
    };
    let cases = [
        ("empty", Vec::new(), "is empty"),
        (
            "other",
            b"#!/bin/sh\n".repeat(1000),
            "is not a snapshot of etcd or Keystead",
        ),
        (
            "cut",
            sound[..3 * PAGE_BYTES + 7].to_vec(),
            "is cut off: it has 12295 bytes of",
        ),
        (
            "short",
            sound[..sound.len() - 32].to_vec(),
            "has no SHA-256 at its end",
        ),
        ("value", flipped(value_at), "is damaged: its SHA-256 is"),
        (
            "page",
            flipped(3 * PAGE_BYTES),
            "is damaged at byte 12288, in page 3: ",
        ),
    ];
    let server = Server::prepare(Kind::Keystead, &[], &[]).expect("it is built");
    for (name, content, cause) in cases {
        let file = server.directory().join(name);
        fs::write(&file, content).expect("written");
        let refused = restore(&keystead(), &server, &file, &[]);
        let message = String::from_utf8_lossy(&refused.stderr).into_owned();
        assert_eq!(refused.status.code(), Some(1), "{name}: {message}");
        let sentence = format!("Error: {} {cause}", file.display());
        assert!(message.starts_with(&sentence), "{name}: {message}");
        assert!(!Path::new(server.flag("--data-dir")).exists(), "{name}");
    }
    let missing = run(["snapshot", "status", "/no/such/file"]);
    let message = String::from_utf8_lossy(&missing.stderr).into_owned();
    assert!(
        message.contains("/no/such/file cannot be read: No such file"),
        "{message}"
    );
}
