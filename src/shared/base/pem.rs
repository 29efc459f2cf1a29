//! PEM text ↔ its blocks. Pure.

pub use ::pem::Pem;
use ::pem::{EncodeConfig, LineEnding};

/// The label of a certificate's block.
pub const CERTIFICATE: &str = "CERTIFICATE";

/// The blocks of a file, or `None` if one is damaged or truncated. Text around them is ignored.
pub fn parse(file: &[u8]) -> Option<Vec<Pem>> {
    let text = crate::text::decode_lossy(file);
    // The library reads what precedes an empty line as headers, which only an encrypted key has. Pasting adds such lines.
    let text = if text.contains("Proc-Type:") { text } else { text.replace('\n', " ").into() };
    // It also skips a last block that has no end.
    ::pem::parse_many(&*text).ok().filter(|blocks| blocks.len() == text.matches("-----BEGIN ").count())
}

/// One block, with lines of 64 characters that end in LF.
pub fn encode(label: &str, der: &[u8]) -> String {
    ::pem::encode_config(&Pem::new(label, der), EncodeConfig::new().set_line_ending(LineEnding::LF))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_is_written_in_one_form_and_read_in_any_unless_it_is_truncated() {
        let (block, text) = (Pem::new("A", [0; 51]), encode("A", &[0; 51]));
        assert_eq!(text, format!("-----BEGIN A-----\n{}\nAAAA\n-----END A-----\n", "A".repeat(64)));
        for line_break in ["\n", "\r\n", "\n\n", "\n  ", ""] {
            let file = format!("\u{feff}{}", text.replace('\n', line_break)).repeat(2);
            assert_eq!(parse(file.as_bytes()), Some(vec![block.clone(); 2]), "{line_break:?}");
        }
        assert_eq!(parse(format!("{text}{}", &text[..40]).as_bytes()), None);
    }
}
