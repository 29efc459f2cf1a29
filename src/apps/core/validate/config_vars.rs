//! What is wrong with the key `config`, and the parts of a `from`.

use std::collections::BTreeMap;

use serde_json::Value;

use super::variable;
use crate::api::{AppSpec, Binding, ConfigVar, GeneratedFormat, GeneratedToken};

const MOST: usize = 1000;
/// Of a `from`, a description or the claims of a token, in characters.
const LONGEST: usize = 1000;
const LONGEST_GENERATED: u32 = 512;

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
    check_generated(one, all)?;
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

fn check_generated(one: &ConfigVar, all: &BTreeMap<String, ConfigVar>) -> Result<(), String> {
    let is_text = one.format.is_some() || one.length.is_some();
    if !one.generate && (is_text || one.token.is_some()) {
        return Err("format, length and token need `generate: true`".into());
    }
    if let Some(token) = &one.token {
        return if is_text { Err("a token has no format or length".into()) } else { check_token(token, all) };
    }
    let least = match one.format {
        Some(GeneratedFormat::Uuid) if one.length.is_some() => return Err("a uuid has a fixed length".into()),
        // It has a character of each of four kinds.
        Some(GeneratedFormat::Symbols) => 4,
        _ => 1,
    };
    if one.length.is_some_and(|length| !(least..=LONGEST_GENERATED).contains(&length)) {
        return Err(format!("length: expected {least} to {LONGEST_GENERATED}"));
    }
    Ok(())
}

fn check_token(token: &GeneratedToken, all: &BTreeMap<String, ConfigVar>) -> Result<(), String> {
    if !all.get(&token.signed_with).is_some_and(|key| key.token.is_none() && key.from.is_none()) {
        let want = "expected the name of another entry of config that is generated or required, and is not a token";
        return Err(format!("token.signedWith: {want}"));
    }
    let is_object = |claims: &str| {
        claims.chars().count() <= LONGEST
            && bko_base::json::from_slice::<Value>(claims.as_bytes()).is_ok_and(|claims| claims.is_object())
    };
    if !token.claims.as_deref().is_none_or(is_object) {
        return Err(format!("token.claims: expected a JSON object of at most {LONGEST} characters"));
    }
    Ok(())
}

/// A token is signed before the add-ons exist, and would not follow their new credentials.
pub(super) fn check_signing_keys(spec: &AppSpec) -> Result<(), String> {
    let bound = Vec::from_iter(spec.bindings.iter().flat_map(Binding::variables));
    for (name, need) in &spec.config {
        if need.token.as_ref().is_some_and(|token| bound.contains(&token.signed_with)) {
            return Err(format!("config.{name}: token.signedWith: an add-on's variable cannot sign a token"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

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
            (many, "config: expected at most 1000"),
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

    #[test]
    fn a_generated_variable_has_limits() {
        let with_key = |mut need: Value| {
            need["generate"] = true.into();
            checked(json!({"A": need, "KEY": {"required": true}}))
        };
        assert_eq!(with_key(json!({"format": "symbols", "length": 512})), Ok(()));
        assert_eq!(with_key(json!({"token": {"signedWith": "KEY", "claims": "{\"role\": \"anon\"}"}})), Ok(()));
        for (need, want) in [
            (json!({"length": 0}), "length: expected 1 to 512"),
            (json!({"length": 513}), "length: expected 1 to 512"),
            (json!({"format": "symbols", "length": 3}), "length: expected 4 to 512"),
            (json!({"format": "uuid", "length": 36}), "a uuid has a fixed length"),
            (json!({"token": {"signedWith": "KEY"}, "length": 9}), "a token has no format"),
            (json!({"token": {"signedWith": "A"}}), "token.signedWith: expected"),
            (json!({"token": {"signedWith": "OTHER"}}), "token.signedWith: expected"),
            (json!({"token": {"signedWith": "KEY", "claims": "[]"}}), "token.claims: expected a JSON object"),
        ] {
            let said = with_key(need).unwrap_err();
            assert!(said.starts_with(&format!("config.A: {want}")), "{said}");
        }
        assert!(checked(json!({"A": {"required": true, "length": 9}})).unwrap_err().contains("need `generate: true`"));
    }

    #[test]
    fn the_variable_of_an_addon_signs_no_token() {
        let config = json!({"A": {"generate": true, "token": {"signedWith": "DATABASE_PASSWORD"}}});
        let spec = json!({"config": config, "bindings": [{"kind": "Postgres", "name": "db"}]});
        assert!(check_signing_keys(&bko_base::json::from_value(&spec).unwrap()).unwrap_err().contains("an add-on's"));
    }
}
