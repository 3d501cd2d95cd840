//! Data directories that earlier releases wrote. `record-directory` makes the archives.

use std::fs;
use std::path::Path;
use std::process::Command;

use keystead_tests::{Server, keystead, output_of};

#[tokio::test]
async fn the_directories_of_earlier_releases_open_whole_below_member() {
    for commit in ["7da7f94", "2611bff", "c6b9220"] {
        let archive = format!("../tests/member/upgrade/directories/{commit}.tar.gz");
        let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(archive);
        let recorded = tempfile::tempdir().expect("a directory");
        output(
            Command::new("tar")
                .arg("-xzf")
                .arg(archive)
                .current_dir(&recorded),
        );
        let read =
            |name| fs::read_to_string(recorded.path().join(name)).expect("it is in the archive");

        let data = recorded.path().join("data");
        let mut server = Server::keystead_at(&data, &[]);
        for _ in ["the start that may move the files", "the next one"] {
            server.restart().await;
            let endpoint = format!("--endpoints={}", server.address());
            let ask = |command: &str| {
                output(
                    Command::new(keystead())
                        .arg(&endpoint)
                        .args(command.split(' ')),
                )
            };
            let responses = read("answers");
            let commands = responses.lines().filter_map(|line| line.strip_prefix("$ "));
            let repeated: String = commands
                .map(|command| format!("$ {command}\n{}", ask(command)))
                .collect();
            assert_eq!(repeated, responses, "{commit}");
            assert_eq!(
                ask("endpoint hashkv").split(',').nth(1),
                read("hashkv").lines().next(),
                "{commit}"
            );
            server.kill();
        }
        let names = fs::read_dir(&data).expect("the directory exists");
        let names: Vec<_> = names
            .map(|entry| entry.expect("a name").file_name())
            .collect();
        assert_eq!(names, ["member"], "{commit}");
    }
}

fn output(command: &mut Command) -> String {
    let output = output_of(command);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}
