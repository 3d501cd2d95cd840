//! Plants a secret wherever one can be given, well-formed and malformed, and searches all outputs
//! for it.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

use keystead_client::{ConnectOptions, Credentials, Identity};
use keystead_tests::{Deployment, Kind, Server, eventually, http, keystead, output_of};

use super::caller::Caller;

/// Every planted secret contains this.
const PLANTED: &str = "PLANTED";
const KEY: &str = "-----BEGIN PRIVATE KEY-----\nPLANTED\n-----END PRIVATE KEY-----";

/// Runs a command that must fail. Words are separated by `|`, and those before `keystead` are
/// variables. Returns the output.
fn failure(line: &str, file: &str) -> String {
    let directory = tempfile::tempdir().expect("a directory");
    fs::write(directory.path().join("file"), file).expect("written");
    let line = line.replace("@KEY", KEY);
    let (variables, words) = line.split_once("keystead|").expect("a command");
    let mut command = Command::new(keystead());
    command
        .env_clear()
        .envs(variables.split('|').filter_map(|it| it.split_once('=')));
    let output = output_of(command.args(words.split('|')).current_dir(&directory));
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(
        !output.status.success() && !text.is_empty(),
        "{line}: {text}"
    );
    text
}

/// Refuses each request as S3 does a wrong signature: it quotes the headers. Returns the URL. It
/// ends with the process.
pub(super) fn echoing_storage() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || {
        for mut connection in listener.incoming().flatten() {
            let mut request = [0; 8192];
            let length = connection.read(&mut request).unwrap_or(0);
            let request = String::from_utf8_lossy(&request[..length]);
            let body = String::from_iter(request.lines().filter(|line| line.starts_with("x-amz-")));
            let head = format!(
                "HTTP/1.1 403 Forbidden\r\nconnection: close\r\ncontent-length: {}",
                body.len()
            );
            write!(connection, "{head}\r\n\r\n{body}").ok();
        }
    });
    url
}

#[tokio::test]
async fn no_error_quotes_a_secret() {
    let server = Server::keystead().await;
    let (host, storage) = (server.address(), echoing_storage());
    // Should a member start after all, it listens only on ports that the system has free.
    let serve = "keystead|serve|--listen-peer-urls=http://127.0.0.1:0|--listen-client-urls=https://127.0.0.1:0|\
                 --advertise-client-urls=https://127.0.0.1:0";
    let get =
        format!("keystead|--command-timeout=100ms|--debug|--endpoints=https://{host}|get|key");
    let s3 = format!("AWS_ENDPOINT={storage}|AWS_ACCESS_KEY_ID=id");
    let azure = format!("AZURE_STORAGE_ENDPOINT={storage}|AZURE_STORAGE_ACCOUNT_NAME=account");
    let lines = [
        format!("{serve}|--standby-password|PLANTED"),
        format!("{serve}|--standby-password|two|PLANTED"),
        format!("{serve}|--standby-pasword=PLANTED"),
        format!("{serve}|--standby-password-file=PLANTED"),
        format!("ETCD_STANDBY_USER=root:PLANTED|{serve}|--standby-user=root:PLANTED"),
        format!("{serve}|--standby-of=http://root:PLANTED@{host}"),
        format!("{serve}|--discovery-token=a|--discovery-endpoints=ftp://root:PLANTED@{host}"),
        format!("{serve}|--initial-advertise-peer-urls=http://root:PLANTED@{host}"),
        format!("{serve}|--cert-file=file|--key-file=@KEY"),
        format!("{serve}|--cert-file=@KEY|--key-file=file"),
        format!("{serve}|--auth-token=jwt,sign-method=HS256,priv-key=PLANTED"),
        format!("{serve}|--auth-token=jwt,sign-method=RS256,priv-key=file"),
        format!("{get}|--user=root:PLANTED"),
        format!("{get}|--user=root|--password-file=PLANTED"),
        format!("{get}|--pasword=PLANTED"),
        format!("{get}|--cert=@KEY|--key=@KEY"),
        format!("{get}|--cert=file|--key=file"),
        format!("{get}|--cacert=@KEY"),
        format!("{get}|@KEY"),
        format!("keystead|--command-timeout=100ms|--endpoints=https://root:PLANTED@{host}|get|key"),
        format!("keystead|--endpoints=ftp://root:PLANTED@{host}|get|key"),
        format!(
            "keystead|--endpoints={host}|register|s|a:1|--check={storage}|--check-header=Bearer PLANTED"
        ),
        format!("keystead|--endpoints={host}|register|s|a:1|--check=ftp://me:PLANTED@{host}"),
        format!("keystead|--endpoints={host}|backup|run|copy|--encrypt-to=AGE-SECRET-KEY-1PLANTED"),
        "keystead|backup|verify|.|--identity=AGE-SECRET-KEY-1PLANTED".to_owned(),
        "keystead|backup|verify|.|--identity=file".to_owned(),
        "keystead|backup|list|s3://id:a/PLANTED@bucket".to_owned(),
        format!(
            "{s3}|AWS_SECRET_ACCESS_KEY=PLANTED|AWS_SESSION_TOKEN=PLANTED|keystead|backup|list|s3://bucket"
        ),
        format!("{s3}|AWS_SECRET_ACCESS_KEY_FILE=PLANTED|keystead|backup|list|s3://bucket"),
        format!("{azure}|AZURE_STORAGE_ACCOUNT_KEY=PLANTED!|keystead|backup|list|az://container"),
        format!(
            "{azure}|AZURE_STORAGE_SAS_KEY=sv=1&sig=PLANTED|keystead|backup|list|az://container"
        ),
        format!("{azure}|AZURE_STORAGE_SAS_KEY=PLANTED|keystead|backup|list|az://container"),
        format!(
            "GOOGLE_BASE_URL={storage}|GOOGLE_BEARER_TOKEN=PLANTED|keystead|backup|list|gs://bucket"
        ),
        format!(
            "GOOGLE_BASE_URL={storage}|GOOGLE_SERVICE_ACCOUNT_KEY=\"PLANTED\"|keystead|backup|list|gs://bucket"
        ),
    ];
    let files = [
        "standby-password: [PLANTED]",
        "standby-password: \"PLANTED",
        "standby-password: *PLANTED",
        "standby-pasword: PLANTED\nname: []",
        "{standby-password:PLANTED, name: []}",
        "{standby-password PLANTED, name: []}",
        "name:\n  standby-password: PLANTED",
        "discovery-config: {client: {auth: 'root:PLANTED'}}",
        "client-transport-security: {key-file: [\"-----BEGIN PRIVATE KEY-----PLANTED\"]}",
    ];
    let outputs = lines.iter().map(|line| (&**line, failure(line, KEY)));
    let from_files = files.map(|file| (file, failure("keystead|serve|--config-file=file", file)));
    let leaks = Vec::from_iter(
        outputs
            .chain(from_files)
            .filter(|(_, text)| text.contains(PLANTED)),
    );
    assert!(leaks.is_empty(), "{leaks:#?}");

    for check in [
        "headers: 'Authorization: Bearer PLANTED'",
        "headers: {Authorization:Bearer PLANTED}",
        "headers: {Authorization: \"Bearer\\nPLANTED\"}",
        "Authorization:Bearer PLANTED",
    ] {
        let file = format!(
            "services: [{{name: a, address: 'a:1', checks: [{{url: '{storage}', {check}}}]}}]"
        );
        let text = failure("keystead|register|--file=file|--validate", &file);
        assert!(!text.contains(PLANTED), "{text}");
    }

    let from_file =
        format!("{s3}|AWS_SECRET_ACCESS_KEY_FILE=file|keystead|backup|list|s3://bucket");
    assert!(failure(&from_file, PLANTED).contains("403"));
}

