//! Names of images, in full. Pure.

use bko_base::value::syntax::split_image;
use bko_registry::Reference;

/// Why a text names no image.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
pub(crate) enum ReferenceError {
    /// It has a digest, which only a registry or the archive itself can give.
    #[error("image reference \"{0}\" has a digest; expected name:tag")]
    Digest(String),
    /// It has no tag: `latest` would be assumed, which is not a stable name.
    #[error("image reference \"{0}\" has no tag; expected name:tag")]
    TagMissing(String),
    /// It has a character or a shape that references do not have.
    #[error(
        "image reference \"{0}\" is malformed; expected name:tag, such as registry.example.org/tools/bko-install:1.2.3"
    )]
    Malformed(String),
}

/// Completes a reference as container tools do: `bko:1` is
/// `docker.io/library/bko:1`.
///
/// # Errors
/// No tag, a digest, or a malformed name.
pub(crate) fn normalize_reference(reference: &str) -> Result<String, ReferenceError> {
    let error = match (split_image(reference), reference.parse::<Reference>()) {
        ((_, _, Some(_)), _) => ReferenceError::Digest,
        ((_, None, _), _) => ReferenceError::TagMissing,
        (_, Err(_)) => ReferenceError::Malformed,
        (_, Ok(complete)) => return Ok(complete.to_string()),
    };
    Err(error(reference.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_completed_or_refused() {
        for (input, want) in [
            ("bko:1", "docker.io/library/bko:1"),
            ("docker.io/bko:1", "docker.io/library/bko:1"),
            ("acme/bko:1", "docker.io/acme/bko:1"),
            ("localhost/bko:1", "localhost/bko:1"),
            ("localhost:5000/a/b_c.d-e:V1.2_x", "localhost:5000/a/b_c.d-e:V1.2_x"),
            ("ghcr.io/acme/bko:1", "ghcr.io/acme/bko:1"),
        ] {
            assert_eq!(normalize_reference(input).as_deref(), Ok(want), "{input}");
        }
        let text = |s: &str| s.to_owned();
        for tagless in ["bko", "", "localhost:5000/bko", "a.example/b"] {
            assert_eq!(normalize_reference(tagless), Err(ReferenceError::TagMissing(text(tagless))));
        }
        for malformed in
            ["bko:", ":1", "BKO:1", "a//b:1", "a/:1", "-a:1", "a..b:1", "a:1:2", "a:-1", "a b:1", "x.y:port/a:1", "é:1"]
        {
            assert_eq!(normalize_reference(malformed), Err(ReferenceError::Malformed(text(malformed))));
        }
        assert_eq!(normalize_reference("a:1@sha256:00"), Err(ReferenceError::Digest(text("a:1@sha256:00"))));
    }
}
