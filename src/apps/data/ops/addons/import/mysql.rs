//! Translates a dump of MySQL or MariaDB into SQL that the add-on's user can load, one statement at a time.
//!
//! In: the dump. Out: the same lines, so that the server's errors name lines of the dump, or what cannot be imported.
//! Texts, names and comments are never changed.

mod collations;
mod rules;
#[cfg(test)]
mod tests;

use std::io::{BufRead, Read as _};

use self::collations::Collations;
use self::rules::Rules;

/// The longest statement in bytes. It is held in memory twice.
const LONGEST_STATEMENT: usize = 256 << 20;

/// What the byte at hand is a part of.
#[derive(Clone, Copy, Default, PartialEq)]
enum Within {
    /// Also a comment such as `/*!50003 … */`, which the server may run.
    #[default]
    Code,
    Quotes(u8),
    Comment,
}

#[derive(Default)]
pub(super) struct Translator {
    /// The unfinished statement, with the comments before it.
    statement: Vec<u8>,
    /// A copy of `statement` with `_` for each byte between quotes, and a space for each byte of a comment.
    code: Vec<u8>,
    /// The line in which the statement's code begins, once it has any.
    first_line: Option<usize>,
    line: usize,
    within: Within,
    /// What ends a statement in place of `;`.
    delimiter: Option<Vec<u8>>,
    /// Whether the dump's first comment promises a last one that has not come yet.
    awaits_last_line: bool,
    rules: Rules,
    collations: Collations,
}

