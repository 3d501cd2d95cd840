//! `txn`: runs a transaction that it reads from the standard input, in etcdctl's format. The input
//! has three lists: the comparisons, the operations if all of them hold, and the operations
//! otherwise. An empty line ends each list.

use std::ffi::OsString;
use std::io::{BufRead, IsTerminal, stdin};
use std::os::unix::ffi::OsStringExt;

use clap::{Args, CommandFactory, FromArgMatches, Parser};
use keystead_client::{self as client, Compare, Op, Relation};
use keystead_config::Defaults;

use crate::command_error::{CommandError, Exit, Result};
use crate::commands::del::Del;
use crate::commands::get::Get;
use crate::commands::put::{Put, no_value};
use crate::context::{Context, lease_id};
use crate::go_format::{split_words, trim_line, unquote};
use crate::output::response::Response;
use crate::pflag::with_pflag_rules;

/// Runs a transaction from the standard input
#[derive(Args)]
#[command(after_help = "\
The input has three lists, each ended by an empty line: first the comparisons, one per line; then the operations to run if all
comparisons hold; then the operations to run otherwise. Comparisons use version, create, mod, value or lease with =, !=, < or >.
Operations are put, get and del.

Example: keystead txn <<END
mod(\"greeting\") > \"0\"

put greeting hello --prev-kv

put greeting \"hello, world\"
get greeting

END")]
pub struct Txn {
    /// Prompt for each list
    #[arg(long, short)]
    interactive: bool,
    #[arg(hide = true, num_args = 0..)]
    args: Vec<OsString>,
}

impl Txn {
    pub async fn run(self, context: Context) -> Result<()> {
        if !self.args.is_empty() {
            return Err(CommandError::arguments(
                "txn command does not accept argument",
            ));
        }
        let txn = self.read(&context, &mut stdin().lock()).await?;
        // A person, and a script for etcdctl, may wait for the result before closing the input.
        if context.defaults == Defaults::Keystead && !self.interactive && !stdin().is_terminal() {
            refuse_rest(stdin().lock())?;
        }
        let result = context.client.txn(txn).await?;
        context.print(&Response::Txn(&result))
    }

    async fn read(&self, context: &Context, input: &mut impl BufRead) -> Result<client::Txn> {
        let prompt = |args: &str| match self.interactive {
            true => context.printer.etcdctl_line(args),
            false => Ok(()),
        };
        prompt("compares:")?;
        let compares: Result<Vec<_>> = paragraph(input)?.iter().map(|line| compare(line)).collect();
        let compares = compares?;
        prompt("success requests (get, put, del):")?;
        let then = operations(&paragraph(input)?, context.defaults).await?;
        prompt("failure requests (get, put, del):")?;
        let otherwise = operations(&paragraph(input)?, context.defaults).await?;
        Ok(client::Txn::when(compares).then(then).otherwise(otherwise))
    }
}

fn invalid(message: impl Into<String>) -> CommandError {
    CommandError::new(Exit::InvalidInput, message)
}

/// Reads lines up to an empty one, and trims white space around them. Keys and values may contain
/// any bytes.
fn paragraph(input: &mut impl BufRead) -> Result<Vec<Vec<u8>>> {
    let mut lines = Vec::new();
    loop {
        let mut line = Vec::new();
        let read = input.read_until(b'\n', &mut line);
        read.map_err(|error| invalid(error.to_string()))?;
        if !line.ends_with(b"\n") {
            return Err(invalid(
                "EOF: each of the three lists ends with an empty line",
            ));
        }
        match trim_line(&line) {
            b"" => return Ok(lines),
            line => lines.push(line.to_owned()),
        }
    }
}

/// Refuses text after the last list. One empty line too many moves operations there.
fn refuse_rest(input: impl BufRead) -> Result<()> {
    for line in input.split(b'\n') {
        if !trim_line(&line.map_err(|error| invalid(error.to_string()))?).is_empty() {
            return Err(invalid(
                "text follows the third list; end each list with exactly one empty line, and run one txn for each transaction",
            ));
        }
    }
    Ok(())
}

/// Splits text at the first byte for which `is_end` returns true. That byte is dropped.
fn cut(text: &[u8], is_end: impl Fn(&u8) -> bool) -> Option<(&[u8], &[u8])> {
    let end = text.iter().position(is_end)?;
    Some((&text[..end], &text[end + 1..]))
}

/// Parses a comparison such as `mod("key") > "0"`.
fn compare(bytes: &[u8]) -> Result<Compare> {
    let line = String::from_utf8_lossy(bytes);
    let malformed = || invalid(format!("malformed comparison: {line}"));
    let (target, rest) = cut(bytes, |byte| *byte == b'(').ok_or_else(malformed)?;
    let (key, rest) = unquote(rest.trim_ascii_start()).ok_or_else(malformed)?;
    let rest = rest.strip_prefix(b")").ok_or_else(malformed)?;
    let (relation, rest) =
        cut(rest.trim_ascii_start(), u8::is_ascii_whitespace).ok_or_else(malformed)?;
    let (value, rest) = unquote(rest.trim_ascii_start()).ok_or_else(malformed)?;
    if !rest.is_empty() {
        return Err(invalid(format!(
            "malformed comparison: {line} (text follows the value; put each comparison on a line of its own)"
        )));
    }
    let relation = match relation {
        b"=" => Relation::Equal,
        b"!=" => Relation::NotEqual,
        b">" => Relation::Greater,
        b"<" => Relation::Less,
        _ => return Err(malformed()),
    };
    let text = || String::from_utf8_lossy(&value);
    let unreadable = || invalid(format!("invalid txn compare request: {line}"));
    let number = || text().parse::<i64>().map_err(|_| unreadable());
    Ok(match target {
        b"ver" | b"version" => Compare::version(key, relation, number()?),
        b"c" | b"create" => Compare::create_revision(key, relation, number()?),
        b"m" | b"mod" => Compare::mod_revision(key, relation, number()?),
        b"lease" => Compare::lease(key, relation, lease_id(&text()).map_err(|_| unreadable())?),
        b"val" | b"value" => Compare::value(key, relation, value),
        _ => {
            let target = String::from_utf8_lossy(target);
            let message = format!("malformed comparison: {line} (unknown target {target})");
            return Err(invalid(message));
        }
    })
}

/// An operation of the transaction.
#[derive(Parser)]
#[command(
    no_binary_name = true,
    disable_help_flag = true,
    disable_help_subcommand = true
)]
enum Operation {
    Put(Put),
    Get(Get),
    Del(Del),
}

