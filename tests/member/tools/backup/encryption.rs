//! What is stored is compressed, and with recipients only their private keys read it.

use std::fs;

use age::secrecy::ExposeSecret;
use keystead_tests::{Server, Unary};

use super::{Destination, assert_says, errors, keys};
use crate::conformance::requests::put;

/// The flags that encrypt to a new key, and that read with it.
#[expect(deprecated, reason = "classic keys must work too")]
fn key(destination: &Destination, name: &str, is_post_quantum: bool) -> (String, String) {
    let (classic, quantum) = (
        age::x25519::Identity::generate(),
        age::pq::Identity::generate(),
    );
    let (public, private) = match is_post_quantum {
        true => (quantum.to_public().to_string(), quantum.to_string()),
        false => (classic.to_public().to_string(), classic.to_string()),
    };
    let file = destination.dir.path().join(name);
    fs::write(&file, private.expose_secret()).expect("written");
    (
        format!("--encrypt-to={public}"),
        format!("--identity={}", file.display()),
    )
}

#[tokio::test]
async fn an_agent_needs_no_private_key_and_a_restore_needs_any_one() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let [ann, bob] = ["ann", "bob"].map(|name| key(&destination, name, false));
    let next = key(&destination, "next", true);
    let recorder = destination.recording(&source, &[&ann.0, &bob.0]).await;
    recorder.stores(&source, "a").await;
    drop(recorder);
    let recorder = destination.recording(&source, &[&bob.0, &ann.0]).await;
    let last = recorder.stores(&source, "b").await;
    recorder.stop().await;
    assert_eq!(destination.spans(), [(1, last)]);
    assert_eq!(destination.list()["spans"][0]["encrypted"], true);
    for file in [
        destination.files("/changes/"),
        destination.files("_parts1.1"),
    ]
    .concat()
    {
        let bytes = fs::read(file).expect("a file");
        assert_says(
            &String::from_utf8_lossy(&bytes[..40]),
            "age-encryption.org/v1",
        );
    }
    for flags in [&[][..], &[next.1.as_str()]] {
        assert_says(
            &destination.restore_file(flags).expect_err("no key fits"),
            "use --identity",
        );
        assert_says(&errors(&destination.run("verify", flags)), "use --identity");
    }
    assert!(destination.run("verify", &[&ann.1]).status.success());
    assert_eq!(
        keys(&mut destination.restored(&[&bob.1]).await).await,
        "a b"
    );

    let endpoints = format!("--endpoints={}", source.address());
    for (flags, reason) in [
        (vec![], "is encrypted: specify --encrypt-to"),
        (
            vec![ann.0.as_str(), &next.0],
            "the recipients cannot be used",
        ),
        (vec!["--encrypt-to=ann"], "a recipient is a public key"),
    ] {
        let refused = destination.run("run", &[&[endpoints.as_str()], &flags[..]].concat());
        assert_says(&errors(&refused), reason);
    }

    // After a change of keys, the new one is enough for the newest state.
    let recorder = destination.recording(&source, &[&next.0]).await;
    recorder.stores(&source, "c").await;
    recorder.stop().await;
    assert_says(
        &destination.restore_file(&[&next.1]).expect("restored"),
        "Saved 3 keys",
    );
}

#[tokio::test]
async fn snapshots_and_chunks_are_compressed() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let large = put("large", &"text ".repeat(200_000));
    large.clone().send(source.channel()).await.expect("a put");
    let recorder = destination.recording(&source, &[]).await;
    large.send(source.channel()).await.expect("a put");
    recorder.stop().await;
    assert_eq!(destination.spans(), [(2, 3)]);
    assert!(destination.list()["size_bytes"].as_u64() < Some(200_000));
    destination.verify();
}
