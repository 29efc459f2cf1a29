//! Bytes of a file that a person has saved → text. Pure.
//!
//! A file is UTF-8, unless its byte order mark names UTF-16, as editors and shells of Windows write it. No encoding is
//! guessed.

use std::borrow::Cow;
use std::io;

use encoding_rs::{Encoding, UTF_8};

/// The byte order mark. Text that was pasted or sent to the API may begin with it too.
pub const MARK: char = '\u{feff}';

/// The bytes are not text in a supported encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}; save it as UTF-8")]
pub struct Error {
    /// The line of the first byte that is wrong, from 1.
    pub line: usize,
    cause: &'static str,
}

/// The text, without a byte order mark.
///
/// # Errors
/// See [`struct@Error`].
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    checked(text, is_malformed)
}

/// The text with its byte order mark, for a file that is edited and written back.
///
/// # Errors
/// See [`struct@Error`].
pub fn transcode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    let encoding = Encoding::for_bom(bytes).map_or(UTF_8, |(encoding, _)| encoding);
    let (text, is_malformed) = encoding.decode_without_bom_handling(bytes);
    checked(text, is_malformed)
}

/// The text with U+FFFD in place of malformed bytes, for a format whose comments may hold any bytes.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

/// [`decode`] as a step of reading a file: `fs::read(path).and_then(text::of_file)`.
///
/// # Errors
/// Invalid data, with the line.
pub fn of_file(bytes: Vec<u8>) -> io::Result<String> {
    let invalid = |error: Error| io::Error::new(io::ErrorKind::InvalidData, format!("line {}: {error}", error.line));
    decode(&bytes).map(Cow::into_owned).map_err(invalid)
}

/// A PEM file as UTF-8 without byte order marks, which parsers need. Files that were joined have a mark each.
pub fn pem(bytes: Vec<u8>) -> Vec<u8> {
    decode_lossy(&bytes).replace(MARK, "").into_bytes()
}

fn checked(text: Cow<'_, str>, is_malformed: bool) -> Result<Cow<'_, str>, Error> {
    let (at, cause) = match text.find('\0') {
        _ if is_malformed => (text.find(char::REPLACEMENT_CHARACTER), "the file is not UTF-8 or UTF-16"),
        None => return Ok(text),
        at => (at, "the file contains a null byte, like UTF-32 or UTF-16 without a byte order mark"),
    };
    Err(Error { line: text[..at.unwrap_or_default()].split('\n').count(), cause })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_save_a_text_gives_that_text() {
        let text = "a: é\r\nb: 😀\u{fffd}\n";
        let marked = format!("{MARK}{text}");
        let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
        for bytes in [marked.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
            assert_eq!(decode(&bytes).unwrap(), text);
            assert_eq!(decode_lossy(&bytes), text);
            assert_eq!(transcode(&bytes).unwrap(), marked);
        }
        assert_eq!(decode(text.as_bytes()).unwrap(), text);
        assert_eq!(transcode(text.as_bytes()).unwrap(), text);
    }

    #[test]
    fn pem_loses_every_mark_and_may_have_any_bytes_in_a_comment() {
        assert_eq!(pem(format!("{MARK}a\n{MARK}b\n").into()), b"a\nb\n");
        assert_eq!(pem(b"# caf\xe9\na\n".into()), "# caf\u{fffd}\na\n".as_bytes());
    }

    #[test]
    fn another_encoding_is_refused_with_its_line_and_cause() {
        for (bytes, line, cause) in [
            (&b"a\ncaf\xe9\n"[..], 2, "not UTF-8"),
            (b"\xff\xfea\0\n\0b", 2, "not UTF-8"),
            (b"\xff\xfe\0\xd8a\0", 1, "not UTF-8"),
            (b"\xff\xfe\0\0a\0\0\0", 1, "UTF-32"),
            (b"a\0:\0", 1, "without a byte order mark"),
            (b"\0a\0:", 1, "without a byte order mark"),
        ] {
            for error in [decode(bytes).unwrap_err(), transcode(bytes).unwrap_err()] {
                assert!(error.line == line && error.to_string().contains(cause), "{bytes:?}: {error:?}");
            }
        }
    }
}
