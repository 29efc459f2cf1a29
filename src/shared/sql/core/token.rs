//! Text into tokens with byte ranges, by the tokenizer of `sqlparser`. Nothing is parsed: the servers know more
//! syntax than any parser.

use std::ops::Range;

use sqlparser::tokenizer::{Token as Lexeme, Tokenizer, Whitespace};

use crate::{Dialect, Problem};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Comment,
    /// A literal in which only a quote is special.
    Literal,
    /// A literal in which a backslash is special too.
    EscapedLiteral,
    Other,
}

#[derive(Clone, Debug)]
pub(crate) struct Token {
    pub(crate) kind: Kind,
    pub(crate) range: Range<usize>,
    pub(crate) line: usize,
    column: usize,
}

impl Token {
    pub(crate) fn problem(&self, reason: &'static str, message: &str) -> Problem {
        Problem::at_column(reason, self.line, self.column, message)
    }
}

/// Only the lexical rules. The library's own PostgreSQL dialect reads `<--` as an operator, not as a comment's start.
#[derive(Debug)]
struct Rules(Dialect);

impl sqlparser::dialect::Dialect for Rules {
    fn is_identifier_start(&self, c: char) -> bool {
        c.is_ascii_alphabetic() || c == '_' || !c.is_ascii()
    }

    fn is_identifier_part(&self, c: char) -> bool {
        self.is_identifier_start(c) || c.is_ascii_digit() || c == '$'
    }

    fn is_delimited_identifier_start(&self, c: char) -> bool {
        c == '"' || (c == '`' && self.0 == Dialect::ClickHouse)
    }

    fn supports_nested_comments(&self) -> bool {
        true
    }

    fn supports_string_escape_constant(&self) -> bool {
        self.0 == Dialect::Postgres
    }

    fn supports_string_literal_backslash_escape(&self) -> bool {
        self.0 == Dialect::ClickHouse
    }

    /// The data may hold a lone quote, which must not hide why `COPY` is refused.
    fn supports_copy_from_stdin_data(&self) -> bool {
        self.0 == Dialect::Postgres
    }

    fn supports_hash_comment(&self) -> bool {
        self.0 == Dialect::ClickHouse
    }

    fn requires_hash_comment_space(&self) -> bool {
        true
    }
}

/// All tokens but white space.
pub(crate) fn tokens(dialect: Dialect, text: &str) -> Result<Vec<Token>, Problem> {
    let (tokens, problem) = leading(dialect, text);
    problem.map_or(Ok(tokens), Err)
}

/// The tokens up to the first that does not end, and the problem with that one.
pub(crate) fn leading(dialect: Dialect, text: &str) -> (Vec<Token>, Option<Problem>) {
    let (plain, mut lexemes) = (simplify(dialect, text), Vec::new());
    let outcome = Tokenizer::new(&Rules(dialect), &plain).tokenize_with_location_into_buf(&mut lexemes);
    // The library puts the rows of a COPY before its semicolon.
    lexemes.sort_by_key(|lexeme| lexeme.span.start);
    let problem = outcome.err().map(|_| {
        let (line, column) = lexemes.last().map_or((1, 1), |last| (last.span.end.line, last.span.end.column));
        let message = "the quote or comment that begins here is never closed";
        Problem::at_column("Unsplittable", line as usize, column as usize, message)
    });
    let (mut characters, mut place, mut tokens) = (text.char_indices(), (1, 1), Vec::new());
    for lexeme in lexemes {
        let (start, (line, column)) = (characters.offset(), place);
        while place < (lexeme.span.end.line as usize, lexeme.span.end.column as usize)
            && let Some((_, character)) = characters.next()
        {
            place = if character == '\n' { (place.0 + 1, 1) } else { (place.0, place.1 + 1) };
        }
        let kind = match lexeme.token {
            Lexeme::Whitespace(Whitespace::Space | Whitespace::Tab | Whitespace::Newline) => continue,
            Lexeme::CopyData { .. } => continue,
            Lexeme::Whitespace(_) => Kind::Comment,
            Lexeme::SingleQuotedString(_) if dialect == Dialect::Postgres => Kind::Literal,
            Lexeme::SingleQuotedString(_) | Lexeme::EscapedStringLiteral(_) => Kind::EscapedLiteral,
            _ => Kind::Other,
        };
        tokens.push(Token { kind, range: start..characters.offset(), line, column });
    }
    (tokens, problem)
}

/// Replaces what the library reads otherwise than the servers do. Every character keeps its place.
fn simplify(dialect: Dialect, text: &str) -> String {
    let (mut bytes, mut at) = (text.as_bytes().to_vec(), 0);
    let clickhouse = dialect == Dialect::ClickHouse;
    while at < bytes.len() {
        match &mut bytes[at..] {
            [b'\\', b'\\', ..] | [b'*', b'/', ..] => at += 1,
            // It refuses escapes of bytes beyond ASCII, and `(row)._field`.
            [b'\\', next @ (b'0'..=b'9' | b'x' | b'u' | b'U'), ..] | [b'.', next @ b'_', ..] => *next = b'z',
            [b'\\', next @ (b'`' | b'"'), ..] if clickhouse => *next = b'z',
            [b'/', b'/', b'*', ..] => {}
            [first @ b'/', second @ b'/', ..] if clickhouse => (*first, *second) = (b'-', b'-'),
            _ => {}
        }
        at += 1;
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The text of each token that is no comment.
pub(crate) fn words<'a>(text: &'a str, tokens: &[Token]) -> Vec<&'a str> {
    tokens.iter().filter(|token| token.kind != Kind::Comment).map(|token| &text[token.range.clone()]).collect()
}
