//! What a value may be: its type, its bounds, and what it is for.

use std::fmt;

use serde::Deserialize;
use serde_json::{Map, Value};

use super::format::{Format, Rule};
use super::syntax;
use crate::dns;
use crate::document::parse_value;

/// The type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Type {
    /// Any text.
    String,
    /// A whole number.
    Int,
    /// `true` or `false`.
    Bool,
    /// `90s`, `5m`, `1h 30m`; reaches templates in seconds, as `90s`.
    Duration,
    /// A Kubernetes quantity: `500m`, `2Gi`.
    Quantity,
    /// A quantity of bytes: `512Mi`, `20G`.
    Size,
    /// A DNS name without wildcard.
    Host,
    /// A pinned image reference: with a digest, or a tag other than `latest`.
    Image,
    /// A list of `items`.
    List,
    /// A mapping of names to `items`; without `items`, to anything.
    Map,
    /// One of `choices`.
    Enum,
}

/// How one value is declared in a `component.yaml`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ValueSpec {
    /// Its type.
    #[serde(rename = "type")]
    pub kind: Type,
    /// Its default.
    pub default: Value,
    /// What it is for: one line.
    pub description: String,
    /// Least number.
    pub min: Option<i64>,
    /// Greatest number.
    pub max: Option<i64>,
    /// What an enum may be.
    #[serde(default)]
    pub choices: Vec<String>,
    /// Name of a [`Format`].
    pub format: Option<String>,
    /// The rule of that format, once it is bound.
    #[serde(skip)]
    rule: Option<Rule>,
    /// Type of a list's or map's items.
    pub items: Option<Type>,
    /// Whether the empty string stands for "none".
    #[serde(default)]
    pub optional: bool,
    /// Whether it is never printed and never recorded.
    #[serde(default)]
    pub secret: bool,
    /// Whether it restricts access, and does not when it is empty. A file cannot leave it blank.
    #[serde(default)]
    pub restricts: bool,
}

impl ValueSpec {
    /// Looks its format up, among the built-in ones and `more`.
    ///
    /// # Errors
    /// No format has that name, or the format is for another type.
    pub fn bind(mut self, more: &[Format]) -> Result<Self, String> {
        let Some(name) = &self.format else { return Ok(self) };
        let format = Format::BUILT_IN.iter().chain(more).find(|format| format.name == name);
        let rule = format.ok_or_else(|| format!("unknown format \"{name}\""))?.rule;
        let fits = match rule {
            Rule::Text(..) | Rule::Number(..) => self.items.unwrap_or(self.kind) == Type::String,
            Rule::List(_) => self.kind == Type::List,
            Rule::Map(_) | Rule::Quantities(_) => self.kind == Type::Map,
        };
        if !fits {
            return Err(format!("format \"{name}\" is not for the type {}", self.type_name()));
        }
        self.rule = Some(rule);
        Ok(self)
    }

    /// Checks a value and brings it to the form that templates see.
    ///
    /// # Errors
    /// What was wanted and what was found; the value itself unless it is secret.
    pub fn accept(&self, raw: &Value) -> Result<Value, String> {
        let spelt = matches!(self.rule, Some(Rule::Number(..) | Rule::Quantities(_))).then(|| numbers_as_text(raw));
        self.accept_as(self.kind, spelt.as_ref().unwrap_or(raw)).map_err(|problem| match (self.secret, problem) {
            (true, _) => {
                format!("expected {}, found something else (the value is secret and not shown)", self.wanted())
            }
            (false, Problem(message)) => message,
        })
    }

