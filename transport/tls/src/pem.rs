//! Splits a PEM file into its blocks. Unlike rustls's reader, it keeps blocks of every label.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

pub(crate) struct Block {
    /// In a file that has lost its line breaks, this contains the data. No error may quote it.
    pub(crate) label: String,
    pub(crate) is_encrypted: bool,
    line: usize,
    base64: String,
    is_complete: bool,
}

/// Text between blocks is ignored.
pub(crate) fn blocks(file: &[u8]) -> Vec<Block> {
    let mut blocks = Vec::new();
    for (line, text) in (1..).zip(String::from_utf8_lossy(file).lines()) {
        let label = |marker| text.trim_end().strip_prefix(marker)?.strip_suffix("-----");
        if let Some(label) = label("-----BEGIN ") {
            blocks.push(Block {
                label: label.to_owned(),
                is_encrypted: label.starts_with("ENCRYPTED"),
                line,
                base64: String::new(),
                is_complete: false,
            });
        } else if let Some(block) = blocks.last_mut().filter(|block| !block.is_complete) {
            if label("-----END ") == Some(&block.label) {
                block.is_complete = true;
            } else if text.contains(':') && block.base64.is_empty() {
                block.is_encrypted |= text.contains("ENCRYPTED");
            } else {
                block.base64.extend(text.split_ascii_whitespace());
            }
        }
    }
    blocks
}

impl Block {
    pub(crate) fn decode(&self) -> Result<Vec<u8>, String> {
        let damaged = |how| format!("the PEM block in line {} {how}", self.line);
        if self.label.contains("-----") {
            return Err(damaged("has lost its line breaks"));
        }
        if !self.is_complete {
            return Err(damaged("is cut off: its END line is missing"));
        }
        STANDARD
            .decode(&self.base64)
            .map_err(|_| damaged("is not valid base64"))
    }
}
