//! A backup in a real S3 server, SeaweedFS. The long run installs it; `KEYSTEAD_WEED` names the
//! program for any run.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::{env, fs, slice};

use http::Request;
use keystead_tests::{Process, Server, Unary, eventually, free_address, http, is_long, skip};
use rustix::process::Signal;
use tempfile::TempDir;

use super::{Destination, assert_says, errors, keys, write};
use crate::conformance::requests::put;

const IDENTITIES: &str = r#"{"identities": [{
    "name": "test", "credentials": [{"accessKey": "key", "secretKey": "secret"}], "actions": ["Admin"]
}]}"#;

#[tokio::test]
#[ignore = "only in the long run"]
async fn a_backup_in_s3_outlasts_a_stalled_server() {
    let Some(s3) = Seaweed::prepare() else {
        return skip("only the long run installs SeaweedFS, with micromamba");
    };
    let server = s3.start().await;
    let created = http(s3.filer, Request::post("/buckets/backups/"), "").await;
    assert!(created.head().starts_with("201"), "{}", created.head());
    let source = Server::keystead().await;
    // The snapshot gets several parts.
    for _ in 0..10 {
        let large = put("large", &"x".repeat(1 << 20));
        large.send(source.channel()).await.expect("a put");
    }
    let endpoints = format!("--endpoints={}", source.address());
    for (bucket, secret, code) in [
        ("backups", "wrong", "SignatureDoesNotMatch"),
        ("missing", "secret", "NoSuchBucket"),
    ] {
        let refused = s3.destination(bucket, secret).run("run", &[&endpoints]);
        assert_says(&errors(&refused), code);
    }

    let destination = s3.destination("backups", "secret");
    let recorder = destination.recording(&source, &[]).await;
    let first = recorder.stores(&source, "a").await;
    drop(recorder);
    write(&source, "b").await;
    let flags = ["--snapshot-interval=2s"];
    let recorder = destination.record(slice::from_ref(&source), &flags).await;
    recorder.stores(&source, "c").await;
    server.signal(Signal::STOP);
    write(&source, "d").await;
    recorder.reports("lag_seconds", |it| it > 3.0).await;
    server.signal(Signal::CONT);
    let last = recorder.stores(&source, "e").await;
    recorder.stop().await;

    assert_eq!(destination.spans(), [(first - 1, last)]);
    destination.verify();
    let mut restored = destination
        .restored(&[&format!("--revision={}", last - 1)])
        .await;
    assert_eq!(keys(&mut restored).await, "a b c d large");

    let flags = ["--snapshot-interval=2s", "--retention=1s"];
    let recorder = destination.recording(&source, &flags).await;
    let is_trimmed = async || (destination.spans() == [(last, last)]).then_some(());
    eventually("the retention", is_trimmed).await;
    recorder.stop().await;
    destination.verify();
}

/// The program, its data and its ports, which are all on 127.0.0.1.
struct Seaweed {
    program: PathBuf,
    dir: TempDir,
    s3: SocketAddr,
    filer: SocketAddr,
    /// The ports for gRPC, by component.
    internal: [(&'static str, u16); 4],
}

impl Seaweed {
    fn prepare() -> Option<Seaweed> {
        let program = env::var_os("KEYSTEAD_WEED").map(PathBuf::from);
        let program = program.or_else(|| is_long().then(install)?)?;
        let dir = tempfile::tempdir().expect("a directory");
        fs::write(dir.path().join("s3.json"), IDENTITIES).expect("written");
        Some(Seaweed {
            program,
            dir,
            s3: free_address(),
            filer: free_address(),
            internal: ["master", "volume", "filer", "s3"].map(|it| (it, free_address().port())),
        })
    }

    async fn start(&self) -> Process {
        let dir = self.dir.path().display();
        let mut words = format!(
            "server -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.peers=none -dir={dir} \
             -master.volumeSizeLimitMB=64 -volume.max=32 -volume.minFreeSpace=10MiB -s3 -s3.config={dir}/s3.json \
             -s3.port.iceberg=0 -filer.localSocket={dir}/filer -s3.localSocket={dir}/s3 \
             -master.port={} -volume.port={} -filer.port={} -s3.port={}",
            free_address().port(),
            free_address().port(),
            self.filer.port(),
            self.s3.port(),
        );
        for (component, port) in self.internal {
            words += &format!(" -{component}.port.grpc={port}");
        }
        let mut process = Process::start(&self.program, &Vec::from_iter(words.split(' ')));
        process.listens(self.s3).await;
        process
    }

    fn destination(&self, bucket: &str, secret: &str) -> Destination {
        Destination::in_s3(bucket, &format!("http://{}", self.s3), secret)
    }
}

impl Drop for Seaweed {
    /// No flag moves these sockets.
    fn drop(&mut self) {
        for (component, port) in self.internal {
            fs::remove_file(format!("/tmp/seaweedfs-{component}-grpc-{port}.sock")).ok();
        }
    }
}

fn install() -> Option<PathBuf> {
    let script = ". tests/support/harness/tools && from_conda weed 4.18 seaweedfs";
    let mut bash = Command::new("bash");
    bash.args(["-c", script])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    let found = bash.output().ok().filter(|it| it.status.success())?;
    Some(String::from_utf8_lossy(&found.stdout).trim().into())
}
