//! `${NAME:-default}` and its kin, with the values of `.env`. The shell's variables are never read. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::validate::{LONGEST_VARIABLE, MOST_VARIABLES, Total};
use indexmap::IndexMap;

use super::super::secret::is_secret;
use super::super::{Folder, Node};
use super::env_file::{self, Assignment};
use super::examples;
use super::merged::Merged;

/// Defaults within defaults.
const DEEPEST: usize = 16;

/// A value after interpolation.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Text {
    /// `$$` is a dollar sign, and `${NAME}` a variable that nothing sets.
    pub(super) template: String,
    pub(super) has_gap: bool,
    /// Whether a secret went into it.
    pub(super) has_secret: bool,
    /// Whether a value of `.env` or of an `env_file` went into it. Such files are seldom committed.
    pub(super) is_from_file: bool,
    /// Whether it has a `${` that Compose refuses, or has grown too long.
    is_malformed: bool,
}

impl Text {
    pub(super) fn plain(&self) -> Option<String> {
        (!self.has_gap).then(|| self.template.replace("$$", "$"))
    }

    /// Whether it is a secret as the value of this variable. An unquoted `$` in a password leaves a gap in it.
    pub(super) fn is_secret(&self, name: &str) -> bool {
        let known = if self.is_unknown() { String::new() } else { self.template.replace("$$", "$") };
        self.has_secret || is_secret(name, &known)
    }

    /// Whether it is one variable that nothing sets.
    pub(super) fn is_unknown(&self) -> bool {
        let inside = self.template.strip_prefix("${").and_then(|rest| rest.strip_suffix('}'));
        inside.is_some_and(|name| !name.contains('}'))
    }

    fn gap(&mut self, name: &str) {
        self.template.extend(["${", name, "}"]);
        self.has_gap = true;
    }

    fn malformed(&mut self, name: &str) {
        self.gap(name);
        self.is_malformed = true;
    }
}

/// The variables of an `env_file`.
pub(super) struct EnvFile {
    pub(super) variables: Vec<(String, Text)>,
    /// The path of the example that they are from, if the file is missing.
    pub(super) example: Option<String>,
}

/// The variables that the lines of env files can read.
#[derive(Default)]
pub(super) struct Scope {
    known: Dotenv,
    /// The names whose values no line replaces for later lines.
    fixed: BTreeSet<String>,
}

impl Scope {
    /// For the `env_file` of a service. As in Compose, `.env` counts first, then its `environment`, then earlier lines.
    pub(super) fn of_service(keys: &Merged<'_>, dotenv: &Dotenv) -> Self {
        if !keys.get("env_file").exists() {
            return Self::default();
        }
        let mut known = dotenv.clone();
        for (name, _, written) in keys.get("environment").pairs() {
            if let Some(written) = written {
                known.values.entry(name).or_insert_with(|| dotenv.expand(&written));
            }
        }
        Self::over(known)
    }

    fn over(known: Dotenv) -> Self {
        Self { fixed: known.values.keys().cloned().collect(), known }
    }

    /// An env file, or else its example. None if both are missing, or if it cannot be read, which stops the import.
    pub(super) fn read(&mut self, folder: &Folder<'_>, path: &str, format: &Node<'_>) -> Option<EnvFile> {
        let Some(bytes) = folder.bytes(path) else {
            let above = || examples::find_above(folder, path).filter(|_| folder.path(".env").as_deref() == Some(path));
            let example = examples::find(folder, path).or_else(above)?;
            format.take();
            return Some(EnvFile { variables: self.assign_example(folder, &example), example: Some(example) });
        };
        let variables = match format.text().as_deref() {
            None => self.assign(&bytes, false),
            Some("raw") => self.assign(&bytes, true),
            Some(_) => Err("its `format` is not raw, which is the only one that Compose has".into()),
        };
        let variables = variables.and_then(|all| match all.len() {
            ..=MOST_VARIABLES => Ok(all),
            count => Err(format!("it has {count} variables, and a process has at most {MOST_VARIABLES}")),
        });
        Some(EnvFile { variables: variables.map_err(|why| folder.stop(path, why)).ok()?, example: None })
    }

