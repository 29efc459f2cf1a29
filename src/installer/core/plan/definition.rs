//! What an upgrade of a custom resource definition would do to live objects.

use serde_json::Value;

/// A place where the new schema accepts less than the old one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tightening {
    /// Names from the root; `[]` stands for every element.
    pub path: Vec<String>,
    /// What is no longer accepted.
    pub what: Tightened,
}

/// How a schema became tighter.
#[derive(Clone, Debug, PartialEq)]
pub enum Tightened {
    /// The field is gone: what it holds would be dropped.
    Removed,
    /// The field must be there.
    Required,
    /// It has another type.
    Type(String),
    /// Only these values are left.
    Values(Vec<Value>),
    /// A number may not be so small, or so large.
    Bounds {
        /// The least.
        least: Option<f64>,
        /// The greatest.
        greatest: Option<f64>,
    },
    /// A text may not be so short or so long, a list have so few or so many elements.
    Length {
        /// `characters` or `elements`.
        of: &'static str,
        /// The least.
        least: Option<usize>,
        /// The greatest.
        greatest: Option<usize>,
    },
    /// Two fields below must be equal.
    Equal {
        /// The path from here to the first field.
        one: Vec<String>,
        /// The path from here to the second field.
        other: Vec<String>,
        /// The rule's message.
        message: String,
    },
    /// Something that only the API server can judge.
    Unjudged(String),
}

impl Eq for Tightened {}

impl std::fmt::Display for Tightening {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.path.is_empty() {
            true => f.write_str("the object:")?,
            false => write!(f, ".{}", self.path.join(".").replace(".[]", "[]"))?,
        }
        match &self.what {
            Tightened::Removed => write!(f, " is no longer a field"),
            Tightened::Required => write!(f, " becomes required"),
            Tightened::Type(kind) => write!(f, " becomes {kind}"),
            Tightened::Values(values) => {
                let values: Vec<String> = values.iter().map(Value::to_string).collect();
                write!(f, " accepts only {}", values.join(", "))
            }
            Tightened::Bounds { least, greatest } => {
                let bound = |name: &str, bound: &Option<f64>| bound.map(|b| format!(" {name} {b}")).unwrap_or_default();
                write!(f, " must be{}{}", bound("at least", least), bound("at most", greatest))
            }
            Tightened::Length { of, least, greatest } => {
                let bound =
                    |name: &str, bound: &Option<usize>| bound.map(|b| format!(" {name} {b}")).unwrap_or_default();
                write!(f, " must have{}{} {of}", bound("at least", least), bound("at most", greatest))
            }
            Tightened::Equal { message, .. } => write!(f, " {message}"),
            Tightened::Unjudged(what) => write!(f, " {what}, which is not compared with live objects"),
        }
    }
}

/// Stored versions of a definition that the new one no longer has.
pub fn dropped_stored(live: &Value, wanted: &Value) -> Vec<String> {
    let stored = live.pointer("/status/storedVersions").and_then(Value::as_array).into_iter().flatten();
    let kept = names(wanted);
    stored.filter_map(Value::as_str).filter(|name| !kept.contains(name)).map(str::to_owned).collect()
}

/// Served versions that the new definition no longer serves.
pub fn dropped_served<'a>(live: &'a Value, wanted: &'a Value) -> Vec<&'a str> {
    let served =
        |definition: &'a Value| versions(definition).filter(|v| v["served"] == true).filter_map(|v| v["name"].as_str());
    let kept: Vec<&str> = served(wanted).collect();
    served(live).filter(|name| !kept.contains(name)).collect()
}

/// The version that a definition stores.
pub fn storage(definition: &Value) -> Option<&str> {
    versions(definition).find(|version| version["storage"] == true)?["name"].as_str()
}

fn versions(definition: &Value) -> impl Iterator<Item = &Value> {
    definition.pointer("/spec/versions").and_then(Value::as_array).into_iter().flatten()
}

fn names(definition: &Value) -> Vec<&str> {
    versions(definition).filter_map(|version| version["name"].as_str()).collect()
}

/// Where a version that both definitions have accepts less than before.
pub fn tightened(live: &Value, wanted: &Value) -> Vec<Tightening> {
    let Some(version) = storage(live) else { return Vec::new() };
    let schema = |definition: &Value| {
        let found = versions(definition).find(|v| v["name"] == version)?;
        found.pointer("/schema/openAPIV3Schema").cloned()
    };
    let (Some(mut old), Some(new)) = (schema(live), schema(wanted)) else { return Vec::new() };
    // Every object has these, and the API server checks them by itself, whether a schema lists them or not.
    if let Some(Value::Object(properties)) = old.get_mut("properties") {
        ["apiVersion", "kind", "metadata"].iter().for_each(|name| drop(properties.shift_remove(*name)));
    }
    let mut found = Vec::new();
    compare(&mut Vec::new(), &old, &new, &mut found);
    found
}

