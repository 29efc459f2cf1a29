//! A Procfile as Heroku reads it: `type: command` on each line. Pure.

use std::collections::BTreeMap;

use bko_base::{json, text};
use sha2::{Digest as _, Sha256};

use crate::project::LONGEST_PROCESS;
use crate::validate::{self, Problem};

/// Bytes of all types and commands as JSON. They travel in the report of a build.
pub const LONGEST: usize = 3500;
/// Heroku allows no longer name.
const LONGEST_NAME: usize = 63;

/// What a Procfile says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Procfile {
    /// The process types and their commands, untouched: a shell reads them.
    pub processes: BTreeMap<String, String>,
    /// Names that were changed and lines that do not count, each with its line.
    pub warnings: Vec<String>,
}

/// Reads a Procfile in UTF-8, or in UTF-16 with a byte order mark.
///
/// # Errors
/// `InvalidProcfile`, with the line.
pub fn parse(bytes: &[u8]) -> Result<Procfile, Problem> {
    let (text, mut procfile) = (text::decode_lossy(bytes).replace("\r\n", "\n"), Procfile::default());
    for (line, number) in text.split(['\n', '\r']).map(str::trim).zip(1..) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let at = |what: &str| format!("line {number} of the Procfile: {what}");
        let (written, command) = split(line).map_err(|fault| invalid(at(&fault)))?;
        let name = process_type(written).map_err(|fault| invalid(at(&fault)))?;
        if name != written {
            let rule = format!(
                "a name must start with a letter and have up to {LONGEST_PROCESS} characters of a-z, 0-9 and -"
            );
            procfile.warnings.push(at(&format!("\"{written}\" is renamed to \"{name}\", because {rule}")));
        }
        if command.is_empty() {
            return Err(invalid(at(&format!("\"{written}\" has no command"))));
        }
        if procfile.processes.insert(name.clone(), command.to_owned()).is_some() {
            procfile.warnings.push(at(&format!("\"{name}\" is defined twice, and the later line is used")));
        }
    }
    fits(&procfile.processes)?;
    Ok(procfile)
}

/// The name that a process type of Heroku has here: `Mail_Worker` is `mail-worker`. A valid name stays as it is.
///
/// # Errors
/// What is wanted.
pub fn process_type(written: &str) -> Result<String, String> {
    let Err(fault) = validate::process_type(written) else { return Ok(written.to_owned()) };
    let is_plain = written.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    if !is_plain || written.len() > LONGEST_NAME {
        return Err(fault);
    }
    let mut name = written.to_ascii_lowercase().replace('_', "-").trim_matches('-').to_owned();
    if name.starts_with(|c: char| c.is_ascii_digit()) {
        name.insert_str(0, "p-");
    }
    if name.len() > LONGEST_PROCESS {
        // Long names often differ only at their end.
        let end = format!("-{}", hex::encode(&Sha256::digest(&name)[..2]));
        name = format!("{}{end}", name[..LONGEST_PROCESS - end.len()].trim_end_matches('-'));
    }
    validate::process_type(&name).map(|()| name)
}

/// Refuses what the report of a build cannot hold.
///
/// # Errors
/// `InvalidProcfile`, with the size.
pub fn fits(processes: &BTreeMap<String, String>) -> Result<(), Problem> {
    match json::to_value(processes).to_string().len() {
        ..=LONGEST => Ok(()),
        size => Err(invalid(format!(
            "the commands of the process types total {size} bytes, and the limit is {LONGEST}; move them into scripts"
        ))),
    }
}

fn split(line: &str) -> Result<(&str, &str), String> {
    if line.contains(['\0', char::REPLACEMENT_CHARACTER]) {
        return Err("the file is not valid text; save it as UTF-8".into());
    }
    let (name, command) = line.split_once(':').ok_or("expected TYPE: COMMAND, such as web: ./server")?;
    Ok((name.trim_end(), command.trim_start()))
}

fn invalid(message: String) -> Problem {
    Problem::new("InvalidProcfile", message)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn commands_stay_as_they_are_written_in_every_encoding() {
        let web = r#"a && b --bind "0.0.0.0:$PORT" 'é  🦀' # z"#;
        let text = format!("\u{feff}# all\r\nweb: {web}\r\n\r\n  # c: d\rworker :w");
        let wide = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
        let latin = [text.as_bytes(), b"\n# caf\xe9"].concat();
        for bytes in [text.clone().into_bytes(), wide(u16::to_le_bytes), wide(u16::to_be_bytes), latin] {
            let processes = [("web".into(), web.into()), ("worker".into(), "w".into())].into();
            assert_eq!(parse(&bytes), Ok(Procfile { processes, warnings: Vec::new() }));
        }
    }

    #[test]
    fn names_are_mapped_and_the_last_duplicate_counts_with_a_warning() {
        let procfile = parse(b"web: a\nMail_Worker: b\nweb: c").unwrap();
        assert_eq!(json!(procfile.processes), json!({"web": "c", "mail-worker": "b"}));
        let [mapped, twice] = &procfile.warnings[..] else { panic!("{procfile:?}") };
        assert!(mapped.starts_with("line 2 of the Procfile: \"Mail_Worker\" is renamed to \"mail-worker\""));
        assert_eq!(twice, "line 3 of the Procfile: \"web\" is defined twice, and the later line is used");
        assert_eq!(["_a_", "2fa"].map(|name| process_type(name).unwrap()), ["a", "p-2fa"]);
    }

    #[test]
    fn long_names_stay_apart_and_never_change() {
        let names = ["celery_worker_priority_high", "celery_worker_priority_low"];
        assert_eq!(names.map(|name| process_type(name).unwrap()), ["celery-worker-p-96d1", "celery-worker-p-1f08"]);
        assert!(process_type(&"a".repeat(63)).is_ok() && process_type(&"a".repeat(64)).is_err());
    }

    #[test]
    fn a_mistake_is_told_with_its_line() {
        let long = format!("web: {}", "\"".repeat(2000));
        for (text, want) in [
            (&b"# x\njust words"[..], "line 2 of the Procfile: expected TYPE: COMMAND"),
            (b"web:", "line 1 of the Procfile: \"web\" has no command"),
            (b"My Worker: a", "line 1 of the Procfile: \"My Worker\" is not a valid name"),
            (b": a", "line 1 of the Procfile: \"\" is not a valid name"),
            (b"Run: a", "line 1 of the Procfile: the process type \"run\" is reserved"),
            (b"w\0e\0b\0:\0 \0a\0", "line 1 of the Procfile: the file is not valid text"),
            (b"web: caf\xe9", "line 1 of the Procfile: the file is not valid text"),
            (long.as_bytes(), "the commands of the process types total 4010 bytes"),
        ] {
            let problem = parse(text).unwrap_err();
            assert!(problem.reason == "InvalidProcfile" && problem.message.starts_with(want), "{problem:?}");
        }
    }
}
