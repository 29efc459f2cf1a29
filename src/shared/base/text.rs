//! Bytes of a file that a person has saved → text. Pure.
//!
//! Editors and shells of Windows write a byte order mark, or UTF-16. An encoding of one byte cannot be told from
//! another, so none is guessed.

use std::borrow::Cow;
use std::io;

/// The byte order mark.
pub const MARK: char = '\u{feff}';

/// The bytes are neither UTF-8 nor UTF-16.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the file is not UTF-8 or UTF-16; save it as UTF-8")]
pub struct Error {
    /// The line of the first byte that is wrong, from 1.
    pub line: usize,
}

/// The text, without a byte order mark.
///
/// # Errors
/// See [`struct@Error`].
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    Ok(match transcode(bytes)? {
        Cow::Borrowed(text) => text.trim_start_matches(MARK).into(),
        Cow::Owned(text) => text.trim_start_matches(MARK).to_owned().into(),
    })
}

/// [`decode`] as a step of reading a file: `fs::read(path).and_then(text::of_file)`.
///
/// # Errors
/// Invalid data, with the line.
pub fn of_file(bytes: Vec<u8>) -> io::Result<String> {
    let invalid = |error: Error| io::Error::new(io::ErrorKind::InvalidData, format!("line {}: {error}", error.line));
    decode(&bytes).map(Cow::into_owned).map_err(invalid)
}

/// PEM as its parsers want it. Files that were joined have a mark each. Between the blocks any bytes may stand, so
/// another encoding is no error.
pub fn pem(bytes: Vec<u8>) -> Vec<u8> {
    decode(&bytes).map(|text| text.replace(MARK, "").into_bytes()).unwrap_or(bytes)
}

/// [`decode`] with the mark, for a file that is edited and written back.
///
/// # Errors
/// See [`struct@Error`].
pub fn transcode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    let unit = match bytes {
        // UTF-32.
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => return Err(Error { line: 1 }),
        [0xff, 0xfe, ..] | [1..0x80, 0, 1..0x80, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..0x80, 0, 1..0x80, ..] => u16::from_be_bytes,
        _ => return str::from_utf8(bytes).map(Cow::Borrowed).map_err(|error| after(&bytes[..error.valid_up_to()])),
    };
    let (mut text, (units, odd)) = (String::new(), bytes.as_chunks());
    for character in char::decode_utf16(units.iter().copied().map(unit)) {
        text.push(character.map_err(|_| after(text.as_bytes()))?);
    }
    if odd.is_empty() { Ok(text.into()) } else { Err(after(text.as_bytes())) }
}

fn after(valid: &[u8]) -> Error {
    Error { line: valid.split(|byte| *byte == b'\n').count() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_save_a_text_gives_that_text() {
        let text = "a: é\r\nb: 😀\n";
        for saved in [text.to_owned(), format!("{MARK}{text}")] {
            let utf16 = |bytes: fn(u16) -> [u8; 2]| saved.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
            for bytes in [saved.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                assert_eq!(decode(&bytes).unwrap(), text);
                assert_eq!(transcode(&bytes).unwrap(), saved);
            }
        }
    }

    #[test]
    fn pem_loses_every_mark_and_keeps_other_bytes() {
        assert_eq!(pem(format!("{MARK}a\n{MARK}b\n").into()), b"a\nb\n");
        assert_eq!(pem(b"# caf\xe9\n".into()), b"# caf\xe9\n");
    }

    #[test]
    fn another_encoding_is_refused_with_its_line() {
        assert_eq!(decode(b"a\ncaf\xe9\n"), Err(Error { line: 2 }));
        assert_eq!(decode(b"\xff\xfea\0\n\0b"), Err(Error { line: 2 }));
        assert_eq!(decode(b"\xff\xfe\0\xd8a\0"), Err(Error { line: 1 }));
        assert_eq!(decode(b"\xff\xfe\0\0a\0\0\0"), Err(Error { line: 1 }));
    }
}
