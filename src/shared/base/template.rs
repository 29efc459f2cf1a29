//! Writes a line from its parts, and reads the parts back. IO: none.
//!
//! This is only for released formats that carry nothing but text, where the parts decide how the line is shown.

use std::fmt::Display;

/// A line with `N` placeholders, each written as `{}`.
#[derive(Clone, Copy)]
pub struct Template<const N: usize>(pub &'static str);

impl<const N: usize> Template<N> {
    /// The line with `parts` in its placeholders.
    pub fn write(self, parts: [&dyn Display; N]) -> String {
        let mut line = String::new();
        for (index, literal) in self.0.split("{}").enumerate() {
            line.push_str(literal);
            line.extend(parts.get(index).map(ToString::to_string));
        }
        line
    }

    /// The parts of a line of this form, which may have been capitalised. Earlier parts are as short as possible.
    pub fn read(self, line: &str) -> Option<[&str; N]> {
        let mut literals = self.0.split("{}");
        let prefix = literals.next()?;
        let (_, mut rest) =
            line.split_at_checked(prefix.len()).filter(|(start, _)| start.eq_ignore_ascii_case(prefix))?;
        let mut parts = [""; N];
        let (last, earlier) = parts.split_last_mut()?;
        for part in earlier {
            (*part, rest) = rest.split_once(literals.next()?)?;
        }
        *last = rest.strip_suffix(literals.next()?)?;
        Some(parts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_line_of_the_same_form_is_read() {
        let template = Template::<2>("build {}: {}.");
        assert_eq!(template.write([&3, &"{}: b"]), "build 3: {}: b.");
        assert_eq!(template.read("Build 3: a: b."), Some(["3", "a: b"]));
        for other in ["", "build 3.", "build 3: a", "buildé3: a."] {
            assert_eq!(template.read(other), None, "{other}");
        }
    }
}