#[tokio::test]
async fn no_route_or_log_of_a_standby_shows_the_password_of_its_source() {
    let source = Server::start(Kind::Keystead, &["--bcrypt-cost=4"], &[])
        .await
        .expect("Keystead");
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("password").display().to_string();
    fs::write(&file, "PLANTED\r\n").expect("written");
    let run = |server: &Server, words: &str| {
        let mut command = Command::new(keystead());
        command
            .env_clear()
            .arg(format!("--endpoints={}", server.address()));
        output_of(command.args(words.split(' '))).status.success()
    };
    for words in [
        "user add root:PLANTED",
        "user grant-role root root",
        "auth enable",
    ] {
        assert!(run(&source, words), "{words}");
    }
    let standby_of = format!("--standby-of={}", source.address());
    for login in [
        &["--standby-user=root:PLANTED"][..],
        &["-standby-user", "root", "--standby-password", "PLANTED"],
        &["--standby-user=root", "--standby-password-file", &file],
    ] {
        let flags = [
            login,
            &[
                &standby_of,
                "--log-level=debug",
                "--discovery-password=PLANTED",
            ],
        ]
        .concat();
        let mut standby = Server::prepare(Kind::Keystead, &flags, &[]).expect("Keystead");
        standby.launch();
        let read = format!("--user=root --password-file={file} get key --consistency=s");
        eventually("the standby to log in at its source", async || {
            run(&standby, &read).then_some(())
        })
        .await;
        let mut shown = standby.log() + &source.log();
        for path in [
            "/debug/vars",
            "/metrics",
            "/health",
            "/readyz?verbose",
            "/ui/context.json",
        ] {
            shown += &http(standby.address(), http::Request::get(path), "")
                .await
                .text()
                .await;
        }
        assert!(
            shown.contains("--standby-of") && !shown.contains(PLANTED),
            "{shown}"
        );
    }
}

#[tokio::test]
async fn the_debug_log_has_no_password_token_or_private_key() {
    let mut site = Deployment::init(1);
    site.configure(1, "log-level: debug");
    site.start(1);
    site.until_served("admin", 1).await;
    let mut shown = site.run("--debug cert user cluster web --gateway --prefix app/");
    shown += &site.run("--debug --profile cluster/web put app/key value");
    let caller = Caller::connect(&site.path("web"), &site.host(1), Duration::from_secs(60)).await;
    for (path, request) in [
        (
            "auth/authenticate",
            r#"{"name": "web", "password": "PLANTED"}"#,
        ),
        (
            "auth/authenticate",
            r#"{"name": "web", "password": "PLANTED"#,
        ),
        (
            "auth/user/add",
            r#"{"name": "other", "password": "PLANTED"}"#,
        ),
    ] {
        shown += &caller.post(path, request).await.expect_err(request);
    }
    shown += &site.log(1);
    let read = |file| fs::read_to_string(site.path(file)).expect(file);
    let (password, key) = (read("web/password"), read("m1/server.key"));
    let token = caller.token().expect("a login").split('.').next();
    for secret in [
        Some(PLANTED),
        Some(password.trim()),
        key.lines().nth(2),
        token,
    ] {
        assert!(
            !shown.contains(secret.expect("a secret")),
            "{secret:?}: {shown}"
        );
    }
}

#[test]
fn the_debug_form_of_client_options_has_no_secret() {
    let mut options = ConnectOptions::new(["https://root:PLANTED@member:2379"]);
    options.credentials = Some(Credentials::new("root", PLANTED));
    options.tls.identity = Some(Identity {
        certificate: KEY.into(),
        key: KEY.into(),
    });
    assert!(!format!("{options:?}").contains(PLANTED));
}
