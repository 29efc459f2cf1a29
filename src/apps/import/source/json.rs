//! JSON in which a key may stand twice, as Heroku allows, unless its values differ.

use std::fmt;

use bko_base::printable;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

#[derive(Deserialize)]
#[serde(untagged)]
enum Json {
    Object(Members),
    Array(Vec<Self>),
    Scalar(Value),
}

#[derive(Default)]
struct Members(Vec<(String, Json)>);

impl<'de> Deserialize<'de> for Members {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Members {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}

pub(super) fn parse(file: &str, text: &str) -> Result<Value, String> {
    let json = serde_json::from_str(text).map_err(|error| {
        let said = error.to_string();
        format!("{file}:{}: {}", error.line(), said.split(" at line ").next().unwrap_or_default())
    })?;
    value(json).map_err(|key| format!("{file}: the key {} has two values; keep one", printable::line(&key, 80)))
}

/// Fails with a key that has two values.
fn value(json: Json) -> Result<Value, String> {
    match json {
        Json::Scalar(scalar) => Ok(scalar),
        Json::Array(items) => items.into_iter().map(value).collect(),
        Json::Object(Members(members)) => {
            let mut map = Map::new();
            for (key, member) in members {
                let member = value(member)?;
                if map.get(&key).is_some_and(|first| *first != member) {
                    return Err(key);
                }
                map.insert(key, member);
            }
            Ok(map.into())
        }
    }
}
