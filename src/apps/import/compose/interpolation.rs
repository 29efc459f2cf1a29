//! `${NAME:-default}` and its kin, with the values of `.env`. The shell's variables are never read. Pure.

use std::collections::BTreeMap;

use bko_apps_core::validate::{LONGEST_VARIABLE, Total};

use super::super::secret::is_secret;
use super::super::{Folder, Node};
use super::merged::Merged;
use crate::ops::dotenv;

/// Defaults within defaults.
const DEEPEST: usize = 16;
/// The parser leaves `PORT` out, but puts its value into a later line.
const PORT_COPY: &str = "COMPOSE_COPY_OF_PORT";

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
}

impl Text {
    /// A value of a file, in which nothing is replaced.
    pub(super) fn literal(value: &str) -> Self {
        Self { template: value.replace('$', "$$"), is_from_file: true, ..Self::default() }
    }

    pub(super) fn plain(&self) -> Option<String> {
        (!self.has_gap).then(|| self.template.replace("$$", "$"))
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
}

/// The variables of a file in the format of `.env`, and warnings. Only `${NAME}` of a line above is replaced yet.
fn parse(place: &str, text: &str) -> Result<(BTreeMap<String, String>, Vec<String>), String> {
    let (mut variables, warnings) =
        dotenv::parse(place, &format!("{text}\n{PORT_COPY}=${{PORT}}")).map_err(|fault| fault.to_string())?;
    if let Some(port) = variables.remove(PORT_COPY).filter(|port| port != "${PORT}") {
        variables.insert("PORT".into(), port);
    }
    let warnings = warnings.iter().map(ToString::to_string);
    let is_moot =
        |one: &str| [PORT_COPY, " PORT is skipped", " contains a $ that is kept"].iter().any(|part| one.contains(part));
    Ok((variables, warnings.filter(|one| !is_moot(one)).collect()))
}

/// For each name of such a file, its line and whether its dollar signs are only that.
fn definitions(text: &str) -> BTreeMap<&str, (usize, bool)> {
    let lines = text.lines().enumerate().filter(|(_, line)| !line.trim_start().starts_with('#'));
    let all = lines.filter_map(|(at, line)| {
        let (name, value) = line.split_once('=')?;
        let is_literal = value.trim_start().starts_with(['\'', '`']) || value.contains("\\$");
        Some((name.split_whitespace().last()?.trim_start_matches('\u{feff}'), (at, is_literal)))
    });
    all.collect()
}

#[derive(Default)]
pub(super) struct Dotenv(BTreeMap<String, String>);

impl Dotenv {
    /// That beside the Compose file. A fault in it is said at `about`.
    pub(super) fn of(folder: &Folder<'_>, about: &Node<'_>) -> Self {
        let Some(text) = folder.path(".env").and_then(|path| folder.text(&path)) else { return Self::default() };
        match Self::default().file(".env", &text) {
            Ok((variables, _)) => {
                let known = variables.into_iter().filter_map(|(name, value)| {
                    if value.has_gap {
                        about.remark(&format!(
                            "{name} in .env needs a variable that is not set there, so {name} is treated as unset"
                        ));
                    }
                    Some((name, value.plain()?))
                });
                Self(known.collect())
            }
            Err(fault) => {
                about.remark(&format!("no variables from .env are substituted: {fault}"));
                Self::default()
            }
        }
    }

    /// The variables of a file in the format of `.env`, and warnings. A value may be made of these variables, and of
    /// the lines above it.
    pub(super) fn file(&self, place: &str, text: &str) -> Result<(BTreeMap<String, Text>, Vec<String>), String> {
        let ((variables, warnings), definitions) = (parse(place, text)?, definitions(text));
        let definition = |name: &str| definitions.get(name).copied().unwrap_or_default();
        let mut written = Vec::from_iter(variables);
        written.sort_by_key(|(name, _)| definition(name));
        let (mut known, mut all, mut total) = (Self(self.0.clone()), BTreeMap::new(), Total::default());
        for (name, value) in written {
            let (_, is_literal) = definition(&name);
            let value = if is_literal { Text::literal(&value) } else { known.expand(&value) };
            total.add(&name, value.template.as_bytes());
            total.check().map_err(|limit| format!("{place}: with {name}, {limit}"))?;
            if let Some(plain) = value.plain() {
                known.0.entry(name.clone()).or_insert(plain);
            }
            all.insert(name, Text { is_from_file: true, ..value });
        }
        Ok((all, warnings))
    }

    pub(super) fn all(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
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
            from.leave(
                "this uses a variable that has no default and is not set in .env; set it there, or write out the value",
            );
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
                return text.gap("");
            }
            rest = if let Some(inner) = after.strip_prefix('{') {
                let Some(end) = closing(inner) else { return text.gap("") };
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
        // After a colon, an empty value counts as none.
        let value = self.get(name).filter(|value| !value.is_empty() || !operation.starts_with(':'));
        let mut letters = operation.strip_prefix(':').unwrap_or(operation).chars();
        let start = text.template.len();
        match (letters.next(), value) {
            (None | Some('-' | '?'), Some(value)) => {
                text.template.push_str(&value.replace('$', "$$"));
                text.is_from_file |= !value.is_empty();
            }
            (Some('-'), None) | (Some('+'), Some(_)) => self.append(letters.as_str(), text, depth + 1),
            (Some('+'), None) => {}
            _ => text.gap(name),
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
        let dotenv = Dotenv(parse(".env", "A=a\nEMPTY=\nPORT=81\nTOKEN=abcdefgh").unwrap().0);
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
