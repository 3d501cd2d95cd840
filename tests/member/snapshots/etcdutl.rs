//! The binary under the name `etcdutl`, beside the real one.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::Duration;

use keystead_proto::etcdserverpb::{CompactionRequest, HashKvRequest, StatusRequest};
use keystead_tests::{Kind, Server, Session, Unary, keystead, oracle};
use tokio::process::Command;
use tokio::time::timeout;

use super::{contents, save};
use crate::conformance::requests::{compact, delete, get, put};

/// The time limit of a command, with room for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(90);

/// What scripts look for in the error output.
const AWAITED: [&str; 5] = [
    "added member",
    "restored snapshot",
    "finished defragmenting directory",
    "Error: expected sha256",
    "Error: snapshot missing hash",
];

/// The binary under another name.
fn link(dir: &Path, name: &str) -> PathBuf {
    let link = dir.join(name);
    let binary = keystead().canonicalize().expect("the binary exists");
    symlink(binary, &link).expect("a link");
    link
}

/// Runs a command in `dir`. Returns its exit code, its output and its error output.
async fn run(program: &Path, dir: &Path, line: &str) -> (i32, String, String) {
    let mut command = Command::new(program);
    command.args(line.split_whitespace()).current_dir(dir);
    // etcdutl does not read the variables of etcdctl.
    command.env("ETCDCTL_WRITE_OUT", "json").kill_on_drop(true);
    let output = timeout(TIMEOUT, command.output()).await;
    let output = output.expect("it ends").expect("it starts");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    let code = output.status.code().expect("no signal ended it");
    (code, text(output.stdout), text(output.stderr))
}

/// A server at revision 8 that was compacted at 4.
async fn with_history(server: Server) -> Session {
    let mut s = Session::new(server);
    for key in ["a", "b", "a", "c", "b"] {
        s.call(put(key, "v")).await.expect("a put");
    }
    s.call(delete("a")).await.expect("a delete");
    s.call(put("d", "v")).await.expect("a put");
    compact_physically(&mut s, 4).await;
    s
}

/// The size of the data file. A session's own calls mask it.
async fn size_bytes(s: &Session) -> i64 {
    let status = timeout(TIMEOUT, StatusRequest {}.send(s.channel())).await;
    status.expect("a response").expect("a status").db_size
}