    /// Reads the text of `--set NAME=TEXT`.
    ///
    /// # Errors
    /// What was wanted and what was found.
    pub fn read(&self, text: &str) -> Result<Value, String> {
        let raw = match self.kind {
            Type::List | Type::Map if text.starts_with(['[', '{']) => {
                parse_value(text).map_err(|error| format!("expected {} in YAML: {error}", self.wanted()))?
            }
            Type::Int => text.parse::<i64>().map_or_else(|_| text.into(), Value::from),
            Type::Bool => text.parse::<bool>().map_or_else(|_| text.into(), Value::from),
            Type::List if text.is_empty() => Value::Array(Vec::new()),
            Type::List => text.split(',').map(|item| self.read_item(item.trim())).collect(),
            Type::Map if text.is_empty() => Value::Object(Map::new()),
            Type::Map => parse_value(text).unwrap_or_else(|_| text.into()),
            _ => text.into(),
        };
        self.accept(&raw)
    }

    /// Reads one item of a list or map from the command line.
    pub fn read_item(&self, text: &str) -> Value {
        match self.items {
            Some(Type::Int) => text.parse::<i64>().map_or_else(|_| text.into(), Value::from),
            Some(Type::Bool) => text.parse::<bool>().map_or_else(|_| text.into(), Value::from),
            _ => text.into(),
        }
    }

    /// For people: `int`, `list of host`, `enum (ClusterIP, NodePort)`.
    pub fn type_name(&self) -> String {
        match (self.kind, self.items) {
            (Type::Enum, _) => format!("enum ({})", self.choices.join(", ")),
            (Type::List | Type::Map, Some(items)) => format!("{} of {items}", self.kind),
            (kind, _) => kind.to_string(),
        }
    }

    /// The value for printing, masked if it is secret.
    pub fn show(&self, value: &Value) -> Value {
        if self.secret && value != "" { "(secret)".into() } else { value.clone() }
    }

    fn accept_as(&self, kind: Type, raw: &Value) -> Result<Value, Problem> {
        let problem = || Problem::new(&self.wanted_as(kind), raw);
        if self.optional && raw == "" && kind == self.kind {
            return Ok(raw.clone());
        }
        let text = || raw.as_str().ok_or_else(problem);
        match kind {
            Type::Bool => raw.is_boolean().then(|| raw.clone()).ok_or_else(problem),
            Type::Int => {
                let number = raw.as_i64().ok_or_else(problem)?;
                self.within(number).then(|| raw.clone()).ok_or_else(problem)
            }
            Type::String => {
                let text = text()?;
                let valid = match self.rule {
                    Some(Rule::Text(_, check) | Rule::Number(_, check)) => check(text).map_err(Problem)?,
                    _ => true,
                };
                valid.then(|| raw.clone()).ok_or_else(problem)
            }
            Type::Enum => self.choices.iter().any(|choice| raw == choice).then(|| raw.clone()).ok_or_else(problem),
            Type::Duration => {
                let duration = syntax::duration(text()?).ok_or_else(problem)?;
                let seconds = i64::try_from(duration.as_secs()).map_err(|_| problem())?;
                self.within(seconds).then(|| format!("{seconds}s").into()).ok_or_else(problem)
            }
            // A CPU count is a number to people, and a string to the API server.
            Type::Quantity if raw.is_number() && syntax::is_quantity(&raw.to_string()) => Ok(raw.to_string().into()),
            Type::Size if raw.is_number() && syntax::is_size(&raw.to_string()) => Ok(raw.to_string().into()),
            Type::Quantity => syntax::is_quantity(text()?).then(|| raw.clone()).ok_or_else(problem),
            Type::Size => syntax::is_size(text()?).then(|| raw.clone()).ok_or_else(problem),
            Type::Host => dns::is_name(text()?).then(|| raw.clone()).ok_or_else(problem),
            Type::Image => syntax::image(text()?).map(|()| raw.clone()).map_err(|_| problem()),
            Type::List => self.accept_list(raw),
            Type::Map => self.accept_map(kind, raw),
        }
    }

    fn accept_list(&self, raw: &Value) -> Result<Value, Problem> {
        let list = raw.as_array().ok_or_else(|| Problem::new(&self.wanted(), raw))?;
        let item = |(position, item): (usize, &Value)| match self.items {
            Some(kind) => self.accept_as(kind, item).map_err(|problem| problem.at(&format!("item {position}"))),
            None => Ok(item.clone()),
        };
        let list = all(list.iter().enumerate().map(item))?;
        if let Some(Rule::List(check)) = self.rule {
            check(&list).map_err(Problem)?;
        }
        Ok(list.into())
    }

