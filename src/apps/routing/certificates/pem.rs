//! The blocks of a PEM file, as people save and join them. Pure.

use base64::prelude::{BASE64_STANDARD, Engine as _};

const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";
const LINE: usize = 64;

/// What stands between `BEGIN` and `END`.
pub(crate) struct Block {
    pub(crate) label: String,
    /// Absent if the block has no end, or is not Base64.
    pub(crate) der: Option<Vec<u8>>,
    pub(crate) is_encrypted: bool,
}

/// The blocks of a file. Text around them, the kind of line break and a missing one between them do not matter.
pub(crate) fn blocks(file: &[u8]) -> Vec<Block> {
    let file = bko_base::text::pem(file.to_vec());
    String::from_utf8_lossy(&file).split(BEGIN).skip(1).map(block).collect()
}

fn block(text: &str) -> Block {
    let (label, rest) = text.split_once(DASHES).unwrap_or_default();
    let body = rest.split_once(&format!("{DASHES}END {label}{DASHES}")).map(|(body, _)| body);
    Block {
        label: label.to_owned(),
        der: body.and_then(|body| BASE64_STANDARD.decode(body.split_whitespace().collect::<String>()).ok()),
        is_encrypted: label.starts_with("ENCRYPTED") || body.is_some_and(|body| body.contains("4,ENCRYPTED")),
    }
}

/// One block, in the form that every parser reads.
pub(crate) fn encode(label: &str, der: &[u8]) -> String {
    let body = BASE64_STANDARD.encode(der);
    let lines: Vec<_> = body.as_bytes().chunks(LINE).map(String::from_utf8_lossy).collect();
    format!("{BEGIN}{label}{DASHES}\n{}\n{DASHES}END {label}{DASHES}\n", lines.join("\n"))
}
