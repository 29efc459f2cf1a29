//! Settings → the text of `shpyrd.yaml`, as a person would write it.

use std::collections::BTreeMap;

use bko_base::document;
use bko_base::emit::to_flow;
use serde_json::{Map, Value};

/// The keys at the top that come first.
const ORDER: [&str; 10] =
    ["name", "create", "compatibility", "subPath", "build", "bindings", "volumes", "processes", "env", "config"];

/// Each description of a variable of `env` becomes a comment.
pub(super) fn file(settings: &Map<String, Value>, descriptions: &BTreeMap<String, String>) -> String {
    let mut entries = Vec::from_iter(settings);
    entries.sort_by_key(|(key, _)| ORDER.iter().position(|known| known == key).unwrap_or(ORDER.len()));
    let (mut lines, none) = (Vec::new(), BTreeMap::new());
    for (key, value) in entries {
        lines.extend((!lines.is_empty() && (value.is_object() || value.is_array())).then(String::new));
        entry(&mut lines, "", key, value, if key == "env" { descriptions } else { &none });
    }
    lines.join("\n") + "\n"
}

fn entry(lines: &mut Vec<String>, indent: &str, key: &str, value: &Value, comments: &BTreeMap<String, String>) {
    let (start, deeper) = (format!("{indent}{}:", word(key, false)), format!("{indent}  "));
    match value {
        Value::Object(map) if !map.is_empty() => {
            lines.push(start);
            for (key, value) in map {
                lines.extend(comments.get(key).map(|comment| format!("{deeper}# {comment}")));
                entry(lines, &deeper, key, value, comments);
            }
        }
        Value::Array(items) if items.iter().any(Value::is_object) => {
            lines.push(start);
            lines.extend(items.iter().map(|item| format!("{deeper}- {}", flow(item))));
        }
        Value::String(text) if key == "dockerfileInline" && fits_block(text) => {
            lines.push(format!("{start} |"));
            lines.extend(
                text.lines().map(|line| if line.is_empty() { String::new() } else { format!("{deeper}{line}") }),
            );
        }
        Value::String(text) => lines.push(format!("{start} {}", word(text, false))),
        other => lines.push(format!("{start} {}", flow(other))),
    }
}

/// Whether a literal block of YAML holds exactly this text.
fn fits_block(text: &str) -> bool {
    text.strip_suffix('\n').is_some_and(|rest| !rest.is_empty() && rest.trim() == rest)
        && text.bytes().all(|byte| (b' '..=b'~').contains(&byte) || b"\n\t".contains(&byte))
}

fn flow(value: &Value) -> String {
    match value {
        Value::String(text) => word(text, true),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(flow)).join(", ")),
        Value::Object(map) => {
            let entries = map.iter().map(|(key, value)| format!("{}: {}", word(key, true), flow(value)));
            format!("{{{}}}", Vec::from_iter(entries).join(", "))
        }
        other => to_flow(other),
    }
}

/// Without quotes, if no parser takes it for anything else.
fn word(text: &str, is_in_flow: bool) -> String {
    let is_amount = text.starts_with(|c: char| c.is_ascii_digit())
        && ["s", "m", "h", "Mi", "Gi"].contains(&text.trim_start_matches(|c: char| c.is_ascii_digit()));
    let is_plain = (text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/') || is_amount)
        && text.bytes().all(|byte| (b' '..=b'~').contains(&byte) && !(is_in_flow && b",:?[]{}".contains(&byte)))
        && !["y", "n", "yes", "no", "on", "off"].contains(&text.to_ascii_lowercase().as_str())
        && (is_name(text) || document::parse_value(text).is_ok_and(|value| value == text));
    if is_plain { text.into() } else { to_flow(&text.into()) }
}

/// Whether it is surely a text without asking the parser, which would take most of the time of a large import.
fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-./".contains(&byte))
        && !["null", "true", "false"].iter().any(|word| word.eq_ignore_ascii_case(text))
}
