//! `entrypoint`, `command` and `healthcheck` → the commands of a process, as Kubernetes expands them. Pure.

use std::time::Duration;

use bko_base::shell;

use super::super::merged::Merged;
use super::member::{Member, Words};
use super::template::{self, Reference};
use super::variables::Variables;
use crate::import::{Node, Plan, amounts, words};

/// Six failed checks restart an instance, which Compose never does. With this interval that takes a minute.
const SHORTEST_INTERVAL: Duration = Duration::from_secs(10);

/// A list, or a line that no shell reads.
pub(super) fn read<'a>(key: &Merged<'a>, variables: &mut Variables) -> Option<Words<'a>> {
    let from = key.last()?;
    if let Some(written) = from.words() {
        return Some(Words { words: written.iter().map(|word| variables.expand(word)).collect(), from });
    }
    let written = from.text()?;
    let expanded = variables.expand(&written);
    let line = template::replace(&expanded, |found| in_line(found, (&written, &expanded), &from, variables));
    Some(Words { words: words::split(&from, &line)?, from })
}

/// What becomes of an optional variable in a line. Compose splits the line after it has substituted the variables, so
/// there a value may be several words or none, while a config var is always a part of exactly one.
fn in_line(found: &Reference<'_>, (written, line): (&str, &str), from: &Node<'_>, variables: &mut Variables) -> String {
    let (name, text) = (found.name, template::with_defaults(found.written));
    let after = &line[found.before.len() + found.written.len()..];
    let is_edge = |letter: Option<char>| letter.is_none_or(char::is_whitespace);
    let is_word = is_edge(found.before.chars().last()) && is_edge(after.chars().next());
    let vanishes = text.is_empty() && is_word && open_quote(found.before).is_none();
    if !vanishes && !found.written.contains([' ', '\t', '\n', '"', '\'', '\\']) {
        return found.written.to_owned();
    }
    let follows_option =
        found.before.split_whitespace().last().is_some_and(|it| it.starts_with('-') && !it.contains('='));
    let may_be_empty = [":-}", "-}"].iter().any(|end| written.contains(&format!("${{{name}{end}")));
    if vanishes && follows_option && !may_be_empty {
        return variables.require(name, "The value of an option in a command.");
    }
    let outcome = if vanishes { "is left out" } else { "has its default" };
    from.remark(&format!("{name} is not set, so it {outcome}; a config var cannot change that, so edit the command"));
    text
}

pub(super) fn read_check<'a>(key: &Merged<'a>, variables: &mut Variables) -> Option<Words<'a>> {
    let from = key.last()?;
    let written = from.words().or_else(|| Some(vec!["CMD-SHELL".to_owned(), from.text()?]))?;
    Some(Words { words: written.iter().map(|word| variables.expand(word)).collect(), from })
}

/// The quote that is still open at the end of a shell's line.
fn open_quote(line: &str) -> Option<char> {
    let (mut open, mut letters) = (None, line.chars());
    while let Some(letter) = letters.next() {
        match (letter, open) {
            ('\\', None | Some('"')) => {
                letters.next();
            }
            ('"' | '\'', None) => open = Some(letter),
            _ if open == Some(letter) => open = None,
            _ => {}
        }
    }
    open
}

/// The name of a variable of the process that has this value. A command can read no other.
fn holder(member: &mut Member<'_, '_>, found: &Reference<'_>) -> String {
    let is_word = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    if let Some((name, _)) = member.env.iter().find(|(name, (_, value))| value == found.written && is_word(name)) {
        return name.clone();
    }
    let mut name = format!("COMPOSE_{}", found.name);
    while member.env.contains_key(&name) {
        name.push('_');
    }
    member.env.insert(name.clone(), (member.service.node.clone(), found.written.to_owned()));
    name
}

