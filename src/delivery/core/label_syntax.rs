//! Keys and values of labels, as Kubernetes takes them. Annotations and finalizers have such keys too. Pure.

use bko_base::dns;

/// The message for a bad key.
pub const KEY: &str =
    "expected a key as [DOMAIN/]NAME, where NAME has 1 to 63 letters, digits and inner \"-\", \"_\" or \".\"";
/// The message for a bad value.
pub const VALUE: &str = "expected at most 63 letters, digits and inner \"-\", \"_\" or \".\"";

/// Whether a text is the key of a label.
pub(crate) fn is_key(key: &str) -> bool {
    let (prefix, name) = key.split_once('/').map_or((None, key), |(prefix, name)| (Some(prefix), name));
    prefix.is_none_or(dns::is_name) && !name.is_empty() && is_value(name)
}

/// Only an annotation may have capitals in its prefix.
pub(crate) fn is_annotation_key(key: &str) -> bool {
    is_key(&key.to_ascii_lowercase())
}

/// Whether a text is the value of a label. It may be empty.
pub(crate) fn is_value(text: &str) -> bool {
    text.len() <= 63 && is_plain(text) && text.trim_matches(['-', '_', '.']) == text
}

/// Whether a text has only letters, digits, `-`, `_` and `.`.
pub fn is_plain(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}
