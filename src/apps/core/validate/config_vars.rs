//! What is wrong with the key `config`, and the parts of a `from`.

use std::collections::BTreeMap;

use super::variable;
use crate::api::ConfigVar;

const MOST: usize = 200;
/// Of a `from` or a description, in characters.
const LONGEST: usize = 1000;

/// A piece of a `from`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Part<'a> {
    Text(&'a str),
    Variable(&'a str),
}

pub(crate) fn parts(from: &str) -> Result<Vec<Part<'_>>, String> {
    let (mut parts, mut rest) = (Vec::new(), from);
    while let Some((text, after)) = rest.split_once('$') {
        let part;
        (part, rest) = if let Some(after) = after.strip_prefix('$') {
            (Part::Text("$"), after)
        } else {
            let closed = after.strip_prefix('{').and_then(|inner| inner.split_once('}'));
            let (name, after) = closed.ok_or("expected ${NAME} for a variable, or $$ for a dollar sign")?;
            variable(name)?;
            (Part::Variable(name), after)
        };
        parts.extend([Part::Text(text), part]);
    }
    parts.push(Part::Text(rest));
    Ok(parts)
}

/// The variables that a valid `from` is made of.
pub(crate) fn names(from: &str) -> impl Iterator<Item = &str> {
    parts(from).unwrap_or_default().into_iter().filter_map(|part| match part {
        Part::Variable(name) => Some(name),
        Part::Text(_) => None,
    })
}

pub(super) fn check(all: &BTreeMap<String, ConfigVar>) -> Result<(), String> {
    if all.len() > MOST {
        return Err(format!("config: expected at most {MOST} variables"));
    }
    all.iter().try_for_each(|(name, one)| {
        variable(name).map_err(|fault| format!("config: {fault}"))?;
        check_one(one, all).map_err(|fault| format!("config.{name}: {fault}"))
    })
}

fn check_one(one: &ConfigVar, all: &BTreeMap<String, ConfigVar>) -> Result<(), String> {
    if one.from.iter().chain(&one.description).any(|text| text.chars().count() > LONGEST || text.contains('\0')) {
        return Err(format!("from and description may have at most {LONGEST} characters each, and no null character"));
    }
    match (&one.from, one.generate || one.required) {
        (None, true) => Ok(()),
        (None, false) => {
            Err("expected `generate: true`, `required: true` or `from`; do not list optional variables".into())
        }
        (Some(_), true) => Err("`from` already sets the value, so remove generate and required".into()),
        (Some(from), false) => {
            parts(from).map_err(|fault| format!("from: {fault}"))?;
            let nested = names(from).find(|name| all.get(*name).is_some_and(|other| other.from.is_some()));
            nested.map_or(Ok(()), |name| {
                Err(format!("from: {name} has its own `from`, and they cannot be nested; copy its text here"))
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn checked(config: Value) -> Result<(), String> {
        check(&bko_base::json::from_value(&config).unwrap())
    }

    #[test]
    fn each_fault_names_its_variable() {
        let many = (0..=MOST).map(|at| (format!("A{at}"), json!({"required": true}))).collect();
        for (config, want) in [
            (json!({"A": {}}), "config.A: expected `generate: true`"),
            (json!({"PORT": {"required": true}}), "config: PORT is set by the platform"),
            (json!({"A B": {"generate": true}}), "config: \"A B\" is not a valid variable name"),
            (json!({"A": {"from": "${B}", "required": true}}), "config.A: `from` already sets the value"),
            (json!({"A": {"from": "$B"}}), "config.A: from: expected ${NAME}"),
            (json!({"A": {"from": "${B"}}), "config.A: from: expected ${NAME}"),
            (json!({"A": {"from": "${B:-b}"}}), "config.A: from: \"B:-b\" is not a valid variable name"),
            (json!({"A": {"from": "${A}"}}), "config.A: from: A has its own `from`"),
            (
                json!({"A": {"required": true, "description": "é".repeat(LONGEST + 1)}}),
                "config.A: from and description",
            ),
            (many, "config: expected at most 200"),
        ] {
            let found = checked(config).unwrap_err();
            assert!(found.starts_with(want), "{found}");
        }
    }

    #[test]
    fn a_generated_variable_may_be_part_of_another() {
        assert_eq!(checked(json!({"A": {"generate": true}, "B": {"from": "$${X} ${A}:${C}"}})), Ok(()));
        assert_eq!(Vec::from_iter(names("$${X} ${A}:${C}")), ["A", "C"]);
    }
}