    fn accept_map(&self, kind: Type, raw: &Value) -> Result<Value, Problem> {
        let map = raw.as_object().ok_or_else(|| Problem::new(&self.wanted_as(kind), raw))?;
        if let Some(Rule::Map(check) | Rule::Quantities(check)) = self.rule {
            check(map).map_err(Problem)?;
        }
        // Items of a list of maps are free in form.
        let items = if self.kind == Type::Map { self.items } else { None };
        let entry = |(name, item): (&String, &Value)| match items {
            Some(kind) => {
                let item = self.accept_as(kind, item).map_err(|problem| problem.at(&format!("\"{name}\"")))?;
                Ok((name.clone(), item))
            }
            None => Ok((name.clone(), item.clone())),
        };
        Ok(Value::Object(all(map.iter().map(entry))?.into_iter().collect()))
    }

    fn within(&self, number: i64) -> bool {
        self.min.is_none_or(|min| number >= min) && self.max.is_none_or(|max| number <= max)
    }

    fn wanted(&self) -> String {
        self.wanted_as(self.kind)
    }

    fn wanted_as(&self, kind: Type) -> String {
        let unit = if kind == Type::Duration { " seconds" } else { "" };
        let bounds = match (self.min, self.max) {
            (Some(min), Some(max)) => format!(" from {min} to {max}{unit}"),
            (Some(min), None) => format!(" of at least {min}{unit}"),
            (None, Some(max)) => format!(" of at most {max}{unit}"),
            (None, None) => String::new(),
        };
        let wanted = match kind {
            Type::String => match self.rule {
                Some(Rule::Text(wanted, _) | Rule::Number(wanted, _)) => wanted,
                _ => "a string",
            },
            Type::Int => return format!("an integer{bounds}"),
            Type::Bool => "true or false",
            Type::Duration => return format!("a duration such as \"90s\" or \"5m\"{bounds}"),
            Type::Quantity => "a quantity such as \"500m\" or \"2Gi\"",
            Type::Size => "a size of at least 1M, such as \"2Gi\"",
            Type::Host => "a DNS name in lower case, without scheme, port or wildcard",
            Type::Image => "an image with a digest, or a tag other than latest",
            Type::List => "a list",
            Type::Map => "a mapping",
            Type::Enum => return format!("one of {}", self.choices.join(", ")),
        };
        wanted.to_owned()
    }
}

/// `host`, `int`: as in a `component.yaml`.
impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::String => "string",
            Self::Int => "int",
            Self::Bool => "bool",
            Self::Duration => "duration",
            Self::Quantity => "quantity",
            Self::Size => "size",
            Self::Host => "host",
            Self::Image => "image",
            Self::List => "list",
            Self::Map => "map",
            Self::Enum => "enum",
        })
    }
}

fn numbers_as_text(value: &Value) -> Value {
    match value {
        Value::Number(number) => number.to_string().into(),
        Value::Object(map) => map.iter().map(|(key, item)| (key.clone(), numbers_as_text(item))).collect(),
        other => other.clone(),
    }
}

/// Every item, or every problem.
fn all<T>(items: impl Iterator<Item = Result<T, Problem>>) -> Result<Vec<T>, Problem> {
    let (mut good, mut bad) = (Vec::new(), Vec::new());
    for item in items {
        match item {
            Ok(item) => good.push(item),
            Err(Problem(what)) => bad.push(what),
        }
    }
    if bad.is_empty() { Ok(good) } else { Err(Problem(bad.join("; "))) }
}

/// What was wanted and what was found.
struct Problem(String);

impl Problem {
    fn new(wanted: &str, found: &Value) -> Self {
        Self(super::strict::mismatch(wanted, found))
    }