    /// An example is written for people, so a line that Compose would refuse is skipped.
    fn assign_example(&mut self, folder: &Folder<'_>, path: &str) -> Vec<(String, Text)> {
        let bytes = folder.bytes(path).unwrap_or_default();
        self.assign(&bytes, false).unwrap_or_else(|_| {
            let lines = bytes.split(|byte| *byte == b'\n');
            lines.flat_map(|line| self.assign(line, false).unwrap_or_default()).collect()
        })
    }

    fn assign(&mut self, bytes: &[u8], is_raw: bool) -> Result<Vec<(String, Text)>, String> {
        let (mut all, mut total) = (IndexMap::new(), Total::default());
        for Assignment { line, name, value } in env_file::parse(bytes, is_raw)? {
            let value = value.map(|written| self.known.expand(&written));
            let Some(mut value) = value.or_else(|| self.known.get(&name).cloned()) else { continue };
            if value.is_malformed {
                return Err(format!(
                    "line {line}: expected ${{NAME}} or ${{NAME:-default}}, and a value of up to 128 KiB; put a value \
                     with a literal $ in single quotes"
                ));
            }
            total.add(&name, value.template.as_bytes());
            total.check().map_err(|limit| format!("line {line}: {limit}"))?;
            value.is_from_file = true;
            if !self.fixed.contains(&name) {
                self.known.values.insert(name.clone(), value.clone());
            }
            all.insert(name, value);
        }
        Ok(all.into_iter().collect())
    }
}

/// The variables of `.env`.
#[derive(Clone, Default)]
pub(super) struct Dotenv {
    values: BTreeMap<String, Text>,
    /// The variables of the example of a missing `.env`. They count only where the Compose file has no default.
    examples: BTreeMap<String, Text>,
    /// The path of that example.
    example_file: Option<String>,
}

impl Dotenv {
    /// With those variables of these files that are not set yet. A file that cannot be read stops the import.
    pub(super) fn with_files(&self, folder: &Folder<'_>, paths: &[String]) -> Self {
        let mut scope = Scope::over(self.clone());
        for path in paths {
            if let Err(why) = scope.assign(&folder.bytes(path).unwrap_or_default(), false) {
                folder.stop(path, why);
            }
        }
        scope.known
    }

    pub(super) fn add_examples(&mut self, folder: &Folder<'_>, path: &str) {
        self.example_file.get_or_insert_with(|| path.to_owned());
        let variables = Scope::over(self.clone()).assign_example(folder, path);
        for (name, value) in variables.into_iter().filter(|(_, value)| !value.has_gap) {
            // No key of the Compose file reads this one, and without it no service may start.
            let all = if name == "COMPOSE_PROFILES" { &mut self.values } else { &mut self.examples };
            all.entry(name).or_insert(value);
        }
    }

    pub(super) fn add_examples_of(&mut self, other: &Self) {
        for (name, value) in &other.examples {
            self.examples.entry(name.clone()).or_insert_with(|| value.clone());
        }
    }

    /// Where the user sets a variable for the next import. A new `.env` would take the place of its whole example.
    pub(super) fn file(&self) -> &str {
        self.example_file.as_deref().unwrap_or(".env")
    }

    pub(super) fn set(&mut self, name: &str, value: Text) {
        self.values.insert(name.to_owned(), value);
    }

    pub(super) fn all(&self) -> &BTreeMap<String, Text> {
        &self.values
    }

    pub(super) fn get(&self, name: &str) -> Option<&Text> {
        self.values.get(name)
    }

    pub(super) fn examples(&self) -> &BTreeMap<String, Text> {
        &self.examples
    }

    pub(super) fn expand(&self, written: &str) -> Text {
        let mut text = Text::default();
        self.append(written, &mut text, 0);
        text
    }

    /// A setting, which is named if it cannot be written down.
    pub(super) fn plain(&self, from: &Node<'_>, written: &str) -> Option<String> {
        let text = self.expand(written);
        if text.has_secret {
            from.leave("this value contains a secret; store the secret in a config var, and refer to it by name");
        } else if text.has_gap {
            from.leave(&format!(
                "this uses a variable that has no default and is not set in {}; set it there, or write out the value",
                self.file()
            ));
        }
        text.plain().filter(|_| !text.has_secret)
    }

    pub(super) fn text(&self, from: &Node<'_>) -> Option<String> {
        self.plain(from, &from.text()?)
    }

