//! A line that an app has printed, made fit to be shown. Pure.

use anstyle_parse::{DefaultCharAccumulator, Params, Parser, Perform};
use bko_base::printable::printable;

/// The line without control sequences.
pub(crate) fn plain(line: &str) -> String {
    printable(&parse(line).plain)
}

/// The line with its colours and styles, which end with it, and without any other control sequence.
pub(crate) fn coloured(line: &str) -> String {
    let Line { plain, coloured } = parse(line);
    let safe = printable(&plain);
    // A colour may stand in the middle of what has to be hidden.
    if safe != plain || coloured == plain { safe } else { coloured + "\x1b[0m" }
}

fn parse(text: &str) -> Line {
    let (mut parser, mut line) = (Parser::<DefaultCharAccumulator>::new(), Line::default());
    text.bytes().for_each(|byte| parser.advance(&mut line, byte));
    line
}

#[derive(Default)]
struct Line {
    plain: String,
    coloured: String,
}

impl Perform for Line {
    fn print(&mut self, c: char) {
        if c == '\t' || !c.is_control() {
            self.plain.push(c);
            self.coloured.push(c);
        }
    }

    fn execute(&mut self, byte: u8) {
        match byte {
            b'\t' => self.print('\t'),
            // A progress bar would overwrite the name of its instance.
            b'\r' | b'\n' => self.print(' '),
            _ => {}
        }
    }

    fn csi_dispatch(&mut self, params: &Params, intermediates: &[u8], is_cut: bool, action: u8) {
        if action == b'm' && intermediates.is_empty() && !is_cut {
            let each = params.iter().map(|parts| Vec::from_iter(parts.iter().map(u16::to_string)).join(":"));
            self.coloured += &format!("\x1b[{}m", Vec::from_iter(each).join(";"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_colour_passes_or_goes_as_a_whole() {
        let line = "\x1b[1;31mred\x1b[m\t한글 \x1b[38:5:208morange";
        assert_eq!(plain(line), "red\t한글 orange");
        assert_eq!(coloured(line), "\x1b[1;31mred\x1b[0m\t한글 \x1b[38:5:208morange\x1b[0m");
    }

    #[test]
    fn nothing_else_passes() {
        for (line, want) in [
            ("a\x1b[2J\x1b[1Ab", "ab"),
            ("a\x1b]0;title\x07b\x1b]8;;link\x1b\\c", "abc"),
            ("a\x1b[>4;2mb\x1b[?25l\x1bc", "ab"),
            ("10%\r20%\x08\x07\x7f", "10% 20%"),
            ("a\u{9b}b\x1b[3", "ab"),
            ("\x1b[31ma\u{202e}b", "a\u{fffd}b"),
            ("db://user:\x1b[1mhunter2\x1b[0m@host", "db://…@host"),
        ] {
            assert_eq!([plain(line), coloured(line)], [want, want], "{line:?}");
        }
    }
}