    fn at(self, place: &str) -> Self {
        Self(format!("{} as {place}", self.0))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn spec(yaml: &str) -> ValueSpec {
        let spec: ValueSpec = crate::yaml::from_str(&format!("{{default: null, description: d, {yaml}}}")).unwrap();
        spec.bind(&[]).unwrap()
    }

    #[test]
    fn each_type_takes_what_it_should_and_says_what_it_wants() {
        let table: &[(&str, Value, Result<Value, &str>)] = &[
            ("type: string", json!("a\nkind: Secret"), Ok(json!("a\nkind: Secret"))),
            ("type: string", json!(1), Err("expected a string in quotes, found 1")),
            ("type: string", json!(null), Err("expected a string, found null")),
            ("type: string, format: label", json!("a-b"), Ok(json!("a-b"))),
            (
                "type: string, format: label",
                json!("a.b"),
                Err("expected a name of at most 63 of a-z, 0-9 and -, found \"a.b\""),
            ),
            ("type: string, format: name", json!("a_b"), Err("expected a name of a-z, 0-9, - and ., found \"a_b\"")),
            ("type: string, format: name, optional: true", json!(""), Ok(json!(""))),
            ("type: int, min: 1, max: 9", json!(9), Ok(json!(9))),
            ("type: int, min: 1, max: 9", json!(10), Err("expected an integer from 1 to 9, found 10")),
            ("type: int, min: 0", json!(-1), Err("expected an integer of at least 0, found -1")),
            ("type: int", json!("1"), Err("expected an integer, found \"1\"")),
            ("type: int", json!(1.5), Err("expected an integer, found 1.5")),
            ("type: bool", json!("yes"), Err("expected true or false, found \"yes\"")),
            ("type: bool", json!(false), Ok(json!(false))),
            ("type: duration", json!("1m 30s"), Ok(json!("90s"))),
            ("type: duration", json!(90), Err("expected a duration such as \"90s\" or \"5m\", found 90")),
            ("type: duration", json!("90"), Err("expected a duration such as \"90s\" or \"5m\", found \"90\"")),
            (
                "type: duration, max: 60",
                json!("2m"),
                Err("expected a duration such as \"90s\" or \"5m\" of at most 60 seconds, found \"2m\""),
            ),
            ("type: quantity", json!(2), Ok(json!("2"))),
            ("type: quantity", json!(0.5), Ok(json!("0.5"))),
            ("type: quantity", json!(-0.5), Err("expected a quantity such as \"500m\" or \"2Gi\", found -0.5")),
            ("type: quantity", json!("1.5Gi"), Ok(json!("1.5Gi"))),
            ("type: size", json!("1.5Gi"), Ok(json!("1.5Gi"))),
            ("type: size", json!(0), Ok(json!("0"))),
            ("type: size", json!(1_000_000), Ok(json!("1000000"))),
            ("type: size", json!(20), Err("expected a size of at least 1M, such as \"2Gi\", found 20")),
            ("type: size", json!("2e9"), Ok(json!("2e9"))),
            ("type: size", json!("0.5"), Err("expected a size of at least 1M, such as \"2Gi\", found \"0.5\"")),
            ("type: size", json!("500m"), Err("expected a size of at least 1M, such as \"2Gi\", found \"500m\"")),
            (
                "type: quantity",
                json!("1.5 Gi"),
                Err("expected a quantity such as \"500m\" or \"2Gi\", found \"1.5 Gi\""),
            ),
            (
                "type: host",
                json!("*.a.b"),
                Err("expected a DNS name in lower case, without scheme, port or wildcard, found \"*.a.b\""),
            ),
            (
                "type: image",
                json!("a/b:latest"),
                Err("expected an image with a digest, or a tag other than latest, found \"a/b:latest\""),
            ),
            ("type: image", json!("r:5000/a/b:1"), Ok(json!("r:5000/a/b:1"))),
            ("type: enum, choices: [a, b]", json!("c"), Err("expected one of a, b, found \"c\"")),
            (
                "type: list, items: host",
                json!(["a.b", "A"]),
                Err("expected a DNS name in lower case, without scheme, port or wildcard, found \"A\" as item 1"),
            ),
            ("type: list, items: map", json!([{"a": 1}]), Ok(json!([{"a": 1}]))),
            ("type: list, items: map", json!(["a"]), Err("expected a mapping, found \"a\" as item 0")),
            ("type: list", json!("a"), Err("expected a list, found \"a\"")),
            (
                "type: list, items: string, format: network",
                json!(["10.0.0.0/8", "::1"]),
                Ok(json!(["10.0.0.0/8", "::1"])),
            ),
            (
                "type: list, items: string, format: network",
                json!(["10.0.0.1", "10.0.0.0/33"]),
                Err("expected an address, or a network such as 10.0.0.0/8, found \"10.0.0.0/33\" as item 1"),
            ),
            (
                "type: list, items: string, format: cidr",
                json!(["192.0.2.1"]),
                Err("expected a network such as 10.0.0.0/8, found \"192.0.2.1\" as item 0"),
            ),
            (
                "type: list, items: map, format: tolerations",
                json!([{"key": "a", "efect": "NoSchedule"}, {"operator": 1}]),
                Err("item 0: efect: unknown field; item 1: operator: expected a string in quotes, found 1"),
            ),
            (
                "type: list, items: map, format: egress",
                json!([
                    {"to": [{"ipBlock": {"cidr": "10.1.0.0/16"}}], "ports": [{"port": 5000, "protocol": "TCP"}]},
                    {"too": []},
                    {"to": [{"ipBlock": {"cidr": "10.1.0.0"}}]},
                    {"ports": [{"protocol": "tcp"}]},
                    {"ports": [{"prt": 1}]},
                ]),
                Err("item 1: too: unknown field; item 2: to[0].ipBlock: expected networks such as 10.0.0.0/8, found \
                     \"10.1.0.0\"; item 3: ports[0].protocol: expected TCP, UDP or SCTP, found \"tcp\"; item 4: \
                     ports[0].prt: unknown field"),
            ),
            ("type: map, items: string", json!({"a": true}), Err("expected a string in quotes, found true as \"a\"")),
            ("type: map", json!({"a": {"b": [1]}}), Ok(json!({"a": {"b": [1]}}))),
            (
                "type: string, format: label, secret: true",
                json!("Hush!"),
                Err(
                    "expected a name of at most 63 of a-z, 0-9 and -, found something else (the value is secret and not shown)",
                ),
            ),
        ];
        for (yaml, raw, expected) in table {
            assert_eq!(spec(yaml).accept(raw), expected.clone().map_err(str::to_owned), "{yaml} {raw}");
        }
    }

    #[test]
    fn the_command_line_is_read_by_type() {
        let table: &[(&str, &str, Value)] = &[
            ("type: string", "8080", json!("8080")),
            ("type: string", "true", json!("true")),
            ("type: int", "8080", json!(8080)),
            ("type: bool", "true", json!(true)),
            ("type: quantity", "2", json!("2")),
            ("type: list, items: host", "a.b, c.d", json!(["a.b", "c.d"])),
            ("type: list, items: int", "1,2", json!([1, 2])),
            ("type: list, items: host", "", json!([])),
            ("type: list, items: map", "[{a: 1}]", json!([{"a": 1}])),
            ("type: map", "{a: b}", json!({"a": "b"})),
            ("type: map", "a: b", json!({"a": "b"})),
        ];
        for (yaml, text, expected) in table {
            assert_eq!(spec(yaml).read(text).as_ref(), Ok(expected), "{yaml} {text}");
        }
        assert_eq!(spec("type: bool").read("yes"), Err("expected true or false, found \"yes\"".to_owned()));
        assert_eq!(spec("type: map").read("a"), Err("expected a mapping, found \"a\"".to_owned()));
        let twice = spec("type: list, items: map").read("[{a: 1, a: 2}]").unwrap_err();
        assert!(twice.contains("duplicate entry with key \"a\""), "{twice}");
    }
}
