//! A dump in SQL, line by line → what the owner of a database can run in one transaction. Pure.
//!
//! Every line stays where it is, so that the server's errors name lines of the file.

use super::session::Session;

/// Bytes of a statement or a row.
pub(super) const LONGEST: usize = 256 << 20;

/// What the next byte is a part of.
#[derive(Default, PartialEq)]
enum Within {
    #[default]
    Code,
    Text {
        has_escapes: bool,
    },
    Name,
    /// With its delimiter, such as `$body$`.
    Dollars(Vec<u8>),
    /// With its depth.
    Comment(u32),
}

/// A file that is being read.
#[derive(Default)]
pub(super) struct Script {
    number: u64,
    within: Within,
    /// The statement so far, and the same in capitals, without texts and comments.
    statement: Vec<u8>,
    code: Vec<u8>,
    /// Whether the rows of a `COPY` come.
    is_copying: bool,
    has_statements: bool,
    /// Whether `pg_dump` has written its first comment and not yet its last.
    is_open: bool,
    session: Session,
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"_$\"".contains(&byte) || !byte.is_ascii()
}

impl Script {
    /// Adds what is to be run of a line to `out`.
    pub(super) fn line(&mut self, line: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        self.number += 1;
        let mut line = line.strip_prefix("\u{feff}".as_bytes()).filter(|_| self.number == 1).unwrap_or(line);
        if self.statement.len() + line.len() > LONGEST {
            return Err(format!("line {}: a statement or a row is larger than {} MiB", self.number, LONGEST >> 20));
        }
        if self.is_copying {
            self.is_copying = !matches!(line, b"\\.\n" | b"\\.\r\n" | b"\\.");
            out.extend(line);
            return Ok(());
        }
        if self.is_between() {
            match line.trim_ascii_end() {
                b"-- PostgreSQL database dump" => self.is_open = true,
                b"-- PostgreSQL database dump complete" => self.is_open = false,
                text if text.starts_with(b"\\restrict ") || text.starts_with(b"\\unrestrict ") => line = b"\n",
                _ => {}
            }
        }
        while !line.is_empty() {
            let is_end = self.within == Within::Code && line[0] == b';';
            let (taken, rest) = line.split_at(self.step(line)?);
            self.statement.extend(taken);
            if is_end {
                self.semicolon(out)?;
            }
            line = rest;
        }
        if self.is_between() {
            out.append(&mut self.statement);
            self.code.clear();
        }
        Ok(())
    }

    /// Fails unless the file can end here.
    pub(super) fn end(&self) -> Result<(), String> {
        let why = match self {
            Self { is_copying: true, .. } => "in the rows of a table",
            _ if !self.is_between() => "in a statement, which has no semicolon",
            Self { is_open: true, .. } => "without the last comment of pg_dump",
            Self { has_statements: false, .. } => "before its first statement",
            _ => return Ok(()),
        };
        Err(format!("the dump is truncated: it ends at line {}, {why}", self.number))
    }

    fn is_between(&self) -> bool {
        self.within == Within::Code && self.code.iter().all(u8::is_ascii_whitespace)
    }

    /// Reads the start of the rest of a line. Returns how many bytes that was.
    fn step(&mut self, rest: &[u8]) -> Result<usize, String> {
        let (within, length) = match (&self.within, rest) {
            (Within::Code, _) => return self.step_in_code(rest),
            (Within::Text { has_escapes: true }, [b'\\', _, ..]) | (Within::Text { .. }, [b'\'', b'\'', ..]) => {
                return Ok(2);
            }
            (Within::Text { .. }, [b'\'', ..]) | (Within::Name, [b'"', ..]) => (Within::Code, 1),
            (Within::Name, [byte, ..]) => {
                self.code.push(if byte.is_ascii_alphanumeric() { byte.to_ascii_uppercase() } else { b'_' });
                return Ok(1);
            }
            (Within::Dollars(delimiter), _) if rest.starts_with(delimiter) => (Within::Code, delimiter.len()),
            (Within::Comment(1), [b'*', b'/', ..]) => (Within::Code, 2),
            (Within::Comment(depth), [b'*', b'/', ..]) => (Within::Comment(depth - 1), 2),
            (Within::Comment(depth), [b'/', b'*', ..]) => (Within::Comment(depth + 1), 2),
            _ => return Ok(1),
        };
        self.within = within;
        self.code.push(b' ');
        Ok(length)
    }

