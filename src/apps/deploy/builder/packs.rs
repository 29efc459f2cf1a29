//! A source that was pushed with Git: one line, and then packs as Git has sent them, the oldest first. Pure.

const MARK: &str = "git-packs";

/// The first line of such a source.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Packs {
    /// Whether the last came from a shallow clone, so that some history may be missing.
    pub is_shallow: bool,
    /// The bytes of each but the last, which is the rest of the source.
    pub earlier: Vec<u64>,
}

impl Packs {
    /// No such line has more bytes.
    pub const LONGEST_LINE: u64 = 4096;

    /// With its line break.
    pub fn line(&self) -> String {
        let lengths = String::from_iter(self.earlier.iter().map(|length| format!(" {length}")));
        format!("{MARK} {}{lengths}\n", if self.is_shallow { "shallow" } else { "whole" })
    }

    /// None for the start of any other source.
    pub fn parse(line: &[u8]) -> Option<Self> {
        let mut words = str::from_utf8(line).ok()?.strip_suffix('\n')?.split(' ');
        let is_shallow = match (words.next()?, words.next()?) {
            (MARK, "shallow") => true,
            (MARK, "whole") => false,
            _ => return None,
        };
        Some(Self { is_shallow, earlier: words.map(|length| length.parse().ok()).collect::<Option<_>>()? })
    }

    /// Whether it names an object of Git in full, by SHA-1 or by SHA-256.
    pub fn is_hash(text: &str) -> bool {
        matches!(text.len(), 40 | 64) && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_is_read_as_it_was_stored_and_nothing_else_is() {
        let later = Packs { is_shallow: true, earlier: vec![4711, 32] };
        for (packs, line) in [(Packs::default(), "git-packs whole\n"), (later, "git-packs shallow 4711 32\n")] {
            assert_eq!(packs.line(), line);
            assert_eq!(Packs::parse(line.as_bytes()), Some(packs));
        }
        for other in [&b"\x1f\x8b\x08\n"[..], b"git-packs whole 47", b"git-packs whole -1\n", b"git-packs\n", b""] {
            assert_eq!(Packs::parse(other), None);
        }
    }
}
