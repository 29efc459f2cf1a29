//! Label selectors in the text form of `kubectl --selector`.

use serde_json::{Map, Value};

use super::fields;

/// Requirements that must all hold. The empty selector matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Selector(Vec<(String, Requirement)>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Requirement {
    Exists,
    DoesNotExist,
    In(Vec<String>),
    NotIn(Vec<String>),
    GreaterThan(i64),
    LessThan(i64),
}

impl Selector {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        let mut is_in_set = false;
        let terms = text.split(|character: char| {
            is_in_set = character == '(' || (is_in_set && character != ')');
            character == ',' && !is_in_set
        });
        terms.map(|term| parse_term(term.trim())).collect::<Result<_, _>>().map(Self)
    }

    /// `labels` is the mapping of an object's labels or annotations, or null.
    pub(super) fn matches(&self, labels: &Value) -> bool {
        self.0.iter().all(|(key, requirement)| {
            let value = labels[key.as_str()].as_str();
            let is_among = |values: &[String]| values.iter().any(|known| Some(known.as_str()) == value);
            let number = value.and_then(|text| text.parse::<i64>().ok());
            match requirement {
                Requirement::Exists => value.is_some(),
                Requirement::DoesNotExist => value.is_none(),
                Requirement::In(values) => is_among(values),
                Requirement::NotIn(values) => !is_among(values),
                Requirement::GreaterThan(bound) => number.is_some_and(|number| number > *bound),
                Requirement::LessThan(bound) => number.is_some_and(|number| number < *bound),
            }
        })
    }
}

fn parse_term(term: &str) -> Result<(String, Requirement), String> {
    let (key, requirement) = match term.strip_prefix('!') {
        Some(key) => (key.trim(), Some(Requirement::DoesNotExist)),
        None => {
            let end = term.find(|character: char| character.is_whitespace() || "=!<>".contains(character));
            let (key, rest) = term.split_at(end.unwrap_or(term.len()));
            (key, parse_requirement(rest.trim()))
        }
    };
    let requirement =
        requirement.ok_or_else(|| format!("expected a term such as a=b, a!=b, a in (b,c), a or !a, found {term:?}"))?;
    check_label(key, "")?;
    if let Requirement::In(values) | Requirement::NotIn(values) = &requirement {
        values.iter().try_for_each(|value| check_label(key, value))?;
    }
    Ok((key.to_owned(), requirement))
}

/// Reads what follows the key of a term.
fn parse_requirement(text: &str) -> Option<Requirement> {
    let after = |operator: &str| text.strip_prefix(operator).map(str::trim);
    let set = |list: &str| -> Option<Vec<String>> {
        let values = list.strip_prefix('(')?.strip_suffix(')')?;
        Some(values.split(',').map(|value| value.trim().to_owned()).collect())
    };
    if text.is_empty() {
        Some(Requirement::Exists)
    } else if let Some(value) = after("==").or_else(|| after("=")) {
        Some(Requirement::In(vec![value.to_owned()]))
    } else if let Some(value) = after("!=") {
        Some(Requirement::NotIn(vec![value.to_owned()]))
    } else if let Some(list) = after("in") {
        set(list).map(Requirement::In)
    } else if let Some(list) = after("notin") {
        set(list).map(Requirement::NotIn)
    } else if let Some(bound) = after(">") {
        bound.parse().ok().map(Requirement::GreaterThan)
    } else {
        after("<")?.parse().ok().map(Requirement::LessThan)
    }
}

fn check_label(key: &str, value: &str) -> Result<(), String> {
    let label = Value::Object(Map::from_iter([(key.to_owned(), Value::from(value))]));
    fields::metadata_map(&label, "labels").map(|_| ())
}
