//! Recognises our stale builders: those of killed builds, and those of versions that kept one per
//! project. Pure.

use std::time::Duration;

/// What the names of our builders begin with.
pub(super) const PREFIX: &str = "bko-build-";
/// The prefix used by versions that kept their builders.
const KEPT: &str = "bko-";
/// Digits of a hash that follow.
const DIGITS: usize = 16;
/// Longer than any build: a builder that is forgotten while its build runs does
/// no harm, but one that is forgotten before it begins ends it.
const OLD: Duration = Duration::from_secs(24 * 60 * 60);

/// Whether a builder with this name and age is stale.
pub fn is_stale(name: &str, age: Duration) -> bool {
    match name.strip_prefix(PREFIX) {
        Some(digits) => is_hash(digits) && age >= OLD,
        None => name.strip_prefix(KEPT).is_some_and(is_hash),
    }
}

fn is_hash(digits: &str) -> bool {
    digits.len() == DIGITS && digits.bytes().all(|byte| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_builders_of_ours_that_no_build_can_use_are_stale() {
        let (now, day) = (Duration::ZERO, OLD);
        for (name, age, want) in [
            ("bko-2394217d915b54f3", now, true),
            ("bko-build-2394217d915b54f3", now, false),
            ("bko-build-2394217d915b54f3", day, true),
            ("bko-build-2394217d915b54f", day, false),
            ("bko-2394217D915b54f3", day, false),
            ("bko-2394217d915b54f3x", day, false),
            ("bko-shop", day, false),
            ("bko-4711-tmpAbCdEf", day, false),
            ("default", day, false),
            ("", day, false),
        ] {
            assert_eq!(is_stale(name, age), want, "{name} {age:?}");
        }
    }
}
