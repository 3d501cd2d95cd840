//! Damages each kind of file that holds a secret, as shells, editors and secret stores do. Whether
//! the file is then accepted or refused, no output has any part of the secret. The long run also
//! applies every pair of damages.

use std::collections::HashSet;
use std::fs;
use std::process::Command;

use age::secrecy::ExposeSecret as _;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use keystead_tests::{Deployment, is_long, keystead, output_of};
use serde_json::json;

use super::secrets::echoing_storage;

/// No output has this many consecutive characters of a secret by chance.
const PART_BYTES: usize = 10;
const PASSWORD: &str = "q7Zk2VxR9mTb4LwYc8NdH3sJ";

type Damage = fn(&str) -> String;

const DAMAGES: [Damage; 16] = [
    |text| text.trim_end().replace('\n', " "),
    |text| text.trim_end().replace('\n', "\\n"),
    |text| text.replace('\n', ""),
    |text| text.replacen('\n', " ", 1),
    |text| text.replace("\n-----END", " -----END"),
    |text| text.replace('\n', "\r"),
    |text| text.replace('\n', "\n\n"),
    |text| text.replace('\n', "\n  "),
    |text| text.replace(": ", ":"),
    |text| text.replacen("-----\n", "\n", 1),
    |text| format!("\u{feff}{}", text.replace('\n', "\r\n")),
    |text| format!("“{}”", text.trim_end()),
    |text| json!(text).to_string(),
    |text| BASE64_STANDARD.encode(text),
    |text| text.chars().take(text.len() * 9 / 10).collect(),
    |text| text.repeat(2),
];

/// A file in the cluster directory, its intact text, the secret in that, and a command that reads
/// the file.
struct Case {
    file: &'static str,
    text: String,
    secret: String,
    command: String,
}

#[tokio::test]
async fn no_output_has_a_part_of_a_damaged_secret() {
    let site = Deployment::running(1).await;
    for case in cases(&site) {
        let mut texts = DAMAGES.map(|damage| damage(&case.text)).to_vec();
        if is_long() {
            texts.extend(
                texts
                    .clone()
                    .iter()
                    .flat_map(|text| DAMAGES.map(|damage| damage(text))),
            );
        }
        texts.sort();
        texts.dedup();
        let forms = [case.secret, BASE64_STANDARD.encode(&case.text)];
        let parts: HashSet<_> = forms
            .iter()
            .flat_map(|it| it.as_bytes().windows(PART_BYTES))
            .collect();
        let check = |shown: String| {
            let has_part = shown
                .as_bytes()
                .windows(PART_BYTES)
                .any(|it| parts.contains(it));
            assert!(
                !has_part && !shown.contains("panicked"),
                "{}: {shown}",
                case.command
            );
        };
        for text in texts {
            fs::write(site.path(case.file), text).expect("written");
            check(run(&site, &case.command));
        }
        check(site.log(1));
        fs::write(site.path(case.file), case.text).expect("written");
    }
    assert!(site.log(1).contains("has lost its line breaks"));
}

fn cases(site: &Deployment) -> Vec<Case> {
    let case = |file, text: &str, secret: &str, command: &str| Case {
        file,
        text: text.to_owned(),
        secret: secret.to_owned(),
        command: command.to_owned(),
    };
    let key = |file, command: &str| {
        let text = fs::read_to_string(site.path(file)).expect(file);
        let secret = String::from_iter(text.lines().filter(|it| !it.starts_with('-')));
        case(file, &text, &secret, command)
    };
    let password =
        |text: &str, command: &str| case("file", &text.replace('*', PASSWORD), PASSWORD, command);
    let (get, storage) = (
        "keystead --profile=admin --debug get key",
        echoing_storage(),
    );
    // The data directory cannot be created, so the member exits even with a valid key.
    let jwt = key(
        "m1/peer.key",
        "keystead serve --data-dir=admin/endpoints/data --auth-token=jwt,sign-method=ES256,priv-key=m1/peer.key \
         --listen-peer-urls=http://127.0.0.1:0 --listen-client-urls=http://127.0.0.1:0 \
         --advertise-client-urls=http://127.0.0.1:0",
    );
    let account = json!({"private_key": jwt.text, "private_key_id": "1", "client_email": "a@b", "gcs_base_url": storage});
    let age = age::pq::Identity::generate().to_string();
    let age = age.expose_secret();
    let configuration = fs::read_to_string(site.path("m1/keystead.yaml")).expect("readable");
    let configuration = format!("discovery-password: {PASSWORD}\n{configuration}");
    let services = format!(
        "services:\n- name: a\n  address: a:1\n  checks:\n  - headers:\n      Authorization: Bearer *\n    url: {storage}\n"
    );
    let s3 = format!(
        "AWS_ENDPOINT={storage} AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY_FILE=file AWS_SESSION_TOKEN_FILE=file"
    );
    let azure = format!(
        "AZURE_STORAGE_ENDPOINT={storage} AZURE_STORAGE_ACCOUNT_NAME=a AZURE_STORAGE_ACCOUNT_KEY_FILE=file"
    );
    let google = format!("GOOGLE_BASE_URL={storage} GOOGLE_SERVICE_ACCOUNT_KEY_FILE=file");
    vec![
        // The client reads its files again until the deadline.
        key(
            "admin/client.key",
            &format!("{get} --command-timeout=100ms"),
        ),
        key("m1/server.key", get),
        key("authority/ca.key", "keystead cert admin ."),
        case(
            "file",
            &format!("{account:#}"),
            &jwt.secret,
            &format!("{google} keystead backup list gs://b"),
        ),
        jwt,
        case(
            "file",
            &format!("# created: today\n{age}\n"),
            age,
            "keystead backup verify admin --identity=file",
        ),
        case(
            "m1/keystead.yaml",
            &configuration,
            PASSWORD,
            "keystead snapshot restore none --config-file=m1/keystead.yaml",
        ),
        case(
            "m1/keystead.yaml",
            &configuration,
            PASSWORD,
            "keystead cert member . 127.0.0.1:1 --site=none",
        ),
        password("*\n", &format!("{get} --user=nobody --password-file=file")),
        password(&services, "keystead register --file=file --validate"),
        password("*\n", &format!("{s3} keystead backup list s3://b")),
        password("*\n", &format!("{azure} keystead backup list az://b")),
    ]
}

/// Returns all output. The words before `keystead` are environment variables.
fn run(site: &Deployment, line: &str) -> String {
    let (variables, words) = line.split_once("keystead ").expect("a command");
    let mut command = Command::new(keystead());
    command
        .env_clear()
        .envs(variables.split(' ').filter_map(|it| it.split_once('=')));
    let output = output_of(command.args(words.split(' ')).current_dir(site.path(".")));
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(!text.contains("Usage:"), "{line}: {text}");
    text
}
