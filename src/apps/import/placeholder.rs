//! The values that their reader is meant to replace.

/// Parts of such values, in lower case.
const PARTS: &str = "changeme change-me change_me changethis change-this change_this replaceme replace-me replace_me \
                     yourdomain my-custom.domain my-domain. mydomain.";

pub(super) fn is_placeholder(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    let begins_with_your = |part: &str| part.starts_with("your-") || part.starts_with("your_");
    // A text with spaces is a sentence.
    let is_addressed = !lower.contains(' ') && lower.split(['/', '@', ':']).any(begins_with_your);
    is_addressed || PARTS.split_whitespace().any(|part| lower.contains(part))
}
