//! `keystead template`: when it writes and reloads, and what it does while something fails.
//! `recipes` runs it with nginx and Traefik.

use std::fs;

use keystead_client::{Access, Client, KeyRange, Op, Permission, Put, Txn};
use keystead_tests::{Kind, Process, Server, eventually, keystead, skip};
use rustix::fs::{XattrFlags, getxattr, removexattr, setxattr};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::nameserver::programs::recipe;
use crate::nameserver::{add, client, delete, on_each};

const LIST: &str = "{{ service('services/api') | map(attribute='address') | join(' ') }}\n";
/// A reload command that appends the file to `reloaded`, and fails while `broken` exists.
const RELOAD: &str = r#"cd "$0" && test ! -e broken && cat file >> reloaded"#;

/// A directory with the files `template` and `file`.
struct Directory(TempDir);

impl Directory {
    fn with(template: impl AsRef<[u8]>) -> Directory {
        let directory = tempfile::Builder::new().prefix("a földer ").tempdir();
        let directory = Directory(directory.expect("a temporary directory"));
        directory.write("template", template);
        directory
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path(name), content).expect("it can be written");
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    async fn shows(&self, name: &str, text: &str) {
        eventually(text, async || (self.read(name) == text).then_some(())).await;
    }

    /// Starts the command with the template and these words.
    fn run(&self, server: &Server, words: &[&str]) -> Process {
        let endpoints = format!("--endpoints={}", server.address());
        let start = [&endpoints, "template", &self.path("template")];
        Process::start(keystead(), &[&start, words].concat())
    }

    /// Starts it with the file and [`RELOAD`].
    fn follow(&self, server: &Server, options: &[&str]) -> Process {
        let rest = [&self.path("file"), "--", "sh", "-c", RELOAD, &self.path("")];
        self.run(server, &[options, &rest].concat())
    }
}

async fn put(client: &Client, key: &str, value: &str) {
    let put = client.put(key.to_owned(), value.to_owned());
    put.await.expect("a write");
}

#[tokio::test]
async fn the_recipes_send_no_plain_text_to_an_endpoint_that_requires_tls() {
    on_each(async |server| {
        let client = client(server);
        let render = async |marker| {
            let directory = Directory::with(recipe(marker));
            let mut command = directory.run(server, &[&directory.path("file"), "--once"]);
            assert!(command.ended().await.success());
            directory.read("file")
        };
        for (address, metadata) in [
            ("10.0.0.1:80", Value::Null),
            ("10.0.0.2:80", json!({"secure": false})),
            ("10.0.0.3:8443", json!({"secure": true})),
            ("10.0.0.4:8443", json!({"secure": "True"})),
            ("https://10.0.0.5", Value::Null),
        ] {
            let entry = json!({"Addr": address, "Metadata": metadata}).to_string();
            let key = format!("services/api/{}", address.replace('/', ""));
            put(&client, &key, &entry).await;
        }

        let traefik = render("loadBalancer").await;
        let urls = Vec::from_iter(traefik.split('"').filter(|it| it.contains("://")));
        let expected = "http://10.0.0.1:80 http://10.0.0.2:80 \
            https://10.0.0.3:8443 https://10.0.0.4:8443 https://10.0.0.5:443";
        assert_eq!(urls.join(" "), expected);
        let nginx = render("| nginx").await;
        let servers = Vec::from_iter(nginx.split(' ').filter(|it| it.starts_with("10.")));
        assert_eq!(servers, ["10.0.0.1:80", "10.0.0.2:80"]);
    })
    .await;
}

#[tokio::test]
async fn the_file_follows_a_service_and_stays_through_an_outage() {
    on_each(async |server| {
        add(&client(server), "api", "a:1", Value::Null).await;
        let directory = Directory::with(LIST);
        let mut command = directory.follow(server, &[]);
        directory.shows("reloaded", "a:1\n").await;
        command.logs("ran the reload command").await;

        server.kill();
        command.logs("cannot read").await;
        command.signal(Signal::TERM);
        assert!(command.ended().await.success());
        assert!(
            !directory
                .follow(server, &["--once"])
                .ended()
                .await
                .success()
        );
        let command = directory.follow(server, &[]);
        command.logs("cannot read").await;
        assert_eq!(directory.read("file"), "a:1\n");

        server.restart().await;
        command.logs("the file is current").await;
        let client = &client(server);
        add(client, "api/nested", "c:1", Value::Null).await;
        add(client, "api", "b:1", Value::Null).await;
        directory.shows("reloaded", "a:1\na:1 b:1\n").await;
        delete(client, "api/a:1").await;
        directory.shows("reloaded", "a:1\na:1 b:1\nb:1\n").await;
    })
    .await;
}

