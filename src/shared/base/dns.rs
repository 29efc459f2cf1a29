//! The syntax of DNS names (RFC 1123).
//!
//! In: text. Out: whether it is a name of the given kind. No IO.

const LONGEST_LABEL: usize = 63;
const LONGEST_NAME: usize = 253;

/// A label, such as the name of a namespace: 1 to 63 of `a-z`, `0-9` and inner `-`.
pub fn is_label(text: &str) -> bool {
    text.len() <= LONGEST_LABEL && is_made_of(text, is_lower_alphanumeric)
}

/// Labels with dots between them: a host, a domain, or the name of an object.
pub fn is_name(text: &str) -> bool {
    text.len() <= LONGEST_NAME && text.split('.').all(is_label)
}

/// A name in a certificate. It may begin with `*.` and contain `_`.
pub fn is_certificate_name(text: &str) -> bool {
    let host = text.strip_prefix("*.").unwrap_or(text);
    let label =
        |label: &str| label.len() <= LONGEST_LABEL && is_made_of(label, |b| is_lower_alphanumeric(b) || b == b'_');
    text.len() <= LONGEST_NAME && !is_address(host) && host.split('.').all(label)
}

/// The host of an image reference. Its grammar allows upper case and any length.
pub fn is_registry_host(text: &str) -> bool {
    text.split('.').all(|label| is_made_of(label, |b| b.is_ascii_alphanumeric()))
}

/// Whether the last label is all digits. Clients take such a name for an address.
pub fn is_address(text: &str) -> bool {
    text.rsplit('.').next().is_some_and(|last| last.bytes().all(|b| b.is_ascii_digit()))
}

fn is_made_of(label: &str, allowed: fn(u8) -> bool) -> bool {
    !label.is_empty()
        && !label.starts_with('-')
        && !label.ends_with('-')
        && label.bytes().all(|b| b == b'-' || allowed(b))
}

fn is_lower_alphanumeric(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_name_has_its_own_limits() {
        for (text, expected) in [
            ("a-1", [true; 4]),
            (&"a".repeat(63), [true; 4]),
            (&"a".repeat(64), [false, false, false, true]),
            (&["a"; 127].join("."), [false, true, true, true]),
            (&["a"; 128].join("."), [false, false, false, true]),
            ("*.a_b.org", [false, false, true, false]),
            ("10.0.0.1", [false, true, false, true]),
            ("A.org", [false, false, false, true]),
            ("", [false; 4]),
            ("-a", [false; 4]),
            ("a-", [false; 4]),
            ("a.", [false; 4]),
        ] {
            let found = [is_label(text), is_name(text), is_certificate_name(text), is_registry_host(text)];
            assert_eq!(found, expected, "{text:?}");
        }
    }
}
