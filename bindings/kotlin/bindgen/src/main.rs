//! Runs uniffi's generator on the native library, and hides the generated code from users of the jar. Maven calls it through `../native`.

use std::path::Path;
use std::{env, fs};

use anyhow::{Context as _, Result, bail};
use uniffi_bindgen::bindings::{GenerateOptions, TargetLanguage, generate};

/// The file that uniffi writes, by the package in the configuration and the name of the library.
const GENERATED: &str = "io/keystead/internal/uniffi/keystead_kotlin.kt";

/// The first words of the declarations that are public because they name no visibility.
const DECLARATIONS: [&str; 6] = ["class", "fun", "inline", "interface", "object", "open"];

fn main() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [library, config, directory] = &arguments[..] else {
        bail!("usage: keystead-kotlin-bindgen LIBRARY CONFIG DIRECTORY");
    };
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
    let internal: String = public.split_inclusive('\n').map(make_internal).collect();
    fs::write(&file, internal).with_context(name)
}

/// Adds `internal` to a line that begins a public top-level declaration. uniffi has no option for this.
fn make_internal(line: &str) -> String {
    match line.split_once(' ') {
        Some(("public", rest)) => format!("internal {rest}"),
        Some((first, _)) if DECLARATIONS.contains(&first) => format!("internal {line}"),
        // An exported function begins on the last line of its comment.
        _ => line.replace("*/ fun ", "*/ internal fun "),
    }
}
