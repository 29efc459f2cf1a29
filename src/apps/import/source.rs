//! The text of a foreign file → its values. No fault repeats a value, which may be a secret.

mod json;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use bko_apps_core::foreign_files::Format;
use bko_base::{document, yaml};
use serde_json::{Map, Value};

use super::node::{Ledger, Node};
use super::note::Note;

/// Keys and items of one file, with those that aliases repeat.
const MOST_VALUES: usize = 10_000;

/// A parsed file, with the record of what its reader has done.
pub(super) struct Source {
    pub(super) file: String,
    pub(super) format: Format,
    pub(super) value: Value,
    pub(super) ledger: RefCell<Ledger>,
    /// The comment lines at its top.
    pub(super) header: Vec<String>,
    /// Why it and the files after it are read, if the user has not chosen them.
    pub(super) why_chosen: Option<String>,
    /// The env files that Compose runs it with, instead of the `.env` beside it.
    pub(super) env_files: Vec<String>,
    spellings: Rc<Spellings>,
}

/// The numbers and booleans as they stand in the text, such as `1.10`. They are found by how their value is printed,
/// such as `1.1`, and by the word before them, which is their key if they have one. With no word, it is the likeliest.
type Spellings = BTreeMap<(String, Option<String>), String>;

impl Source {
    pub(super) fn parse(file: &str, text: &str) -> Result<Self, String> {
        match file.rsplit('.').next().map(str::to_ascii_lowercase).as_deref() {
            Some("toml") => Self::of(file, text, toml(file, text)?, Some(Format::Fly)),
            Some("json") => Self::of(file, text, json::parse(file, text)?, Some(Format::AppJson)),
            _ => Self::of(file, text, yaml(file, text)?, None),
        }
    }

    /// A file that is known to be a part of a Compose project, whatever its name and its keys.
    pub(super) fn parse_compose(file: &str, text: &str) -> Result<Self, String> {
        Self::of(file, text, yaml(file, text)?, Some(Format::Compose))
    }

    fn of(file: &str, text: &str, mut value: Value, format: Option<Format>) -> Result<Self, String> {
        let name = file.rsplit('/').next().unwrap_or(file).to_ascii_lowercase();
        if value.is_null() || value.as_object().is_some_and(Map::is_empty) {
            return Err(format!("{file} is empty"));
        }
        if !value.is_object() {
            return Err(format!("{file}: expected a mapping, found {}", document::kind_of(&value)));
        }
        if count(&value) > MOST_VALUES {
            return Err(format!("{file} has more than {MOST_VALUES} values"));
        }
        let unknown = || format!("{file} is not an app.json, heroku.yml, fly.toml, render.yaml or Compose file");
        let format = format.or_else(|| format_of_yaml(&name, &value)).ok_or_else(unknown)?;
        if format == Format::Compose {
            merge_lists(&mut value);
        }
        let comments = text.lines().filter(|line| !line.trim().is_empty()).map_while(|line| line.strip_prefix('#'));
        let header = comments.map(|line| line.trim().to_owned()).collect();
        let (file, ledger, spellings) = (file.into(), RefCell::default(), Rc::new(spellings(text)));
        Ok(Self { file, format, value, ledger, header, why_chosen: None, env_files: Vec::new(), spellings })
    }

    /// The same file with another value, of which nothing is read yet.
    pub(super) fn with(&self, value: Value) -> Self {
        Self {
            file: self.file.clone(),
            format: self.format,
            value,
            ledger: RefCell::default(),
            header: self.header.clone(),
            why_chosen: None,
            env_files: Vec::new(),
            spellings: Rc::clone(&self.spellings),
        }
    }

    pub(super) fn top(&self) -> Node<'_> {
        Node::top(self)
    }

    /// The notes of its reader, and one for each key that the reader has passed over.
    pub(super) fn notes(&self) -> Vec<Note> {
        self.top().name_the_rest();
        self.ledger.take().notes
    }

    /// A number or a boolean under this key as a program would get it from the text.
    pub(super) fn as_written(&self, key: &str, value: &Value) -> String {
        let usual = value.to_string();
        // The item of a list, or what an alias repeats, follows no key of its own.
        let mut found =
            [Some(key.to_owned()), None].into_iter().filter_map(|key| self.spellings.get(&(usual.clone(), key)));
        found.next().unwrap_or(&usual).clone()
    }
}

fn format_of_yaml(name: &str, top: &Value) -> Option<Format> {
    let named = [("compose", Format::Compose), ("render", Format::Render), ("heroku", Format::HerokuYml)];
    let shaped = [
        (top["services"].is_object(), Format::Compose),
        (top["services"].is_array() || top["projects"].is_array(), Format::Render),
        (top["build"]["docker"].is_object(), Format::HerokuYml),
    ];
    let by_shape = shaped.into_iter().find(|(has_it, _)| *has_it).map(|(_, format)| format);
    let by_name =
        named.into_iter().find(|(word, _)| name.starts_with(word) || name.starts_with(&format!("docker-{word}")));
    by_name.map(|(_, format)| format).or(by_shape)
}

