//! Untrusted text for a comment. Pure.

use bko_base::printable;

const LONGEST: usize = 300;

/// One code span, in which a forge sees no markup, mention or command. It also fits into the cell of a table.
pub fn code(text: &str) -> String {
    // Renderers differ in how these two are escaped, so similar characters stand for them.
    let text = printable::line(text, LONGEST).replace('`', "\u{2cb}").replace('|', "\u{a6}");
    if text.is_empty() { text } else { format!("`{text}`") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_leave_its_span_line_or_cell() {
        assert_eq!(code("a`|<b>@all\n/merge"), "`a\u{2cb}\u{a6}<b>@all /merge`");
        assert_eq!([code("fix/$(id)"), code(" \n")], ["`fix/$(id)`", ""]);
    }
}