fn compare(path: &mut Vec<String>, old: &Value, new: &Value, found: &mut Vec<Tightening>) {
    let mut note = |path: &[String], what| found.push(Tightening { path: path.to_vec(), what });
    let text = |schema: &Value, key: &str| schema.get(key).and_then(Value::as_str).map(str::to_owned);
    if let (Some(before), Some(after)) = (text(old, "type"), text(new, "type"))
        && before != after
    {
        note(path, Tightened::Type(after));
        return;
    }
    if let Some(Value::Array(values)) = new.get("enum") {
        let before = old.get("enum").and_then(Value::as_array);
        if before.is_none_or(|before| before.iter().any(|value| !values.contains(value))) {
            note(path, Tightened::Values(values.clone()));
        }
    }
    let number = |schema: &Value, key: &str| schema.get(key).and_then(Value::as_f64);
    let least = number(new, "minimum").filter(|new| number(old, "minimum").is_none_or(|old| *new > old));
    let greatest = number(new, "maximum").filter(|new| number(old, "maximum").is_none_or(|old| *new < old));
    if least.is_some() || greatest.is_some() {
        note(path, Tightened::Bounds { least, greatest });
    }
    lengths(old, new).into_iter().chain(rules(old, new)).for_each(|what| note(path, what));
    let list = |schema: &Value| -> Vec<String> {
        let names = schema.get("required").and_then(Value::as_array).into_iter().flatten();
        names.filter_map(Value::as_str).map(str::to_owned).collect()
    };
    let before = list(old);
    for name in list(new).into_iter().filter(|name| !before.contains(name)) {
        let mut at = path.clone();
        at.push(name);
        note(&at, Tightened::Required);
    }
    let open = new.get("x-kubernetes-preserve-unknown-fields") == Some(&Value::Bool(true))
        || new.get("additionalProperties").is_some_and(|more| *more != Value::Bool(false));
    for (name, schema) in old.get("properties").and_then(Value::as_object).into_iter().flatten() {
        path.push(name.clone());
        match new.get("properties").and_then(|properties| properties.get(name)) {
            Some(new) => compare(path, schema, new, found),
            None if open => {}
            None => found.push(Tightening { path: path.clone(), what: Tightened::Removed }),
        }
        path.pop();
    }
    for key in ["items", "additionalProperties"] {
        if let (Some(old), Some(new)) = (old.get(key), new.get(key)) {
            path.push("[]".into());
            compare(path, old, new, found);
            path.pop();
        }
    }
}

/// Tightened length limits of texts and lists.
fn lengths(old: &Value, new: &Value) -> Vec<Tightened> {
    let number = |schema: &Value, key: &str| {
        schema.get(key).and_then(Value::as_u64).and_then(|number| usize::try_from(number).ok())
    };
    let mut found = Vec::new();
    for (of, fewest, most) in [("characters", "minLength", "maxLength"), ("elements", "minItems", "maxItems")] {
        let least = number(new, fewest).filter(|new| number(old, fewest).unwrap_or(0) < *new);
        let greatest = number(new, most).filter(|new| number(old, most).is_none_or(|old| *new < old));
        if least.is_some() || greatest.is_some() {
            found.push(Tightened::Length { of, least, greatest });
        }
    }
    if let Some(pattern) = new.get("pattern").and_then(Value::as_str)
        && old.get("pattern") != new.get("pattern")
    {
        found.push(Tightened::Unjudged(format!("must match {pattern}")));
    }
    found
}

/// New CEL rules. Transition rules are skipped: they do not affect an unchanged object.
fn rules(old: &Value, new: &Value) -> Vec<Tightened> {
    let list = |schema: &Value| -> Vec<(String, String)> {
        let rules = schema.get("x-kubernetes-validations").and_then(Value::as_array).into_iter().flatten();
        let text = |rule: &Value, key: &str| rule.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
        rules.map(|rule| (text(rule, "rule"), text(rule, "message"))).collect()
    };
    let before = list(old);
    let new = list(new).into_iter().filter(|(rule, _)| before.iter().all(|(known, _)| known != rule));
    new.filter(|(rule, _)| !rule.contains("oldSelf")).map(|(rule, message)| equality(&rule, message)).collect()
}

/// `self.a.b == self.c`, which is all that is understood.
fn equality(rule: &str, message: String) -> Tightened {
    let path = |side: &str| -> Option<Vec<String>> {
        let names: Vec<String> = side.trim().strip_prefix("self.")?.split('.').map(str::to_owned).collect();
        let plain = |name: &String| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        names.iter().all(plain).then_some(names)
    };
    let sides = rule.split_once("==").and_then(|(one, other)| Some((path(one)?, path(other)?)));
    match sides {
        Some((one, other)) => Tightened::Equal { one, other, message },
        None => Tightened::Unjudged(if message.is_empty() { format!("must obey {rule}") } else { message }),
    }
}

