//! A Procfile: `type: command` on each line. Pure.

use std::collections::BTreeMap;

use bko_apps_core::api::BuildFailure;
use bko_apps_core::validate;

use crate::report::{failure, json};

/// Bytes of all types and commands as JSON. They travel in the report.
pub(crate) const LONGEST: usize = 3500;

/// The process types and their commands, untouched: a shell reads them.
pub(crate) fn parse(text: &str) -> Result<BTreeMap<String, String>, BuildFailure> {
    let mut types = BTreeMap::new();
    for (line, number) in text.trim_start_matches('\u{feff}').lines().map(str::trim).zip(1..) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let wrong = |what: &str| invalid(format!("line {number} of the Procfile: {what}"));
        let (name, command) = line.split_once(':').ok_or_else(|| wrong("want TYPE: COMMAND, such as web: ./server"))?;
        let (name, command) = (name.trim_end(), command.trim_start());
        validate::process_type(name).map_err(|fault| wrong(&fault))?;
        if command.is_empty() || command.contains('\0') {
            return Err(wrong(&format!("\"{name}\" has no command that a shell can run")));
        }
        if types.insert(name.to_owned(), command.to_owned()).is_some() {
            return Err(wrong(&format!("\"{name}\" is there twice; remove one")));
        }
    }
    fits(&types)?;
    Ok(types)
}

/// Refuses what the report cannot hold.
pub(crate) fn fits(types: &BTreeMap<String, String>) -> Result<(), BuildFailure> {
    match json(types).len() {
        ..=LONGEST => Ok(()),
        size => Err(invalid(format!(
            "the commands of the process types have {size} bytes, and {LONGEST} is the most; move them into scripts"
        ))),
    }
}

pub(crate) fn invalid(cause: String) -> BuildFailure {
    failure("InvalidProcfile", cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_stay_as_they_are_written() {
        let web = r#"a && b --bind "0.0.0.0:$PORT" 'x  y' # z"#;
        let types = parse(&format!("\u{feff}# all\r\nweb: {web}\r\n\r\n  # c: d\nworker :w")).unwrap();
        assert_eq!(types, [("web".into(), web.into()), ("worker".into(), "w".into())].into());
    }

    #[test]
    fn a_mistake_is_told_with_its_line() {
        for (text, want) in [
            ("web: a\n\nweb: b", "line 3 of the Procfile: \"web\" is there twice"),
            ("# x\njust words", "line 2 of the Procfile: want TYPE: COMMAND"),
            ("web:", "line 1 of the Procfile: \"web\" has no command"),
            ("My Worker: a", "line 1 of the Procfile: "),
            (": a", "line 1 of the Procfile: "),
            (&format!("web: {}", "\"".repeat(2000)), "the commands of the process types have 4010 bytes"),
        ] {
            let failure = parse(text).unwrap_err();
            assert!(failure.cause.starts_with(want), "{failure:?}");
        }
    }
}