async fn operations(lines: &[Vec<u8>], defaults: Defaults) -> Result<Vec<Op>> {
    let mut operations = Vec::with_capacity(lines.len());
    for line in lines {
        operations.push(operation(line, defaults).await?);
    }
    Ok(operations)
}

async fn operation(bytes: &[u8], defaults: Defaults) -> Result<Op> {
    let line = String::from_utf8_lossy(bytes);
    let args = split_words(bytes).ok_or_else(|| invalid("invalid quoted string"))?;
    if args.len() < 2 {
        return Err(invalid(format!("invalid txn compare request: {line}")));
    }
    let args = args.into_iter().map(OsString::from_vec);
    let read = with_pflag_rules(Operation::command()).try_get_matches_from(args);
    let read = read.and_then(|matches| Operation::from_arg_matches(&matches));
    match read.map_err(|_| invalid(format!("invalid txn request: {line}")))? {
        Operation::Put(put) => Ok(Op::Put(put.put(no_value)?)),
        Operation::Get(get) => Ok(Op::Range(get.range()?)),
        Operation::Del(del) => Ok(Op::Delete(del.delete(defaults).await?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use keystead_client::{Delete, KeyRange, Range};

    #[test]
    fn comparisons_are_parsed_as_in_etcdctl() {
        for (line, expected) in [
            (
                r#"mod("key1") > "0""#,
                Compare::mod_revision("key1", Relation::Greater, 0),
            ),
            (
                r#"m( "a b" ) = "7""#,
                Compare::mod_revision("a b", Relation::Equal, 7),
            ),
            (
                r#"value("k") != "v\x00""#,
                Compare::value("k", Relation::NotEqual, "v\0"),
            ),
            (
                r#"ver(`k`) < "2""#,
                Compare::version("k", Relation::Less, 2),
            ),
            (
                r#"create("k")  =  "-1""#,
                Compare::create_revision("k", Relation::Equal, -1),
            ),
            (
                r#"lease("k") = "ff""#,
                Compare::lease("k", Relation::Equal, 255),
            ),
        ] {
            // Go's scanner allows white space before a quoted word but not after it.
            let read = compare(line.replace("\" )", "\")").as_bytes());
            assert_eq!(read.expect("a valid comparison"), expected, "{line}");
        }
    }

    #[test]
    fn invalid_comparisons_are_refused() {
        for line in [
            "mod",
            r#"mod("k")"#,
            r#"mod(k) > "0""#,
            r#"mod("k") > 0"#,
            r#"mod("k") >= "0""#,
            r#"mod("k")>"0""#,
            r#"mod("k") > "many""#,
            r#"mod("k") > "0" && mod("l") > "0""#,
            r#"size("k") > "0""#,
            r#"lease("k") = "xyz""#,
        ] {
            assert!(compare(line.as_bytes()).is_err(), "{line}");
        }
    }

    #[tokio::test]
    async fn operations_are_commands_with_their_options() {
        let lines = [
            r#"put key1 "over write" --lease=1f"#,
            "get key --prefix",
            "del 'a b' --prev-kv",
        ];
        let read = operations(
            &lines.map(|line| line.as_bytes().to_vec()),
            Defaults::Keystead,
        )
        .await
        .expect("valid operations");
        let expected = [
            Op::Put(client::Put {
                lease: 31,
                ..client::Put::new("key1", "over write")
            }),
            Op::Range(Range::new(KeyRange::prefix("key"))),
            Op::Delete(Delete {
                prev_kv: true,
                ..Delete::new(KeyRange::key("a b"))
            }),
        ];
        assert_eq!(read, expected);
        for line in [
            "get",
            "put k",
            "put k hello world",
            "put k \"open",
            "move a b",
            "get k --no-such",
            "put k \"\\q\"",
        ] {
            assert!(
                operation(line.as_bytes(), Defaults::Etcd).await.is_err(),
                "{line}"
            );
        }
    }

    #[tokio::test]
    async fn keys_and_values_may_be_any_bytes() {
        let read = operation(b"put k\xff \"v\xfe\"", Defaults::Keystead)
            .await
            .expect("a valid operation");
        assert_eq!(
            read,
            Op::Put(client::Put::new(&b"k\xff"[..], &b"v\xfe"[..]))
        );
        assert_eq!(
            compare(b"ver(\"k\xff\") = \"0\"").expect("a valid comparison"),
            Compare::version(&b"k\xff"[..], Relation::Equal, 0)
        );
    }

    #[test]
    fn a_list_ends_with_an_empty_line() {
        let mut input = "\u{feff}one\n  two \r\n \nthree".as_bytes();
        assert_eq!(
            paragraph(&mut input).expect("the list is complete"),
            [b"one", b"two"]
        );
        assert!(paragraph(&mut input).is_err());
    }
}