/// Adds the variables that the commands read to the member's `env`, so it comes before that is written.
pub(super) fn write(member: &mut Member<'_, '_>, plan: &mut Plan) {
    let process = member.process.clone();
    let copy = |command: &Option<Words<'_>>| command.as_ref().map(|command| command.words.clone());
    let (mut entrypoint, mut command) = (copy(&member.entrypoint), copy(&member.command));
    // An empty entrypoint removes the image's, and the command is then the program.
    if entrypoint.as_ref().is_some_and(|words| words.iter().all(String::is_empty)) {
        entrypoint = command.take();
    }
    for (key, written) in [("command", entrypoint), ("args", command)] {
        let Some(written) = written.filter(|words| !words.is_empty()) else { continue };
        let mut words = Vec::new();
        for word in &written {
            words.push(template::replace(word, |found| format!("$({})", holder(member, found))));
        }
        // For a built image, `/bin/sh -c LINE` is how a line is stored, and a line goes through the entrypoint.
        if key == "command" && member.service.is_built() && words[0] == "/bin/sh" {
            words[0] = "sh".into();
        }
        plan.put(&member.service.node, &["processes", &process, key], words);
    }
}

/// The kubelet expands no variable of a Secret in the command of a check, so a shell must do that.
fn in_shell(member: &mut Member<'_, '_>, line: &str) -> Vec<String> {
    let line = template::replace(line, |found| {
        let name = holder(member, found);
        if open_quote(found.before) == Some('\'') { format!("'\"$${{{name}}}\"'") } else { format!("$${{{name}}}") }
    });
    vec!["/bin/sh".into(), "-c".into(), line]
}

/// Writes the member's health check, and adds the variables that its command reads to the member's `env`.
pub(super) fn write_check(member: &mut Member<'_, '_>, variables: &mut Variables, plan: &mut Plan) {
    let (check, process) = (member.service.keys.get("healthcheck"), member.process.clone());
    let at = |key: &'static str| ["processes", process.as_str(), "healthCheck", key];
    let test = member.check.as_ref().map(|test| (test.from.clone(), test.words.clone()));
    let is_none = test.as_ref().is_some_and(|(_, words)| words.first().is_some_and(|form| form == "NONE"));
    if is_none || check.get("disable").last().and_then(|flag| flag.flag()) == Some(true) {
        plan.put(&member.service.node, &at("disabled"), true);
        return check.entries().iter().for_each(|(_, value)| value.take());
    }
    if let Some((from, words)) = test {
        match words.as_slice() {
            [form, line @ ..] if form == "CMD-SHELL" && !line.is_empty() => {
                plan.put(&from, &at("command"), in_shell(member, &line.join(" ")));
            }
            // The image may have no shell, so defaults are written out. A variable without one needs the shell.
            [form, words @ ..] if form == "CMD" && !words.is_empty() => {
                let words =
                    Vec::from_iter(words.iter().map(|word| template::with_defaults_if(word, |it| !it.is_empty())));
                if words.iter().all(|word| template::names(word).is_empty()) {
                    plan.put(&from, &at("command"), words);
                } else {
                    let words = Vec::from_iter(words.iter().map(|word| shell::quote(word)));
                    plan.put(&from, &at("command"), in_shell(member, &words.join(" ")));
                }
            }
            _ => from.leave("expected a list that begins with CMD, CMD-SHELL or NONE"),
        }
    }
    for key in ["interval", "timeout"] {
        let Some(from) = check.get(key).last() else { continue };
        let time = from.text().and_then(|text| variables.plain(&text)).unwrap_or_default();
        if key == "interval" && humantime::parse_duration(&time).is_ok_and(|time| time < SHORTEST_INTERVAL) {
            from.needless("it is checked every second while it starts, and then every 10 seconds");
        } else {
            amounts::set_time(plan, &from, &at(key), Some(time), Duration::from_secs(1));
        }
    }
    for key in ["start_period", "start_interval"] {
        check.get(key).needless("a process can take up to `rollout.deadline` to start");
    }
    check.get("retries").needless("an instance is restarted after six failed checks, which take at least a minute");
}
