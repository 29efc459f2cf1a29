//! The command and environment of a systemd unit. IO: reads the unit, its drop-ins and its environment files.

use std::collections::BTreeMap;

use bko_base::error::Failure;

use super::{Definition, Environment, UNKNOWN, assignments, is_variable_name, variable};
use crate::k3s::files::Files;

/// In rising order of precedence.
pub(super) const UNIT_FOLDERS: [&str; 4] =
    ["/usr/lib/systemd/system", "/usr/local/lib/systemd/system", "/run/systemd/system", "/etc/systemd/system"];

/// `None` is a unit without a command, such as a masked one.
pub(super) fn read(files: &Files, name: &str, path: &str) -> Result<Option<Definition>, Failure> {
    let mut environment = Environment::new();
    let mut environment_files = Vec::new();
    let mut start = None;
    let mut has_own_cgroups = false;
    for path in [vec![path.to_owned()], drop_ins(files, name)?].concat() {
        for (key, value) in assignments(&files.read(&path)?.unwrap_or_default()) {
            let value = expand_specifiers(&value, name);
            match key.as_str() {
                "ExecStart" => start = (!value.is_empty()).then(|| (path.clone(), value)),
                "Environment" if value.is_empty() => environment.clear(),
                "Environment" => environment.extend(assignments(&words(&value).join("\n"))),
                "EnvironmentFile" if value.is_empty() => environment_files.clear(),
                "EnvironmentFile" => environment_files.push(value.trim_start_matches('-').to_owned()),
                "Delegate" => has_own_cgroups = matches!(value.as_str(), "yes" | "true"),
                _ => {}
            }
        }
    }
    let Some((path, line)) = start else { return Ok(None) };
    let command = if environment_files.iter().any(|file| file.contains([UNKNOWN, '*', '?', '['])) {
        Err("the name of an EnvironmentFile has a wildcard or an unknown specifier")
    } else {
        for file in environment_files {
            let variables = assignments(&files.read(&file)?.unwrap_or_default());
            environment.extend(variables.into_iter().map(|(name, value)| (name, words(&value).join(" "))));
        }
        Ok(command_words(&line, &environment))
    };
    Ok(Some(Definition { path, command, environment, has_own_cgroups }))
}

/// In the order of their names. Of two with the same name, only that in the folder of higher precedence counts.
fn drop_ins(files: &Files, name: &str) -> Result<Vec<String>, Failure> {
    let mut paths = BTreeMap::new();
    for folder in UNIT_FOLDERS {
        for path in files.list(&format!("{folder}/{name}.service.d"))? {
            let file = path.rsplit('/').next().unwrap_or_default().to_owned();
            paths.insert(file, path);
        }
    }
    Ok(paths.into_values().filter(|path| path.ends_with(".conf")).collect())
}

/// Replaces `%N` and its kind. A percent sign before anything but a letter stays, as in `5%,`.
fn expand_specifiers(value: &str, name: &str) -> String {
    let mut expanded = String::new();
    let mut rest = value.chars().peekable();
    while let Some(character) = rest.next() {
        match rest.next_if(|next| character == '%' && (*next == '%' || next.is_ascii_alphabetic())) {
            None | Some('%') => expanded.push(character),
            Some('N' | 'p') => expanded.push_str(name),
            Some('n') => expanded.extend([name, ".service"]),
            Some(_) => expanded.push(UNKNOWN),
        }
    }
    expanded
}

/// The program and arguments of an `ExecStart`.
fn command_words(line: &str, environment: &Environment) -> Vec<String> {
    let command = line.trim_start_matches(['-', '+', '!', '@', ':']);
    let prefixes = line.strip_suffix(command).unwrap_or_default();
    let mut words = words(command);
    // With this prefix, the second word is the name of the process and no argument.
    if prefixes.contains('@') && words.len() > 1 {
        words.remove(1);
    }
    if prefixes.contains(':') { words } else { words.iter().flat_map(|word| expand(word, environment)).collect() }
}

/// Splits a command line at white space outside of quotes. Escapes such as `\x20` and open quotes give `UNKNOWN`.
fn words(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => word.extend(characters.next().map(|next| if next.is_alphanumeric() { UNKNOWN } else { next })),
            '\'' | '"' if quote.is_none() => quote = Some(character),
            _ if quote == Some(character) => quote = None,
            _ if quote.is_none() && character.is_whitespace() => words.push(std::mem::take(&mut word)),
            _ => word.push(character),
        }
    }
    words.push(word);
    words.extend(quote.map(|_| UNKNOWN.to_string()));
    words.retain(|word| !word.is_empty());
    words
}

/// A word `$NAME` is a list of words, `${NAME}` is a part of one word, and `$$` is a dollar sign.
fn expand(word: &str, environment: &Environment) -> Vec<String> {
    if let Some(name) = word.strip_prefix('$').filter(|name| is_variable_name(name)) {
        return words(&variable(name, environment));
    }
    let mut expanded = String::new();
    let mut rest = word;
    while let Some((before, after)) = rest.split_once('$') {
        expanded.push_str(before);
        match after.strip_prefix('{').and_then(|inner| inner.split_once('}')) {
            Some((name, tail)) => {
                let value = if is_variable_name(name) { variable(name, environment) } else { UNKNOWN.to_string() };
                expanded.push_str(&value);
                rest = tail;
            }
            None => {
                expanded.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
            }
        }
    }
    vec![expanded + rest]
}
