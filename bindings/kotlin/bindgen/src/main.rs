//! Runs uniffi's generator on the native library, hides the generated code from users of the jar,
//! and removes from it what would keep a class loader alive. It first checks the names of the
//! methods. Maven calls it through `../native`.
//!
//! The Kotlin compiler checks the result: it refuses a declaration that is public without saying
//! so.

mod names;

use std::path::Path;
use std::{env, fs};

use anyhow::{Context as _, Result, bail, ensure};
use uniffi_bindgen::bindings::{GenerateOptions, TargetLanguage, generate};

/// The file that uniffi writes, by the package in the configuration and the name of the library.
const GENERATED: &str = "io/keystead/internal/uniffi/keystead_kotlin.kt";

/// The first words of the declarations that are public because they name no visibility.
const DECLARATIONS: [&str; 6] = ["class", "fun", "inline", "interface", "object", "open"];

/// uniffi keeps the status of a call in a thread-local object of JNA, through which every thread
/// that ever made a call would keep the class loader. A direct buffer belongs to the JDK. The
/// status is a byte, its padding, and a buffer of three 64-bit words.
const STATUS_IN_DIRECT_BUFFER: [(&str, &str); 4] = [
    ("UniffiRustCallStatus().size()", "32"),
    ("ThreadLocal<com.sun.jna.Memory>", "ThreadLocal<ByteBuffer>"),
    (
        "com.sun.jna.Memory(size.toLong()).also { it.clear() }",
        "ByteBuffer.allocateDirect(size)",
    ),
    (
        "Pointer = buffer.get()!!",
        "Pointer = Native.getDirectBufferPointer(buffer.get())",
    ),
];

fn main() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [sources, library, config, directory] = &arguments[..] else {
        bail!("usage: keystead-kotlin-bindgen SOURCES LIBRARY CONFIG DIRECTORY");
    };
    names::check(Path::new(sources))?;
    generate(GenerateOptions {
        languages: vec![TargetLanguage::Kotlin],
        source: library.into(),
        config_override: Some(config.into()),
        out_dir: directory.into(),
        ..GenerateOptions::default()
    })?;
    let file = Path::new(directory).join(GENERATED);
    let name = || file.display().to_string();
    let public = fs::read_to_string(&file).with_context(name)?;
    let mut code: String = public.split_inclusive('\n').map(make_internal).collect();
    for (old, new) in STATUS_IN_DIRECT_BUFFER {
        ensure!(code.contains(old), "{} lacks `{old}`", name());
        code = code.replace(old, new);
    }
    fs::write(&file, without_direct_mapping(&code)?).with_context(name)
}

/// Turns each `external fun` into a call through a function pointer of `Library.kt`. JNA's direct
/// mapping would hold a global reference to each method, and with it the class loader.
fn without_direct_mapping(code: &str) -> Result<String> {
    let lines = code.split_inclusive('\n');
    let code: String = lines
        .filter(|line| !line.contains("Native.register("))
        .collect();
    let mut parts = code.split("external fun ");
    let mut result = parts.next().unwrap_or_default().to_owned();
    let mut pointers = String::new();
    for part in parts {
        let (name, part) = part.split_once('(').context("a function has no name")?;
        let (parameters, part) = part.split_once("): ").context("a function has no type")?;
        let (returns, rest) = part.split_once('\n').context("the file is cut off")?;
        let named = parameters
            .split(',')
            .filter_map(|each| each.split_once(':'));
        let arguments: Vec<_> = named.map(|(name, _)| name.trim()).collect();
        let call = format!("{name}_pointer.call({})", arguments.join(", "));
        result += &format!("fun {name}({parameters}): {returns} = {call}\n{rest}");
        pointers += &format!(
            "private val {name}_pointer = io.keystead.internal.NativeFunction(\"{name}\")\n"
        );
    }
    Ok(result + "\n" + &pointers)
}

/// Adds `internal` to a line that begins a public top-level declaration. uniffi has no option for
/// this.
fn make_internal(line: &str) -> String {
    match line.split_once(' ') {
        Some(("public", rest)) => format!("internal {rest}"),
        Some((first, _)) if DECLARATIONS.contains(&first) => format!("internal {line}"),
        // An exported function begins on the last line of its comment.
        _ => line.replace("*/ fun ", "*/ internal fun "),
    }
}
