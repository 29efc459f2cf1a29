//! Percent-encoding of one part of a URL. Pure.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Encodes all but the unreserved characters of RFC 3986.
pub fn encode(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Decodes each `%XX`. Any other `%` stays, and bytes that are not UTF-8 become U+FFFD.
pub fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unreserved_characters_stay() {
        assert_eq!(encode("buildkit-operator._~"), "buildkit-operator._~");
        assert_eq!(encode("https://a b&c=é"), "https%3A%2F%2Fa%20b%26c%3D%C3%A9");
        assert_eq!(decode("a%20%c3%A9+100%"), "a é+100%");
    }
}
