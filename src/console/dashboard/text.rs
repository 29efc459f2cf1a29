//! Other people's text as HTML. Whatever would steer a browser or a terminal is shown as a symbol. Pure.

use std::fmt::Write as _;

/// Of a line of a log, in bytes.
const LONGEST_LINE: usize = 8 << 10;

/// For an element or a quoted attribute.
pub(crate) fn html(text: &str) -> String {
    let mut html = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => html.push_str("&amp;"),
            '<' => html.push_str("&lt;"),
            '>' => html.push_str("&gt;"),
            '"' => html.push_str("&quot;"),
            '\'' => html.push_str("&#39;"),
            '\n' | '\t' => html.push(letter),
            '\0'..='\x1f' => html.extend(char::from_u32(0x2400 + u32::from(letter))),
            '\x7f' => html.push('\u{2421}'),
            '\u{80}'..='\u{9f}'
            | '\u{61c}'
            | '\u{200e}'
            | '\u{200f}'
            | '\u{2028}'..='\u{202e}'
            | '\u{2066}'..='\u{2069}' => drop(write!(html, "‹U+{:04X}›", u32::from(letter))),
            _ => html.push(letter),
        }
    }
    html
}

/// A message, with what stands in backticks as code.
pub(crate) fn message(text: &str) -> String {
    let parts: Vec<_> = text.split('`').collect();
    if parts.len().is_multiple_of(2) {
        return html(text);
    }
    let part = |(at, part): (usize, &&str)| match html(part) {
        part if at.is_multiple_of(2) => part,
        part => format!("<code>{part}</code>"),
    };
    parts.iter().enumerate().map(part).collect()
}

/// A line as a terminal would leave it: the last text after a carriage return, with its colours as classes.
pub(crate) fn terminal(line: &str) -> String {
    coloured(line.trim_end_matches(['\r', '\n']).rsplit('\r').next().unwrap_or_default())
}

/// All of a line, with its colours as classes. A carriage return inside it hides nothing.
pub(crate) fn coloured(line: &str) -> String {
    let line = line.trim_end_matches(['\r', '\n']);
    let (mut rest, cut) = line.split_at(line.floor_char_boundary(LONGEST_LINE));
    let (mut shown, mut style) = (String::new(), Style::default());
    while !rest.is_empty() {
        let (text, codes, after) = next_codes(rest).unwrap_or((rest, "0", ""));
        match style.classes() {
            classes if classes.is_empty() || text.is_empty() => shown.push_str(&html(text)),
            classes => drop(write!(shown, "<span class=\"{classes}\">{}</span>", html(text))),
        }
        style.apply(codes);
        rest = after;
    }
    if !cut.is_empty() {
        let _ = write!(shown, "<span class=\"cut\"> … {} more bytes</span>", cut.len());
    }
    shown
}

/// What stands before the next `ESC [ … m`, in it, and after it.
fn next_codes(text: &str) -> Option<(&str, &str, &str)> {
    text.match_indices("\x1b[").find_map(|(at, start)| {
        let rest = &text[at + start.len()..];
        let (codes, after) = rest.split_at(rest.find(|c| !matches!(c, '0'..='9' | ';' | ':'))?);
        Some((&text[..at], codes, after.strip_prefix('m')?))
    })
}

/// Backgrounds and free colours are dropped, since they could hide text.
#[derive(Default)]
struct Style {
    is_bold: bool,
    colour: Option<u32>,
}

impl Style {
    fn apply(&mut self, codes: &str) {
        let mut codes = codes.split(';').map(|code| if code.is_empty() { Some(0) } else { code.parse().ok() });
        while let Some(code) = codes.next() {
            match code {
                Some(0) => *self = Self::default(),
                Some(1) => self.is_bold = true,
                Some(22) => self.is_bold = false,
                Some(code @ (30..=37 | 90..=97)) => self.colour = Some(code % 10),
                Some(39) => self.colour = None,
                Some(code @ (38 | 48 | 58)) => {
                    let index =
                        if codes.next() == Some(Some(5)) { codes.next().flatten() } else { codes.nth(2).and(None) };
                    if code == 38 {
                        self.colour = index.filter(|index| *index < 16).map(|index| index % 8);
                    }
                }
                _ => {}
            }
        }
    }

    fn classes(&self) -> String {
        let classes = [self.is_bold.then(|| "sgr-bold".into()), self.colour.map(|colour| format!("sgr-{colour}"))];
        Vec::from_iter(classes.into_iter().flatten()).join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_keeps_its_colours_and_nothing_else_acts() {
        for (line, want) in [
            ("<script>'\"&", "&lt;script&gt;&#39;&quot;&amp;"),
            ("a\x1b[1;31m<b\x1b[0mc", "a<span class=\"sgr-bold sgr-1\">&lt;b</span>c"),
            ("\x1b[38;2;1;31;1ma\x1b[48;5;31mb\x1b[38;5;10mc", "ab<span class=\"sgr-2\">c</span>"),
            ("\x1b[2Ja\x1b]8;;http://x\x07b", "␛[2Ja␛]8;;http://x␇b"),
            ("10%\r50%\rdone\r\n", "done"),
            ("a\u{202e}b\u{9b}\0", "a‹U+202E›b‹U+009B›␀"),
        ] {
            assert_eq!(terminal(line), want);
        }
    }

    #[test]
    fn logged_input_cannot_hide_its_line_behind_a_carriage_return() {
        assert_eq!(coloured("refused: eve\r\x1b[32mok\r\n"), "refused: eve␍<span class=\"sgr-2\">ok</span>");
    }

    #[test]
    fn a_long_line_is_cut_between_characters_and_says_so() {
        let shown = terminal(&"€".repeat(5000));
        assert_eq!(shown, format!("{}<span class=\"cut\"> … 6810 more bytes</span>", "€".repeat(2730)));
    }

    #[test]
    fn only_pairs_of_backticks_are_code() {
        assert_eq!([message("run `a <b>`"), message("a ` b")], ["run <code>a &lt;b&gt;</code>", "a ` b"]);
    }
}
