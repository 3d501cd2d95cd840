//! `import --key` stores a valid file unchanged, and `get --raw` returns it.

use keystead_tests::Deployment;

use super::{command, connect, fails, ok, on_each, revision, save_as};

#[tokio::test]
async fn a_file_comes_back_with_the_same_bytes() {
    let files: [(&str, &[u8]); 5] = [
        ("f.yml", b"# Note\r\nb: 1.10\r\n---\r\na: [x]\r\n\r\n"),
        ("f.properties", b"a=\xe9\x1b\n#---\na=2"),
        ("f.json", b"\xff\xfe{\0}\0"),
        ("f.conf", b"server {\n    listen 8080;\n}\n"),
        ("f.der", b"\x30\x82\xff\0"),
    ];
    on_each(&[], async |server| {
        for (name, bytes) in files {
            save_as(server, name, bytes);
            let again = ok(
                server,
                &format!("import {name} --key k; imp --key=k {name}"),
            )
            .await;
            assert!(again.starts_with("Changed no key"), "{again}");
            let output = command(server, "get k --raw").output().await;
            assert_eq!(output.expect("it runs").stdout, bytes);
        }
    })
    .await;
}

#[tokio::test]
async fn a_refused_file_changes_nothing() {
    on_each(&["--max-request-bytes=20000"], async |server| {
        save_as(server, "good.yml", "a: 1");
        save_as(server, "broken.yml", "a: 1\n---\nb: c: d");
        save_as(server, "large.yml", format!("a: {}", "x".repeat(30_000)));
        ok(server, "import good.yml --key k").await;
        for (line, refusal) in [
            ("import broken.yml --key k", "line 3"),
            ("import large.yml --key k", "too large"),
            ("import large.yml --key new", "too large"),
            ("import good.yml --key k --prune", "cannot be used with"),
            ("import good.yml --key k --prefix a/", "cannot be used with"),
            ("import good.yml --cert c --key k", "--to-key"),
            ("import good.yml --cert c --key good.yml", "--to-key"),
            ("put a b --key k", "--cert"),
            ("get new --raw", "does not exist"),
            ("get a z --raw", "one key"),
        ] {
            fails(server, line, refusal).await;
        }
        assert_eq!(revision(&connect(server)).await, 2);
    })
    .await;
}

#[tokio::test]
async fn with_a_certificate_the_key_option_is_its_private_key() {
    let cluster = Deployment::reference(1).await;
    let path = |name| cluster.path(name).display().to_string();
    let (file, app) = (path("f.yml"), path("app"));
    std::fs::write(&file, "a: 1").expect("a file");
    let import = format!("--profile {app} import {file}");
    let cert = format!("--cert {app}/client.crt");
    let identity = format!("{cert} --key {app}/client.key");
    for (options, created) in [
        ("--key app/one".to_owned(), "app/one"),
        (format!("{identity} --to-key app/two"), "app/two"),
        (format!("{identity} --prefix app/"), "app/a"),
    ] {
        let report = cluster.run(&format!("{import} {options}"));
        assert!(
            report.starts_with(&format!("create  {created}\n")),
            "{report}"
        );
    }
    let report = cluster.run(&format!("{identity} {import} --key app/both"));
    assert!(report.starts_with("create  app/both\n"), "{report}");
    for options in [
        format!("{cert} --key app/three"),
        format!("{identity} --key app/three"),
        format!("--key app/three {identity}"),
        format!("--key=app/three {identity}"),
    ] {
        let refusal = cluster.try_run(&format!("{import} {options}"));
        assert!(refusal.expect_err(&options).contains("--to-key"));
    }
}
