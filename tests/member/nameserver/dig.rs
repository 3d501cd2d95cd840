//! Asks a nameserver with BIND's `dig`, which checks the form of every response.

use std::net::SocketAddr;
use std::path::PathBuf;

use tokio::process::Command;

use super::process::Nameserver;
use super::programs::installed;

pub struct Dig(PathBuf);

impl Dig {
    pub fn installed() -> Option<Dig> {
        installed("dig").map(Dig)
    }

    /// What dig prints for these arguments, which are separated by spaces.
    pub async fn output(&self, nameserver: &Nameserver, words: &str) -> String {
        self.output_of(nameserver.dns, words).await
    }

    /// The same from any server.
    pub async fn output_of(&self, server: SocketAddr, words: &str) -> String {
        let (server, port) = (format!("@{}", server.ip()), server.port().to_string());
        let mut command = Command::new(&self.0);
        command.args(["-r", &server, "-p", &port, "+time=30", "+tries=3"]);
        let output = command.args(words.split(' ')).output().await;
        let output = output.expect("dig runs");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let is_sound = !text.contains("malformed") && !text.contains("extra bytes");
        assert!(output.status.success() && is_sound, "{words}: {text}");
        text
    }

    /// The status, the flags `aa`, `tc` and `ra`, and the sorted records of each section. A record
    /// of the authority section begins with `^` and an additional one with `+`. An SOA record is
    /// shown without its data.
    pub async fn ask(&self, nameserver: &Nameserver, words: &str) -> Vec<String> {
        let text = self.output(nameserver, words).await;
        let between = |start: &str, end: char| {
            let rest = text.split_once(start).and_then(|it| it.1.split(end).next());
            rest.unwrap_or_else(|| panic!("{words}: {text}"))
        };
        let flags = between(";; flags:", ';').split(' ');
        let mut head = vec![between("status: ", ',')];
        head.extend(flags.filter(|it| ["aa", "tc", "ra"].contains(it)));
        let mut lines = vec![head.join(" ")];
        for (section, mark) in [("ANSWER", ""), ("AUTHORITY", "^"), ("ADDITIONAL", "+")] {
            let title = format!(";; {section} SECTION:");
            let records = text.lines().skip_while(|it| *it != title).skip(1);
            let records = records.take_while(|it| !it.is_empty());
            let mut records: Vec<_> = records.map(|it| mark.to_owned() + &shorten(it)).collect();
            records.sort();
            lines.extend(records);
        }
        lines
    }

    /// Checks questions and their answers, in the form of [`Dig::ask`].
    pub async fn check(&self, nameserver: &Nameserver, table: &[(&str, &[&str])]) {
        for (words, expected) in table {
            assert_eq!(self.ask(nameserver, words).await, *expected, "dig {words}");
        }
    }
}

fn shorten(record: &str) -> String {
    let mut words: Vec<_> = record.split_whitespace().filter(|it| *it != "IN").collect();
    if words[2] == "SOA" {
        words.truncate(3);
    }
    words.join(" ")
}