async fn compact_physically(s: &mut Session, revision: i64) {
    let request = CompactionRequest {
        physical: true,
        ..compact(revision)
    };
    s.call(request).await.expect("a compaction");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn commands_print_what_those_of_etcdutl_print() {
    let (Some(etcd), Some(real)) = (Server::etcd().await, oracle("etcdutl")) else {
        return;
    };
    let mut sides = Vec::new();
    for server in [etcd, Server::keystead().await] {
        let mut s = with_history(server).await;
        let dir = s.server().directory().to_owned();
        save(s.server(), &dir.join("own.db"));
        s.server().terminate();
        sides.push((s, dir));
    }
    let (theirs, ours) = (&sides[0].1, &sides[1].1);
    let etcdutl = link(ours, "etcdutl");
    fs::copy(theirs.join("own.db"), ours.join("etcd.db")).expect("a copy");
    fs::copy(theirs.join("own.db"), theirs.join("etcd.db")).expect("a copy");
    for dir in [theirs, ours] {
        let file = fs::read(dir.join("own.db")).expect("it was saved");
        fs::write(dir.join("cut.db"), &file[..file.len() - 32]).expect("written");
        // The same on both sides, because the error has its digests.
        let mut file = fs::read(dir.join("etcd.db")).expect("it was copied");
        file[..512].fill(0);
        fs::write(dir.join("damaged.db"), file).expect("written");
    }
    // The real `hashkv` writes to its file, so `snapshot` comes first.
    let mut lines = Vec::from(
        [
            "snapshot status etcd.db",
            "snap st etcd.db --write-out=table",
            "snapshot status",
            "snapshot restore none.db --data-dir none",
            "--data-dir first snapshot restore own.db",
            "snapshot --data-dir=second restore own.db",
            "snapshot restore damaged.db --data-dir third",
            "snapshot restore cut.db --data-dir fourth",
            "hashkv",
            "hashkv own.db own.db",
            "hashkv none.db",
            "hashkv none/member/snap/db",
            "hashkv own.db --rev=many",
            "defrag",
            "defrag --data-dir none",
            "defrag --data-dir data",
            "get k",
            "serve",
            "--endpoints=a:1 hashkv own.db",
        ]
        .map(str::to_owned),
    );
    for format in ["json", "fields", "table", "protobuf", "xml"] {
        lines.push(format!("-w {format} hashkv own.db"));
    }
    for file in ["etcd.db", "own.db", "data/member/snap/db"] {
        for revision in [0, 3, 4, 7, 9] {
            lines.push(format!("hashkv {file} --rev {revision}"));
        }
    }
    for line in &lines {
        let (expected, found) = tokio::join!(run(&real, theirs, line), run(&etcdutl, ours, line));
        assert_eq!(
            (expected.0, &expected.1),
            (found.0, &found.1),
            "{line}: {found:?}"
        );
        for text in AWAITED {
            let (real, own) = (expected.2.contains(text), found.2.contains(text));
            assert_eq!(real, own, "{line}: {text}: {found:?}");
        }
        if let Some(digests) = expected.2.lines().find(|it| it.contains("expected sha256")) {
            assert!(found.2.contains(digests), "{line}: {digests}: {found:?}");
        }
        if expected.2.contains("mvcc: ") {
            assert_eq!(expected.2, found.2, "{line}");
        }
    }
    assert!(!ours.join("none").exists());

    let database = theirs.join("data/member/snap/db");
    let line = format!("hashkv {}", database.display());
    assert_eq!(
        run(&etcdutl, ours, &line).await,
        run(&real, theirs, &line).await
    );

    let without_patch = |(code, text, _): (i32, String, String)| {
        let (first, rest) = text.split_once('\n').expect("two lines");
        let (first, _patch) = first.rsplit_once('.').expect("a version");
        (code, format!("{first}\n{rest}"))
    };
    assert_eq!(
        without_patch(run(&etcdutl, ours, "version").await),
        without_patch(run(&real, theirs, "version").await)
    );
}

#[tokio::test]
async fn a_member_starts_on_what_was_restored_if_neither_names_a_directory() {
    let mut s = with_history(Server::keystead().await).await;
    let dir = s.server().directory().to_owned();
    save(s.server(), &dir.join("backup.db"));
    for (program, name, expected) in [
        (link(&dir, "etcdutl"), "a", "a.etcd"),
        (link(&dir, "etcdctl"), "b", "b.etcd"),
        (keystead(), "c", "c.keystead"),
    ] {
        let line = format!("snapshot restore backup.db --name {name}");
        let (code, _, errors) = run(&program, &dir, &line).await;
        assert_eq!(code, 0, "{errors}");
        assert!(dir.join(expected).is_dir(), "{errors}");
    }
    // The name is a path here, because the default directory is relative to that of the test.
    let name = dir.join("a").display().to_string();
    let mut restored = Server::prepare(Kind::Keystead, &[], &[]).expect("it is built");
    let member = format!("{name}={}", restored.flag("--initial-advertise-peer-urls"));
    restored.set_program(&link(&dir, "etcd"));
    restored.set_flag("--name", &name);
    restored.set_flag("--initial-cluster", &member);
    restored.set_flag("--data-dir", "");
    restored.restart().await;
    let found = Session::new(restored).call(get("d")).await;
    assert_eq!(found.expect("a range").count, 1);
}

#[tokio::test]
async fn a_stopped_member_is_hashed_and_defragmented_and_a_running_one_is_refused() {
    let mut s = Session::new(Server::keystead().await);
    let dir = s.server().directory().to_owned();
    for _ in 0..8 {
        let large = put("k", &"v".repeat(1 << 20));
        s.call(large).await.expect("a put");
    }
    s.call(put("k", "small")).await.expect("a put");
    compact_physically(&mut s, 10).await;
    s.call(put("k", "last")).await.expect("a put");
    let commands = ["hashkv data -w simple", "defrag --data-dir data"];
    for line in commands {
        let (code, _, errors) = run(&keystead(), &dir, line).await;
        assert!(code == 1 && errors.contains("is in use: stop"), "{errors}");
    }
    // A restart forgets the hashes that compactions have left.
    s.server().terminate();
    s.server().restart().await;
    let expected = contents(&mut s).await;
    let hash = s.call(HashKvRequest { revision: 0 }).await.expect("a hash");
    let before = size_bytes(&s).await;
    s.server().terminate();

    let (code, _, errors) = run(&keystead(), &dir, commands[1]).await;
    assert_eq!(code, 0, "{errors}");
    let (_, printed, errors) = run(&keystead(), &dir, commands[0]).await;
    assert_eq!(printed, format!("{}, 11, 10\n", hash.hash), "{errors}");
    let (code, _, errors) = run(&keystead(), &dir, "snapshot status data/member/snap/db").await;
    assert!(
        code == 1 && errors.contains("holds no snapshot file"),
        "{errors}"
    );

    s.server().restart().await;
    assert_eq!(contents(&mut s).await, expected);
    let after = size_bytes(&s).await;
    assert!(before > 8 << 20 && after < 1 << 20, "{before}, {after}");
}
