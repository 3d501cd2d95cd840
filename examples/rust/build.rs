//! Turns the Rust snippets and the table of docs/rust.md into statements for `manual.rs`.

use std::path::Path;
use std::{env, fs};

const PAGE: &str = "../../docs/rust.md";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed={PAGE}");
    let page = fs::read_to_string(PAGE)?.replace("\"http://127.0.0.1:2379\"", "crate::url()");
    let blocks = page.split("```").filter_map(|it| it.strip_prefix("rust"));
    let calls = page.lines().skip_while(|line| !line.starts_with("|---"));
    let calls = calls.filter_map(|row| row.strip_suffix("` |")?.rsplit('`').next());
    let blocks = String::from_iter(blocks.map(statement));
    let calls = String::from_iter(calls.map(|call| format!("let _ = {call}.await?;\n")));
    let file = Path::new(&env::var("OUT_DIR")?).join("snippets.rs");
    Ok(fs::write(file, format!("{{ {blocks} {calls} }}"))?)
}

/// A program or a test gets a module and a thread, so that it has only its own imports and runtime.
/// The configuration snippet gets its key, and a test of its reloading.
fn statement(block: &str) -> String {
    if block.contains("config/app.json") {
        let check = "check_reloading(&client, || config.current().workers).await?;";
        return format!("{{ edit(&client, EDITS.lines().take(1)).await?; {block} {check} }}\n");
    }
    let function = block.split_once("async fn ");
    let Some((name, _)) = function.and_then(|(_, rest)| rest.split_once('(')) else {
        return format!("{{ {block} }}\n");
    };
    let items = block
        .replace("tokio::test", "tokio::main")
        .replace("async fn", "pub async fn");
    format!(
        "mod {name} {{ {items} }} std::thread::spawn({name}::{name}).join().expect(\"no panic\")?;\n"
    )
}