    fn step_in_code(&mut self, rest: &[u8]) -> Result<usize, String> {
        let begins_word = !self.code.last().copied().is_some_and(is_word);
        let tag = || rest[1..].iter().take_while(|byte| is_word(**byte) && !b"$\"".contains(byte)).count();
        let (within, length, code) = match rest {
            [b'\\', ..] => {
                let what = "a psql command, such as \\connect; dump one database, without --create";
                return Err(format!("line {}: only SQL can be imported, but this is {what}", self.number));
            }
            [b'-', b'-', ..] => (Within::Code, rest.len(), b' '),
            [b'/', b'*', ..] => (Within::Comment(1), 2, b' '),
            [b'e' | b'E', b'\'', ..] if begins_word => (Within::Text { has_escapes: true }, 2, b'?'),
            [b'\'', ..] => (Within::Text { has_escapes: false }, 1, b'?'),
            [b'"', ..] => (Within::Name, 1, b'"'),
            [b'$', ..] if begins_word && rest.get(tag() + 1) == Some(&b'$') => {
                (Within::Dollars(rest[..tag() + 2].to_vec()), tag() + 2, b'?')
            }
            _ => (Within::Code, 1, rest[0].to_ascii_uppercase()),
        };
        self.within = within;
        self.code.push(code);
        Ok(length)
    }

    fn semicolon(&mut self, out: &mut Vec<u8>) -> Result<(), String> {
        let words = self.code.split(|byte| !is_word(*byte)).filter(|word| !word.is_empty());
        let words = words.map(|word| str::from_utf8(word).unwrap_or("?"));
        // Rows are the bulk of a dump, and are never left out.
        let most = if words.clone().next() == Some("INSERT") { 1 } else { usize::MAX };
        let words = Vec::from_iter(words.take(most));
        if is_in_body(&words) {
            return Ok(());
        }
        if matches!(words[..], ["ROLLBACK" | "ABORT", ..] | ["PREPARE", "TRANSACTION", ..]) && !words.contains(&"TO") {
            return Err(format!("line {}: this statement would end the import's transaction", self.number));
        }
        let is_left_out = is_left_out(&words);
        self.is_copying = words.first() == Some(&"COPY") && words.windows(2).any(|pair| pair == ["FROM", "STDIN"]);
        self.has_statements |= !is_left_out && !words.is_empty();
        self.session.note_owner(&words);
        if is_left_out {
            out.extend(self.statement.iter().filter(|byte| **byte == b'\n'));
        } else {
            self.session.pass(&words, &self.statement, out);
        }
        self.statement.clear();
        self.code.clear();
        Ok(())
    }
}

/// Whether a function's `BEGIN ATOMIC` has not come to its `END`.
fn is_in_body(words: &[&str]) -> bool {
    let Some(start) = words.windows(2).position(|pair| pair == ["BEGIN", "ATOMIC"]) else { return false };
    let count = |wanted| words[start..].iter().filter(|word| **word == wanted).count();
    count("END") <= count("CASE")
}