/// Coolify's parser lets `<<` merge a list into `environment` or `volumes`, which YAML does not define.
fn merge_lists(top: &mut Value) {
    let services = top.get_mut("services").and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut);
    for keys in services.filter_map(Value::as_object_mut) {
        for (_, value) in keys.iter_mut().filter(|(key, _)| ["environment", "volumes"].contains(&key.as_str())) {
            let Some(mut items) = value["<<"].as_array().cloned() else { continue };
            let own = value.as_object().into_iter().flatten().filter(|(name, _)| *name != "<<");
            items.extend(own.map(|(name, own)| match own {
                Value::Null => Value::String(name.clone()),
                Value::String(text) => Value::String(format!("{name}={text}")),
                other => Value::String(format!("{name}={other}")),
            }));
            *value = Value::Array(items);
        }
    }
}

pub(super) fn count(value: &Value) -> usize {
    let inner = value.as_array().into_iter().flatten().chain(value.as_object().into_iter().flat_map(Map::values));
    1 + inner.map(count).sum::<usize>()
}

fn toml(file: &str, text: &str) -> Result<Value, String> {
    // The error's own text would show the line.
    toml::from_str(text).map_err(|error| {
        let before = &text.as_bytes()[..error.span().map_or(0, |span| span.start).min(text.len())];
        format!("{file}:{}: {}", before.split(|byte| *byte == b'\n').count(), without_value(error.message()))
    })
}

fn yaml(file: &str, text: &str) -> Result<Value, String> {
    let value = yaml::from_str(text).map_err(|error| {
        let mut fault = document::syntax_fault(file, 0, text, &error);
        fault.message = without_value(&fault.message).to_owned();
        fault.to_string()
    })?;
    plain(value).map_err(|why| format!("{file}: {why}"))
}

/// Only the errors of serde quote what they have found.
fn without_value(message: &str) -> &str {
    let quotes = message.contains("invalid type") || message.contains("invalid value");
    if quotes { "this value cannot be read; put it in quotes" } else { message }
}

/// The tags of Compose become mappings of one key.
fn plain(value: yaml::Value) -> Result<Value, String> {
    Ok(match value {
        yaml::Value::Null => Value::Null,
        yaml::Value::Bool(flag) => flag.into(),
        yaml::Value::String(text) => text.into(),
        yaml::Value::Number(number) => {
            let text = number.to_string();
            text.parse().map_or(Value::String(text), Value::Number)
        }
        yaml::Value::Sequence(items) => items.into_iter().map(plain).collect::<Result<_, _>>()?,
        yaml::Value::Mapping(entries) => {
            let mut map = Map::new();
            for (key, value) in entries {
                let key = match plain(key)? {
                    Value::String(key) => key,
                    Value::Array(_) | Value::Object(_) => return Err("a key is a list or a mapping".into()),
                    other => other.to_string(),
                };
                let value = plain(value).map_err(|why| format!("{key}: {why}"))?;
                map.insert(key, value);
            }
            map.into()
        }
        yaml::Value::Tagged(tagged) => match tagged.tag.to_string() {
            tag if ["!reset", "!override"].contains(&tag.as_str()) => Value::from_iter([(tag, plain(tagged.value)?)]),
            _ => return Err("YAML treats a value that begins with ! as a tag; put it in quotes".into()),
        },
    })
}

fn spellings(text: &str) -> Spellings {
    let mut all = Spellings::new();
    for line in text.split(['\n', '\r']).filter(|line| !line.trim_start().starts_with('#')) {
        let words = line.split(" #").next().unwrap_or_default().split([' ', '\t', ':', '=', ',', '[', ']', '{', '}']);
        let mut after = "";
        for word in words.filter(|word| !word.is_empty()) {
            let may_be_one = word.len() <= 64
                && (word.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c))
                    || ["true", "false"].iter().any(|flag| flag.eq_ignore_ascii_case(word)));
            let value = may_be_one.then(|| document::parse_value(word).ok()).flatten();
            let value = value.filter(|value| value.is_number() || value.is_boolean());
            if let Some(value) = value.filter(|_| all.len() < 2 * MOST_VALUES) {
                let (key, usual) = (after.trim_matches(['"', '\'']).to_owned(), value.to_string());
                all.entry((usual.clone(), Some(key))).or_insert_with(|| word.into());
                let likeliest = all.entry((usual.clone(), None)).or_insert_with(|| word.into());
                if word == usual {
                    *likeliest = usual;
                }
            }
            after = word;
        }
    }
    all
}
