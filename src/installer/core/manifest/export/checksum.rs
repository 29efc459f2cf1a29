//! The checksum in each exported file, by which the next export notices edits.
//!
//! It is a comment in the second line. It covers the file's path and all other lines, but not the line endings, which
//! Git may convert.

use sha2::{Digest, Sha256};

use super::{File, NOTE, is_exported};

/// How the comment begins. The algorithm follows, so a later release can choose another one.
const LABEL: &str = "bko-install checksum: ";

/// Whether an exported file is still as it was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Integrity {
    /// Its checksum matches.
    Unchanged,
    /// It was edited, renamed or copied.
    Edited,
    /// It was written by a release that had no checksums.
    Unknown,
}

/// Checks the file at a path below the folder of an export. `None` if no export has written it.
pub fn integrity(path: &str, text: &str) -> Option<Integrity> {
    match text.lines().find_map(stated) {
        Some(checksum) if checksum == of(path, text) => Some(Integrity::Unchanged),
        Some(_) => Some(Integrity::Edited),
        None => is_exported(text).then_some(Integrity::Unknown),
    }
}

/// Inserts the checksum after the header.
pub(super) fn add((path, text): File) -> File {
    let checksum = of(&path, &text);
    let comment = if path == NOTE { format!("<!-- {LABEL}{checksum} -->") } else { format!("# {LABEL}{checksum}") };
    let (header, rest) = text.split_once('\n').unwrap_or((text.as_str(), ""));
    (path, format!("{header}\n{comment}\n{rest}"))
}

/// The checksum that a line states.
fn stated(line: &str) -> Option<&str> {
    let comment = line.strip_prefix("# ").or_else(|| line.strip_prefix("<!-- "))?;
    Some(comment.strip_prefix(LABEL)?.trim_end_matches(" -->"))
}

fn of(path: &str, text: &str) -> String {
    let mut hasher = Sha256::new();
    for line in std::iter::once(path).chain(text.lines().filter(|line| stated(line).is_none())) {
        hasher.update(line);
        hasher.update("\n");
    }
    format!("sha256:{}", hex::encode(hasher.finalize()))
}

#[cfg(test)]
mod tests {
    use super::super::HEADER;
    use super::*;

    #[test]
    fn any_change_but_that_of_line_endings_is_an_edit() {
        let plain = format!("# {HEADER}, version 1\na: 1\n");
        for path in ["rc0/a.yaml", NOTE] {
            let (_, text) = add((path.to_owned(), plain.clone()));
            assert!(is_exported(&text));
            for same in [text.clone(), text.replace('\n', "\r\n")] {
                assert_eq!(integrity(path, &same), Some(Integrity::Unchanged));
            }
            for edited in [text.replace("a: 1", "a: 2"), format!("---\n{text}"), format!("{text}# mine\n")] {
                assert_eq!(integrity(path, &edited), Some(Integrity::Edited), "{edited}");
            }
            assert_eq!(integrity("rc0/copy.yaml", &text), Some(Integrity::Edited));
        }
        assert_eq!(integrity("a.yaml", &plain), Some(Integrity::Unknown));
        assert_eq!(integrity("a.yaml", "a: 1\n"), None);
    }
}