/// Owners and rights, the file's own transactions, and what hosts add to a database that only a superuser could make.
fn is_left_out(words: &[&str]) -> bool {
    let is = |word: &str, name| word.trim_start_matches('"') == name;
    match *words {
        ["GRANT" | "REVOKE" | "BEGIN" | "COMMIT" | "END", ..]
        | ["START", "TRANSACTION", ..]
        | ["ALTER", "DEFAULT", "PRIVILEGES", ..]
        | ["SET" | "RESET", "SESSION", "AUTHORIZATION", ..]
        | ["SET", "ROLE" | "TRANSACTION_TIMEOUT" | "DEFAULT_TABLESPACE", ..]
        | ["COMMENT", "ON", "EXTENSION", ..] => true,
        ["ALTER", .., "OWNER", "TO", _] => !words.contains(&"RENAME"),
        ["CREATE", "SCHEMA", name] | ["COMMENT", "ON", "SCHEMA", name, ..] if is(name, "PUBLIC") => true,
        ["CREATE", "EXTENSION", ..] => words.iter().any(|word| is(word, "PG_STAT_STATEMENTS")),
        ["CREATE", "SCHEMA", name] | ["CREATE", "FUNCTION", name, ..] | ["CREATE", "EVENT", .., name, _] => {
            is(name, "_HEROKU")
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(text: &str) -> Result<String, String> {
        let (mut script, mut out) = (Script::default(), Vec::new());
        text.split_inclusive('\n').try_for_each(|line| script.line(line.as_bytes(), &mut out))?;
        script.end().map(|()| String::from_utf8(out).unwrap())
    }

    #[test]
    fn owners_rights_and_transactions_are_left_out_and_lines_keep_their_numbers() {
        let dump = "\\restrict key\nBEGIN;\nCREATE TABLE t (a text);\nALTER TABLE public.t\n  OWNER TO \"u 1\";\n\
            GRANT ALL ON t TO reader;\nCREATE SCHEMA \"public\";\nCREATE SCHEMA _heroku;\ncommit;\n";
        assert_eq!(run(dump).unwrap(), "\n\nCREATE TABLE t (a text);\n\n\n\n\n\n\n");
    }

    #[test]
    fn what_only_looks_like_them_stays() {
        for kept in [
            "COPY t (a) FROM stdin;\nGRANT ALL; it's\n\\N\n\\.\nSELECT 1;\n",
            "INSERT INTO t VALUES ('it''s;\nCOMMIT;\n\\', E'\\';\nGRANT x;');\n",
            "CREATE FUNCTION f() RETURNS void AS $a$\nBEGIN\nGRANT x; $$;\nEND;\n$a$ LANGUAGE plpgsql;\n",
            "CREATE FUNCTION f(int) RETURNS int BEGIN ATOMIC\nSELECT CASE WHEN $1 > 0 THEN 1 END;\nEND;\n",
            "ALTER TABLE t RENAME owner TO keeper; /* /* */ ;COMMIT; */ -- ;COMMIT;\n",
            "CREATE TABLE \"a;COMMIT;\" (price$ int, b$ int);\n",
        ] {
            assert_eq!(run(kept).as_deref(), Ok(kept));
        }
    }

    #[test]
    fn a_setting_goes_to_our_database_as_text_on_its_own_lines() {
        let dump = "ALTER TABLE t OWNER TO \"shop\";\nalter database \"d 1\"\n set a.b = '$bko0$';\n\
            ALTER ROLE shop IN DATABASE d RESET ALL;\nALTER USER reader SET a = 1;\n";
        let want = "\nSELECT pg_temp.bko_set($bko1$alter database \"d 1\"\n set a.b = '$bko0$';$bko1$, false);\n\
            SELECT pg_temp.bko_set($bko0$ALTER ROLE shop IN DATABASE d RESET ALL;$bko0$, true);\n\
            SELECT pg_temp.bko_set($bko0$ALTER USER reader SET a = 1;$bko0$, false);\n";
        assert_eq!(run(dump).unwrap(), want);
    }

    #[test]
    fn only_the_empty_search_path_of_pg_dump_is_widened() {
        let dump = "CREATE SCHEMA a;\nSELECT pg_catalog.set_config('search_path', '', false);\nCREATE SCHEMA b;\n\
            CREATE TABLE b.t ();\nSET search_path = b;\nCREATE SCHEMA c;\n";
        let widened = Vec::from_iter(run(dump).unwrap().lines().map(|line| line.ends_with("bko_widen_path();")));
        assert_eq!(widened, [false, true, true, false, false, false]);
    }

    #[test]
    fn a_file_that_is_cut_or_leaves_the_transaction_is_refused() {
        for (text, want) in [
            ("COPY t FROM stdin;\n1\n", "line 2, in the rows"),
            ("DELETE FROM t", "line 1, in a statement"),
            ("-- PostgreSQL database dump\nSELECT 1;\n", "without the last comment"),
            ("-- nothing\n", "before its first statement"),
            ("SELECT 1;\n\\connect other\n", "line 2: only SQL"),
            ("ROLLBACK;\n", "line 1: this statement would end"),
        ] {
            let fault = run(text).unwrap_err();
            assert!(fault.contains(want), "{fault}");
        }
        assert!(run("-- PostgreSQL database dump\nSELECT 1;\n-- PostgreSQL database dump complete\n").is_ok());
    }
}