/// Whether a live object would not be accepted any more, or would lose a field.
pub fn violates(object: &Value, tightening: &Tightening) -> bool {
    let Some((last, way)) = tightening.path.split_last() else { return breaks(object, &tightening.what) };
    if tightening.what == Tightened::Required && last != "[]" {
        return reach(object, way).into_iter().any(|parent| parent.is_object() && parent.get(last).is_none());
    }
    reach(object, &tightening.path).into_iter().any(|value| breaks(value, &tightening.what))
}

/// Whether an object has a value in a field that the new schema lacks, other than the default that the API server has
/// put there. `live` is the definition that still has the field.
pub fn holds_data(live: &Value, object: &Value, path: &[String]) -> bool {
    let stored = versions(live).find(|version| version["storage"] == true).unwrap_or(&Value::Null);
    let schema = path.iter().fold(&stored["schema"]["openAPIV3Schema"], |schema, name| match name.as_str() {
        "[]" => schema.get("items").unwrap_or(&schema["additionalProperties"]),
        name => &schema["properties"][name],
    });
    reach(object, path).into_iter().any(|value| *value != schema["default"])
}

fn breaks(value: &Value, what: &Tightened) -> bool {
    match what {
        Tightened::Removed => true,
        Tightened::Required => false,
        Tightened::Type(kind) => !match kind.as_str() {
            "string" => value.is_string(),
            "integer" => value.is_i64() || value.is_u64(),
            "number" => value.is_number(),
            "boolean" => value.is_boolean(),
            "array" => value.is_array(),
            "object" => value.is_object(),
            _ => true,
        },
        Tightened::Values(values) => !values.contains(value),
        Tightened::Bounds { least, greatest } => value.as_f64().is_some_and(|number| {
            least.is_some_and(|least| number < least) || greatest.is_some_and(|greatest| number > greatest)
        }),
        Tightened::Length { least, greatest, .. } => {
            let length = match value {
                Value::String(text) => Some(text.chars().count()),
                Value::Array(list) => Some(list.len()),
                _ => None,
            };
            let wrong = |length: usize| {
                least.is_some_and(|least| length < least) || greatest.is_some_and(|greatest| length > greatest)
            };
            length.is_some_and(wrong)
        }
        Tightened::Equal { one, other, .. } => reach(value, one) != reach(value, other),
        Tightened::Unjudged(_) => false,
    }
}