    pub(super) fn read<'a>(&self, key: &Merged<'a>) -> Option<(Node<'a>, String)> {
        let from = key.last()?;
        self.text(&from).map(|text| (from, text))
    }

    fn append(&self, mut rest: &str, text: &mut Text, depth: usize) {
        while let Some((before, after)) = rest.split_once('$') {
            text.template.push_str(before);
            if depth > DEEPEST || text.template.len() > LONGEST_VARIABLE {
                return text.malformed("");
            }
            rest = if let Some(inner) = after.strip_prefix('{') {
                let Some(end) = closing(inner) else { return text.malformed("") };
                self.substitute(&inner[..end], text, depth);
                &inner[end + 1..]
            } else if let (name, tail) = split_name(after)
                && !name.is_empty()
            {
                self.substitute(name, text, depth);
                tail
            } else {
                text.template.push_str("$$");
                after.strip_prefix('$').unwrap_or(after)
            };
        }
        text.template.push_str(rest);
    }

    /// What stands between the braces.
    fn substitute(&self, expression: &str, text: &mut Text, depth: usize) {
        let (name, operation) = split_name(expression);
        // After a colon, an empty value counts as none. For Compose, a variable that nothing sets is empty.
        let is_empty = |value: &Text| value.template.is_empty() || value.is_unknown();
        let value = self.get(name).filter(|value| !is_empty(value) || !operation.starts_with(':'));
        let mut letters = operation.strip_prefix(':').unwrap_or(operation).chars();
        let start = text.template.len();
        match (letters.next(), value) {
            (None | Some('-' | '?'), Some(value)) => {
                text.template.push_str(&value.template);
                text.has_gap |= value.has_gap;
                text.has_secret |= value.has_secret;
                text.is_from_file |= value.is_from_file && !value.template.is_empty();
            }
            (Some('-'), None) | (Some('+'), Some(_)) => self.append(letters.as_str(), text, depth + 1),
            (Some('+'), None) => {}
            (None | Some('?'), None) if !name.is_empty() => {
                let default = self.examples.get(name).and_then(|example| examples::default(name, example));
                match default.filter(|default| !default.is_empty()) {
                    Some(default) => text.template.push_str(&default),
                    None => text.gap(name),
                }
            }
            _ => text.malformed(name),
        }
        let added = &text.template[start..];
        text.has_secret |= !added.contains("${") && is_secret(name, added);
    }
}

pub(super) fn split_name(text: &str) -> (&str, &str) {
    let is_part = |(at, letter): &(usize, char)| {
        letter.is_ascii_alphabetic() || *letter == '_' || (*at > 0 && letter.is_ascii_digit())
    };
    text.split_at(text.char_indices().take_while(is_part).count())
}

pub(super) fn closing(text: &str) -> Option<usize> {
    let mut open = 1_usize;
    text.bytes().position(|byte| {
        open = open + usize::from(byte == b'{') - usize::from(byte == b'}');
        open == 0
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_has_the_value_that_compose_gives_it() {
        let mut scope = Scope::default();
        scope.assign(b"A=a\nEMPTY=\nPORT=81\nTOKEN=abcdefgh", false).unwrap();
        let dotenv = scope.known;
        for (written, want) in [
            ("$A-${A}_$PORT", "a-a_81"),
            ("${EMPTY:-x}|${EMPTY-x}|${NONE-x}", "x||x"),
            ("${NONE:-${OTHER:-${A}}}/b", "a/b"),
            ("${A:+x}|${EMPTY:+x}|${EMPTY+x}|${NONE+x}", "x||x|"),
            ("${A:?set it}", "a"),
            ("$$A $${A} 5$ $1 é$é", "$A ${A} 5$ $1 é$é"),
            ("${NONE:-{\"a\": 1}}", "{\"a\": 1}"),
        ] {
            assert_eq!(dotenv.expand(written).plain().as_deref(), Some(want), "{written}");
        }
        for written in ["$NONE", "${EMPTY:?set it}", "${A", "${A/a/b}", "${}", &"${N:-".repeat(40)] {
            assert_eq!(dotenv.expand(written).plain(), None, "{written}");
        }
        assert!(dotenv.expand("x$TOKEN").has_secret && dotenv.expand("${DB_PASSWORD:-abcdefgh}").has_secret);
        assert!(!dotenv.expand("${DB_PASSWORD}").has_secret);
    }
}