impl Translator {
    /// At least `size` bytes to send unless the dump ends before, and whether it has ended.
    pub(super) fn chunk(&mut self, input: &mut impl BufRead, size: usize) -> Result<(Vec<u8>, bool), String> {
        let (mut chunk, mut line) = (Vec::new(), Vec::new());
        while chunk.len() < size {
            line.clear();
            let read = input.by_ref().take(LONGEST_STATEMENT as u64 + 1).read_until(b'\n', &mut line);
            if read.map_err(|error| format!("cannot read the dump: {error}"))? == 0 {
                self.end(&mut chunk)?;
                return Ok((chunk, true));
            }
            self.line += 1;
            let text = if self.line == 1 { line.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&line) } else { &line[..] };
            self.read_line(text, &mut chunk)
                .map_err(|why| format!("line {} of the dump: {why}", self.first_line.unwrap_or(self.line)))?;
        }
        Ok((chunk, false))
    }

    fn read_line(&mut self, line: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        if self.statement.len() + line.len() > LONGEST_STATEMENT {
            return Err(format!("a statement has more than {} MiB", LONGEST_STATEMENT >> 20));
        }
        if self.within == Within::Code && self.first_line.is_none() && self.read_directive(line)? {
            out.append(&mut self.statement);
            self.code.clear();
            out.extend(line);
            return Ok(());
        }
        let mut rest = line;
        while let Some(&byte) = rest.first() {
            let delimiter = self.delimiter.as_deref().unwrap_or(b";");
            let (length, mask) = match self.within {
                Within::Code if rest.starts_with(delimiter) => {
                    let (delimiter, after) = rest.split_at(delimiter.len());
                    self.end_statement(delimiter, out)?;
                    rest = after;
                    continue;
                }
                Within::Code if is_line_comment(rest) => (rest.len(), Some(b' ')),
                Within::Code if rest.starts_with(b"/*") && !rest.starts_with(b"/*!") && !rest.starts_with(b"/*M!") => {
                    self.within = Within::Comment;
                    (2, Some(b' '))
                }
                Within::Code => {
                    if b"'\"`".contains(&byte) {
                        self.within = Within::Quotes(byte);
                    }
                    if !byte.is_ascii_whitespace() {
                        self.first_line.get_or_insert(self.line);
                    }
                    (1, None)
                }
                Within::Quotes(quote) if byte == quote => {
                    self.within = Within::Code;
                    (1, None)
                }
                Within::Quotes(quote) if byte == b'\\' && quote != b'`' => (rest.len().min(2), Some(b'_')),
                Within::Quotes(quote) => {
                    let plain = rest[1..].iter().take_while(|&&next| next != quote && next != b'\\').count();
                    (1 + plain, Some(b'_'))
                }
                Within::Comment if rest.starts_with(b"*/") => {
                    self.within = Within::Code;
                    (2, Some(b' '))
                }
                Within::Comment => (1, Some(b' ')),
            };
            self.statement.extend(&rest[..length]);
            self.code.resize(self.statement.len(), mask.unwrap_or(byte));
            rest = &rest[length..];
        }
        Ok(())
    }

    /// Notes a line between statements that is not for the server. Returns whether it is such a line.
    fn read_directive(&mut self, line: &[u8]) -> Result<bool, String> {
        let line = line.trim_ascii();
        if line.starts_with(b"-- MySQL dump") || line.starts_with(b"-- MariaDB dump") {
            self.awaits_last_line = true;
        } else if line.starts_with(b"-- Dump completed") {
            self.awaits_last_line = false;
        } else if line.starts_with(b"-- PostgreSQL database") {
            return Err("this is a dump of PostgreSQL; import it with `bko-install app pg import`".into());
        } else if line.get(..10).is_some_and(|start| start.eq_ignore_ascii_case(b"DELIMITER ")) {
            self.delimiter = Some(line[10..].trim_ascii().to_vec()).filter(|delimiter| delimiter != b";");
            return Ok(true);
        }
        // MariaDB's first line is a command for its client, and has no delimiter.
        Ok(is_line_comment(line) || line.starts_with(b"/*M!999999\\-") || line.starts_with(b"/*!999999\\-"))
    }

    fn end_statement(&mut self, delimiter: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        // They share the statement's line, so that the numbers of lines stay those of the dump.
        for statement in self.collations.before(&self.code) {
            out.extend([statement.as_bytes(), delimiter].concat());
        }
        if self.rules.apply(&self.statement, &self.code, out)? {
            out.extend(delimiter);
        }
        self.statement.clear();
        self.code.clear();
        self.first_line = None;
        Ok(())
    }

    fn end(&mut self, out: &mut Vec<u8>) -> Result<(), String> {
        if let Some(line) = self.first_line {
            return Err(format!("the dump is incomplete: it ends within the statement that begins in line {line}"));
        } else if self.within != Within::Code {
            return Err("the dump is incomplete: it ends within a comment".into());
        } else if self.awaits_last_line {
            return Err("the dump is incomplete: it lacks its last line, \"-- Dump completed\"".into());
        }
        out.extend(b"\nDELIMITER ;\n");
        Ok(())
    }
}

fn is_line_comment(text: &[u8]) -> bool {
    text.starts_with(b"#") || (text.starts_with(b"--") && text.get(2).is_none_or(u8::is_ascii_whitespace))
}

/// How to fix the failure of which the server's pod has said this.
pub(super) fn hint(errors: &str) -> &'static str {
    if errors.contains("the database is not empty") {
        "pass --replace to drop all that it holds, or import into a new database"
    } else if errors.contains("too little space") || errors.contains("ERROR 1114 ") {
        "enlarge the disk with `bko-install app mariadb update NAME --storage SIZE`, or import into a new database"
    } else if errors.contains("ERROR 2013 ") || errors.contains("ERROR 2006 ") {
        "the import may have run out of memory; choose a larger size with `bko-install app mariadb update NAME --size`"
    } else if errors.contains("ERROR 1064 ") {
        "MariaDB does not know the syntax in that line of the dump; common causes are an index on an expression or on \
         a JSON array, NOT NULL on a generated column, and the operators -> and ->>"
    } else if ["ERROR 1044 ", "ERROR 1142 ", "ERROR 1227 "].iter().any(|code| errors.contains(code)) {
        "the dump must hold one database, and no users, grants or settings of the server"
    } else {
        "see the lines above for the cause"
    }
}