/// Every value at a path.
fn reach<'a>(value: &'a Value, path: &[String]) -> Vec<&'a Value> {
    let Some((first, rest)) = path.split_first() else { return vec![value] };
    match (first.as_str(), value) {
        ("[]", Value::Array(list)) => list.iter().flat_map(|element| reach(element, rest)).collect(),
        ("[]", Value::Object(map)) => map.values().flat_map(|element| reach(element, rest)).collect(),
        (name, value) => value.get(name).map(|value| reach(value, rest)).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn definition(stored: &[&str], versions: &[(&str, bool)], schema: Value) -> Value {
        let versions: Vec<Value> = versions
            .iter()
            .map(|(name, storage)| json!({"name": name, "served": true, "storage": storage, "schema": {"openAPIV3Schema": schema}}))
            .collect();
        json!({"spec": {"versions": versions}, "status": {"storedVersions": stored}})
    }

    #[test]
    fn versions_that_are_still_stored_or_served_are_missed() {
        let live = definition(&["v1alpha1", "v1"], &[("v1alpha1", false), ("v1", true)], json!({}));
        let wanted = definition(&[], &[("v1", true)], json!({}));
        assert_eq!(dropped_stored(&live, &wanted), ["v1alpha1"]);
        assert_eq!(dropped_served(&live, &wanted), ["v1alpha1"]);
        assert_eq!(storage(&live), Some("v1"));
        assert_eq!(dropped_stored(&live, &live), [""; 0]);
    }

    /// The definition of the reference, as its chart installs it.
    const REFERENCE: &str = include_str!("../../../../tests/cluster/farm/installer/reference-crd.json");

    #[test]
    fn ours_accepts_what_the_reference_has_made_and_says_what_it_does_not() {
        let live: Value = serde_json::from_str(REFERENCE).unwrap();
        let wanted: Value = bko_base::yaml::from_str(include_str!("../../../../manifests/crd/crd.yaml")).unwrap();
        let found = tightened(&live, &wanted);
        let texts: Vec<String> = found.iter().map(ToString::to_string).collect();
        assert!(!texts.iter().any(|text| text.contains("no longer a field")), "{texts:#?}");
        assert!(!found.iter().any(|t| matches!(t.what, Tightened::Unjudged(_))), "{texts:#?}");
        let object = |name: &str, spec: Value| {
            json!({"apiVersion": "buildkit-operator.socialgouv.github.io/v1alpha1", "kind": "BuildProject",
                "metadata": {"name": name, "namespace": "buildkit-builds"}, "spec": spec,
                "status": {"inflightBuilds": 0, "replicas": 0, "phase": "Idle"}})
        };
        let broken = |object: &Value| -> Vec<String> {
            found.iter().filter(|t| violates(object, t)).map(ToString::to_string).collect()
        };
        let key = "p41bd34a2227aca39";
        assert_eq!(broken(&object(key, json!({"key": key, "arch": "amd64", "resources": {}}))), [""; 0]);
        for (name, spec, said) in [
            ("shop", json!({"key": key, "arch": "amd64"}), "the object: spec.key must equal metadata.name"),
            (key, json!({"key": key, "arch": "amd64", "fanout": 65}), ".spec.fanout must be at most 64"),
            (key, json!({"key": key, "arch": "amd64", "cacheVolumeGi": 70_000}), ".spec.cacheVolumeGi must be at most"),
        ] {
            let found = broken(&object(name, spec));
            assert!(found.len() == 1 && found[0].starts_with(said), "{said}: {found:?}");
        }
        let long = "k".repeat(54);
        let found = broken(&object(&long, json!({"key": long, "arch": "amd64"})));
        assert_eq!(found, [".spec.key must have at most 53 characters"]);
    }

    #[test]
    fn rules_that_cannot_be_judged_here_are_told_and_never_taken_for_broken() {
        let with = |rules: Value| json!({"type": "object", "x-kubernetes-validations": rules});
        let live = definition(&["v1"], &[("v1", true)], with(json!([])));
        let new = json!([
            {"rule": "self == oldSelf", "message": "never changes"},
            {"rule": "size(self.spec) < 3", "message": "is too large"},
            {"rule": "self.a.b==self.c", "message": "differ"},
        ]);
        let found = tightened(&live, &definition(&[], &[("v1", true)], with(new)));
        let texts: Vec<String> = found.iter().map(ToString::to_string).collect();
        assert_eq!(texts, ["the object: is too large, which is not compared with live objects", "the object: differ"]);
        let judge = |object: Value| found.iter().filter(|t| violates(&object, t)).count();
        assert_eq!((judge(json!({"a": {"b": 1}, "c": 1})), judge(json!({"a": {"b": 1}, "c": 2}))), (0, 1));
    }

    #[test]
    fn only_what_accepts_less_is_tighter_and_only_live_values_break() {
        let old = json!({"type": "object", "properties": {"spec": {"type": "object", "required": ["a"], "properties": {
            "a": {"type": "string"}, "b": {"type": "integer", "maximum": 10}, "gone": {"type": "string"},
            "tier": {"type": "string", "enum": ["warm", "hot"]},
            "list": {"type": "array", "items": {"type": "object", "properties": {"n": {"type": "string"}}}},
        }}}});
        let mut new = old.clone();
        let spec = &mut new["properties"]["spec"];
        spec["required"] = json!(["a", "b"]);
        spec["properties"]["b"]["maximum"] = 5.into();
        spec["properties"]["tier"]["enum"] = json!(["hot", "cold"]);
        spec["properties"]["list"]["items"]["properties"]["n"]["type"] = "integer".into();
        spec["properties"].as_object_mut().unwrap().shift_remove("gone");
        let (live, wanted) = (definition(&["v1"], &[("v1", true)], old.clone()), definition(&[], &[("v1", true)], new));
        let found = tightened(&live, &wanted);
        let texts: Vec<String> = found.iter().map(ToString::to_string).collect();
        assert_eq!(
            texts,
            [
                ".spec.b becomes required",
                ".spec.b must be at most 5",
                ".spec.gone is no longer a field",
                ".spec.tier accepts only \"hot\", \"cold\"",
                ".spec.list[].n becomes integer",
            ]
        );
        assert_eq!(tightened(&live, &live), []);
        let fine = json!({"spec": {"a": "x", "b": 5, "tier": "hot", "list": [{"n": 1}]}});
        assert!(!found.iter().any(|tightening| violates(&fine, tightening)));
        for broken in [
            json!({"spec": {"a": "x"}}),
            json!({"spec": {"b": 7}}),
            json!({"spec": {"b": 1, "gone": "x"}}),
            json!({"spec": {"b": 1, "tier": "warm"}}),
            json!({"spec": {"b": 1, "list": [{"n": 1}, {"n": "x"}]}}),
        ] {
            assert_eq!(found.iter().filter(|tightening| violates(&broken, tightening)).count(), 1, "{broken}");
        }
    }
}