#[tokio::test]
async fn keys_that_change_together_appear_together_even_if_they_never_settle() {
    on_each(async |server| {
        let client = &client(server);
        let directory = Directory::with("{{ key('a') }} {{ key(key('pointer')) }}\n");
        let command = directory.follow(server, &["--settle=20ms"]);
        command.logs("does not exist").await;
        put(client, "pointer", "b").await;
        let mut number = 0;
        eventually("ten renderings", async || {
            for _ in 0..20 {
                number += 1;
                let puts = ["a", "b"].map(|key| Op::Put(Put::new(key, number.to_string())));
                client
                    .txn(Txn::default().then(puts))
                    .await
                    .expect("a write");
            }
            (directory.read("reloaded").lines().count() >= 10).then_some(())
        })
        .await;
        directory
            .shows("file", &format!("{number} {number}\n"))
            .await;
        drop(command);
        for line in directory.read("reloaded").lines() {
            assert!(line.split_once(' ').is_some_and(|(a, b)| a == b), "{line}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_change_waits_for_the_time_to_settle_and_sighup_reads_the_template_again() {
    let server = &Server::keystead().await;
    let client = &client(server);
    let directory = Directory::with("{{ key('a', default='none') }}\n");
    let command = directory.follow(server, &["--settle=1h"]);
    directory.shows("reloaded", "none\n").await;
    put(client, "a", "1").await;
    directory.write("template", "\n{% if %}");
    command.signal(Signal::HUP);
    command.logs("template:2: syntax error").await;
    put(client, "a", "2").await;
    let utf_16 = "\u{feff}é {{ key('a') }}\r\n".encode_utf16();
    directory.write(
        "template",
        Vec::from_iter(utf_16.flat_map(u16::to_le_bytes)),
    );
    command.signal(Signal::HUP);
    directory.shows("reloaded", "none\né 2\r\n").await;
}

#[tokio::test]
async fn a_failed_reload_is_repeated_until_it_succeeds_even_by_the_next_process() {
    let server = &Server::keystead().await;
    let directory = Directory::with("text\n");
    directory.write("broken", "");
    let mut once = directory.follow(server, &["--once"]);
    assert_eq!(once.ended().await.code(), Some(1));
    assert_eq!(directory.read("file"), "text\n");

    let file = directory.path("file");
    let hanging = [
        &file,
        "--once",
        "--reload-timeout=50ms",
        "--",
        "sleep",
        "600",
    ];
    directory.run(server, &hanging).logs("was killed").await;

    let command = directory.follow(server, &[]);
    command.logs("the reload command failed").await;
    fs::remove_file(directory.path("broken")).expect("it exists");
    command.logs("the file is current").await;
    assert!(
        directory
            .follow(server, &["--once"])
            .ended()
            .await
            .success()
    );
    assert_eq!(directory.read("reloaded"), "text\n");
}

#[tokio::test]
async fn a_text_that_the_check_refuses_never_replaces_the_file() {
    let server = &Server::keystead().await;
    let client = &client(server);
    let directory = Directory::with("{{ key('workers') }}\n");
    let check = r#"--check-command=grep -qx '[0-9]*' "$1""#;
    put(client, "workers", "4").await;
    let command = directory.follow(server, &[check]);
    directory.shows("reloaded", "4\n").await;
    put(client, "workers", "four").await;
    command.logs("the check command failed").await;
    assert_eq!(
        directory
            .follow(server, &[check, "--once"])
            .ended()
            .await
            .code(),
        Some(1)
    );
    assert_eq!(directory.read("file"), "4\n");

    put(client, "workers", "5").await;
    command.logs("the file is current").await;
    assert_eq!(directory.read("reloaded"), "4\n5\n");
    assert_eq!(fs::read_dir(&directory.0).expect("it exists").count(), 3);
    let without_file = directory.follow(server, &["--check-command=nginx -t"]);
    without_file.logs("whose path is $1").await;
}

#[tokio::test]
async fn a_value_that_cannot_be_rendered_keeps_the_last_good_file() {
    let server = &Server::keystead().await;
    let client = &client(server);
    let directory = Directory::with("{{ key('title') }} {{ key('wipe', default='no') | bool }}\n");
    put(client, "title", "Shop").await;
    let command = directory.follow(server, &[]);
    directory.shows("reloaded", "Shop false\n").await;
    put(client, "wipe", "disabled").await;
    command.logs("template:1: the text is not a boolean").await;
    put(client, "title", "Shop\ndebug: true").await;
    command.logs("template:1: the value has a line break").await;
    assert_eq!(directory.read("file"), "Shop false\n");

    put(client, "wipe", "off").await;
    put(client, "title", "Store").await;
    let reloaded = "Shop false\nStore false\n";
    directory.shows("reloaded", reloaded).await;
}

#[tokio::test]
#[ignore = "needs POSIX ACLs"]
async fn a_new_file_has_the_acl_of_the_old_one_and_not_that_of_its_directory() {
    let server = &Server::keystead().await;
    let directory = Directory::with("{{ key('secret') }}");
    let file = directory.path("file");
    // Version 2, then the tag, permissions and id of the owner, one more user, the group, the mask
    // and others.
    let entries = [
        (1, 6, !0),
        (2, 4, 12345),
        (4, 0, !0),
        (16, 4, !0),
        (32, 0, !0),
    ];
    let words = entries
        .into_iter()
        .flat_map(|(tag, permissions, id): (u32, u32, u32)| [tag | permissions << 16, id]);
    let acl = Vec::from_iter([2].into_iter().chain(words).flat_map(u32::to_le_bytes));
    let set = |path: &str, name: &str| setxattr(path, name, &acl, XattrFlags::empty());
    let acl_after_change = async |secret| {
        put(&client(server), "secret", secret).await;
        assert!(
            directory
                .run(server, &[&file, "--once"])
                .ended()
                .await
                .success()
        );
        let mut read = [0; 100];
        let length = getxattr(&file, "system.posix_acl_access", &mut read).ok();
        length.map(|length| read[..length].to_vec())
    };
    directory.write("file", "");
    if set(&directory.path(""), "system.posix_acl_default").is_err() {
        return skip("the temporary directory has no POSIX ACLs");
    }
    assert_eq!(acl_after_change("one").await, None);
    removexattr(directory.path(""), "system.posix_acl_default").expect("it was set");
    set(&file, "system.posix_acl_access").expect("ACLs work here");
    assert_eq!(acl_after_change("two").await.as_ref(), Some(&acl));
}

#[tokio::test]
async fn a_shell_reads_a_quoted_value_back() {
    let server = &Server::keystead().await;
    let value = "it's $(echo run) `echo run` \"\\\n; é";
    put(&client(server), "value", value).await;
    let directory = Directory::with("printf %s {{ key('value') | shell }}\n");
    let file = directory.path("file");
    let mut command = directory.run(server, &[&file, "--once", "--", "sh", &file]);
    assert!(command.ended().await.success());
    assert_eq!(command.log(), value);
}

#[tokio::test]
async fn what_needs_an_operator_ends_the_start_and_leaves_the_file() {
    let server = &Server::start(Kind::Keystead, &["--bcrypt-cost", "4"], &[]).await;
    let server = server.as_ref().expect("Keystead is there");
    let client = client(server);
    add(&client, "api", "a:1", Value::Null).await;
    for name in ["root", "proxy"] {
        client.add_user(name, "secret").await.expect("a user");
        client.add_role(name).await.expect("a role");
        client.grant_role(name, name).await.expect("a grant");
    }
    let reading = Permission {
        access: Access::Read,
        keys: KeyRange::prefix("services/api/"),
    };
    client
        .grant_permission("proxy", reading)
        .await
        .expect("a grant");
    client.enable_auth().await.expect("root exists");

    let directory = Directory::with(LIST);
    directory.write("file", "old");
    let [file, template, lost] = ["file", "template", "none/file"].map(|it| directory.path(it));
    let table: [(&str, &[&str], i32, &str); 8] = [
        (LIST, &[], 0, "a:1\n"),
        (
            "{{ key('secret', default='') }}",
            &[&file],
            1,
            "cannot read \"secret\": etcdserver: permission denied",
        ),
        (
            "\n{{ servce('a') }}",
            &[&file],
            1,
            "template:2: unknown function",
        ),
        (
            "{{ key('services/api/none') }}",
            &[&file, "--once"],
            1,
            "does not exist",
        ),
        (LIST, &[&lost], 6, "cannot write"),
        (LIST, &[&template], 128, "would replace its template"),
        (LIST, &[&file, "--mode=999"], 1, "an octal number"),
        (LIST, &[&file, "--", "echo a b"], 127, "argument separately"),
    ];
    for (text, words, code, cause) in table {
        directory.write("template", text);
        let options = ["--user=proxy:secret", "--command-timeout=60s"];
        let mut command = directory.run(server, &[&options, words].concat());
        assert_eq!(command.ended().await.code(), Some(code), "{cause}");
        assert!(command.log().contains(cause), "{cause}");
    }
    assert_eq!(directory.read("file"), "old");
}
