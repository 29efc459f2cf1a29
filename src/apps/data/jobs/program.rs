//! A program of PostgreSQL or MariaDB as a child process, and its errors without the rows that they may quote.

use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::process::{Child, Command, Stdio};
use std::thread::JoinHandle;

use anyhow::{Context as _, bail};
use bko_base::printable;

/// Lines of its errors that are kept.
const LINES: usize = 3;
const LONGEST_LINE: u64 = 4096;
/// How many names a message lists, and how many characters of each.
const NAMES: (usize, usize) = (5, 60);

/// The errors that a program has printed.
#[derive(Debug, Default)]
pub(crate) struct Errors {
    message: String,
    /// Whether the program is a `pg_restore --verbose` that has skipped what failed, and gone on to its end.
    pub(crate) were_skipped: bool,
}

impl std::fmt::Display for Errors {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)
    }
}

/// It is killed when this is dropped.
pub(crate) struct Program {
    name: String,
    pub(crate) child: Child,
    errors: Option<JoinHandle<Errors>>,
}

impl Program {
    pub(crate) fn start(command: &mut Command) -> anyhow::Result<Self> {
        let name = command.get_program().to_string_lossy().into_owned();
        // Its errors are recognized by their English words.
        let command = command.env("LC_MESSAGES", "C").env_remove("LC_ALL").env_remove("LANGUAGE");
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut child = child.with_context(|| format!("cannot start {name}"))?;
        let errors = child.stderr.take().map(|stderr| std::thread::spawn(|| errors(stderr)));
        Ok(Self { name, child, errors })
    }

    /// Runs one to its end, and returns what it printed. It may end before it has read all of `input`.
    pub(crate) fn output(command: &mut Command, mut input: impl Read + Send) -> anyhow::Result<String> {
        let mut program = Self::start(command)?;
        let (mut stdin, mut stdout) =
            program.child.stdin.take().zip(program.child.stdout.take()).context("no pipes")?;
        let mut printed = Vec::new();
        let (fed, read) = std::thread::scope(|scope| {
            let feeder = scope.spawn(move || io::copy(&mut input, &mut stdin).and_then(|_| stdin.flush()));
            let read = stdout.read_to_end(&mut printed);
            (feeder.join().unwrap_or_else(|_| Err(io::ErrorKind::Other.into())), read)
        });
        match fed {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                return Err(error).context("cannot read the dump");
            }
            _ => program.finish()?,
        }
        read?;
        Ok(String::from_utf8_lossy(&printed).into_owned())
    }

    /// Ends its input, and waits for it.
    pub(crate) fn finish(&mut self) -> anyhow::Result<()> {
        let status = self.child.wait()?;
        let errors = self.errors.take().and_then(|errors| errors.join().ok()).unwrap_or_default();
        match errors {
            _ if status.success() => Ok(()),
            errors if errors.message.is_empty() => bail!("{} exited with {status}", self.name),
            errors => bail!(errors),
        }
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The first errors of a stream, which is read to its end. Details, contexts and commands may quote data.
fn errors(stream: impl Read) -> Errors {
    let (mut stream, mut line, mut kept) = (BufReader::new(stream), Vec::new(), Vec::new());
    let (mut is_quoting, mut failed, mut went_on) = (false, Vec::new(), false);
    while stream.by_ref().take(LONGEST_LINE).read_until(b'\n', &mut line).is_ok_and(|count| count > 0) {
        let text = String::from_utf8_lossy(&line);
        is_quoting |= ["DETAIL:", "CONTEXT:", "Command was:"].iter().any(|word| text.starts_with(word));
        let is_error = [": error: ", "ERROR: ", "FATAL: ", "PANIC: "].iter().any(|word| text.contains(word));
        if let Some(error) = mariadb_error(&text).filter(|_| !is_quoting && kept.len() < LINES) {
            kept.push(error.trim().to_owned());
            // The value that an error quotes may have more lines.
            is_quoting = text.starts_with("ERROR ");
        } else if is_error && !is_quoting && kept.len() < LINES {
            kept.push(text.split_whitespace().collect::<Vec<_>>().join(" "));
        }
        // Its number, its two object ids, and then its kind, name and owner.
        let entry = text.strip_prefix("pg_restore: from TOC entry ").and_then(|rest| rest.splitn(4, ' ').nth(3));
        failed.extend(entry.map(|entry| entry.rsplit_once(' ').map_or(entry, |(what, _owner)| what).to_owned()));
        went_on = text.starts_with("pg_restore: warning: errors ignored on restore: ");
        line.clear();
    }
    let message =
        if went_on { format!("skipped because of errors: {}", listed(failed.iter())) } else { kept.join("; ") };
    Errors { message, were_skipped: went_on }
}

/// The part of a line that tells an error of one of MariaDB's programs. That of a statement in a script ends before
/// its first quote, where a row may follow.
fn mariadb_error(line: &str) -> Option<&str> {
    if line.strip_prefix("ERROR ").is_some_and(|rest| rest.starts_with(|first: char| first.is_ascii_digit())) {
        return if line.contains(" at line ") { line.split('\'').next() } else { Some(line) };
    }
    (line.starts_with("mariadb-dump: ") || line.contains(" [ERROR] ")).then_some(line)
}

/// The first of some names, and how many follow.
pub(crate) fn listed<'a>(names: impl ExactSizeIterator<Item = &'a String>) -> String {
    let (most, longest) = NAMES;
    let more = names.len().checked_sub(most).filter(|more| *more > 0).map(|more| format!(" and {more} more"));
    Vec::from_iter(names.take(most).map(|name| printable::line(name, longest))).join(", ") + &more.unwrap_or_default()
}

/// The major version of a program.
pub(crate) fn major(name: &str) -> anyhow::Result<u32> {
    let said = Program::output(Command::new(name).arg("--version"), io::empty())?;
    let mut numbers = said.split(|c: char| !c.is_ascii_digit());
    numbers.find_map(|number| number.parse().ok()).with_context(|| format!("{name} reports no version"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_of_mariadb_ends_before_the_value_that_it_quotes() {
        let said = "ERROR 1062 (23000) at line 7: Duplicate entry 'a@b\nERROR 1 hunter2' for key 'mail'\n";
        assert_eq!(errors(said.as_bytes()).message, "ERROR 1062 (23000) at line 7: Duplicate entry");
    }

    #[test]
    fn an_error_is_told_without_the_row_that_caused_it() {
        let said = "NOTICE:  fine\npg_restore: error: COPY failed for table \"t\": ERROR:  duplicate key\n\
                    DETAIL:  Key (mail)=(a@b) exists.\nCONTEXT:  COPY t, line 1: \"a\nERROR: hunter2\"\n";
        assert_eq!(
            errors(said.as_bytes()).message,
            "pg_restore: error: COPY failed for table \"t\": ERROR: duplicate key"
        );
    }
}
