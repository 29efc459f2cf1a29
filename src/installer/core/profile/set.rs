//! The layer of `--set` and `--set-string`. Pure.
//!
//! It is read as Helm reads it, except where that would change a spelling that has a meaning of its own here.

use std::collections::BTreeMap;

use bko_base::document::parse_value;
use bko_base::fault::Fault;
use bko_base::value::{Type, ValueSpec};
use serde_json::Value;

use super::nest::nest;
use super::set_syntax::{assignments, braced, items, names_within, unescape, unterminated};
use super::values::{Kept, Layers, Source};

/// Lists and maps that are given in parts, by name. Only the whole can be judged: a toleration's operator may come
/// before its key.
type Drafts = BTreeMap<String, Value>;

/// What backslashes in a text mean.
type Unescape = fn(&str) -> String;

const SET: &str = "--set";
/// It guesses no type: `null` is a text, and so is all in a free-form value. A declared type holds as with `--set`.
const SET_STRING: &str = "--set-string";

impl Layers<'_> {
    /// The arguments of both flags in their order. As with Helm, `--set-string` comes last.
    pub(super) fn set(&mut self, set: &[String], set_string: &[String]) {
        let mut drafts = Drafts::new();
        for (flag, argument) in set.iter().map(|it| (SET, it)).chain(set_string.iter().map(|it| (SET_STRING, it))) {
            for assignment in assignments(argument, |name| self.is_known(name)) {
                let (name, result) = match assignment.split_once('=') {
                    Some((name, text)) => (name, self.set_one(flag, name, text, &mut drafts)),
                    None => (assignment, Err("expected NAME=VALUE".to_owned())),
                };
                if let Err(message) = result {
                    let name = self.part(name).map_or(name, |(whole, _)| whole);
                    self.faults.push(Fault::of(format!("{flag} {name}"), message));
                }
            }
        }
        for (name, draft) in drafts {
            match self.bundle.values[&name].spec.accept(&draft) {
                Ok(value) => self.amend(&name, value, Source::Argument(SET)),
                Err(what) => self.faults.push(Fault::of(format!("--set {name}"), format!("value \"{name}\": {what}"))),
            }
        }
    }

    fn set_one(&mut self, flag: &'static str, name: &str, text: &str, drafts: &mut Drafts) -> Result<(), String> {
        let place = Fault::of(format!("{flag} {name}"), "");
        if self.warn_if_retired(name, &place) {
            return Ok(());
        }
        let is_null = flag == SET && unterminated(text).eq_ignore_ascii_case("null");
        if let Some((whole, path)) = self.part(name) {
            let text = (!is_null).then_some(text);
            self.set_part(flag, whole, path, text, drafts).map_err(|what| format!("value \"{whole}\": {what}"))?;
        } else if is_null {
            for name in self.named(name)? {
                drafts.remove(&name);
                self.reset(&name);
            }
            self.warn_of_kept_limit(name, &place);
        } else {
            let spec = &self.bundle.values.get(name).ok_or_else(|| self.unknown(name))?.spec;
            let value = either(text, |text, unescape| whole(spec, text, unescape));
            let value = value.map_err(|what| format!("value \"{name}\": {what}"))?;
            self.warn_if_unlike_helm(&value, text, &place);
            drafts.remove(name);
            self.stale.remove(name);
            self.assign(name, value, Source::Argument(flag), Kept::Yes);
        }
        Ok(())
    }

    /// `server.nodeSelector.disk=ssd`, `server.tolerations[0].key=ci`: the other parts stay. No text removes the part.
    fn set_part(
        &mut self,
        flag: &str,
        name: &str,
        path: &str,
        text: Option<&str>,
        drafts: &mut Drafts,
    ) -> Result<(), String> {
        let spec = &self.bundle.values[name].spec;
        let draft = drafts.entry(name.to_owned()).or_insert_with(|| match spec.kind {
            // As with Helm, an index counts within what this run has given.
            Type::List if !self.is_given(name) => Value::Array(Vec::new()),
            _ => self.values.get(name).cloned().unwrap_or_default(),
        });
        match (draft, spec.items, text) {
            // Keys of texts have dots of their own, escaped or not.
            (Value::Object(map), Some(_), None) => drop(map.shift_remove(&unescape(path))),
            (Value::Object(map), Some(_), Some(text)) => {
                let key = unescape(path);
                let entry = either(text, |text, unescape| {
                    spec.accept(&[(key.clone(), spec.read_item(&unescape(text)))].into_iter().collect())
                })?;
                self.warn_if_unlike_helm(&entry[&key], text, &Fault::of(format!("{flag} {name}.{path}"), ""));
                map.insert(key.clone(), entry[&key].clone());
            }
            (draft, _, None) => nest(draft, path, Value::Null)?,
            (draft, None | Some(Type::Map), Some(text)) if flag == SET_STRING => {
                let text = unterminated(text);
                let value = braced(text).map_or_else(|| unescape(text).into(), |it| items(it).map(unescape).collect());
                nest(draft, path, value)?;
            }
            (draft, None | Some(Type::Map), Some(text)) => nest(draft, path, free(unterminated(text))?)?,
            (draft, Some(_), Some(text)) => nest(draft, path, spec.read_item(&unescape(unterminated(text))))?,
        }
        if spec.kind == Type::List {
            self.stale.remove(name);
        }
        Ok(())
    }

    /// A text takes anything, so no error would show that Helm reads it in another way.
    fn warn_if_unlike_helm(&mut self, value: &Value, text: &str, place: &Fault) {
        if !(value.is_string() || value.get(0).is_some_and(Value::is_string)) {
            return;
        }
        let read = value.as_str().unwrap_or_default();
        let is_ours = |name: &&str| match name.split_once('.') {
            Some((group, _)) => self.members(group).next().is_some(),
            None => self.bundle.values.keys().any(|known| strsim::normalized_damerau_levenshtein(name, known) > 0.8),
        };
        let message = match names_within(text).map(|(_, name)| name).find(is_ours) {
            Some(name) => format!("{}; it is taken as part of the value before it", self.unknown(name)),
            None if read.contains("\\.") => "the backslash before a dot stays in the text; a dot needs none".into(),
            None if read.ends_with(',') && unterminated(text) != text => {
                "the comma at the end stays in the text; write \\, if you intend that".into()
            }
            None => return,
        };
        self.values.warnings.push(Fault { message, ..place.clone() });
    }
}

/// Reads a text with its backslashes kept, but for `\,`. Where the value cannot be that, reads it as Helm does.
fn either(text: &str, read: impl Fn(&str, Unescape) -> Result<Value, String>) -> Result<Value, String> {
    read(text, |text| text.replace("\\,", ",")).or_else(|what| read(unterminated(text), unescape).map_err(|_| what))
}

fn whole(spec: &ValueSpec, text: &str, unescape: Unescape) -> Result<Value, String> {
    match spec.kind {
        Type::List if !text.starts_with('[') => {
            if text.starts_with('{') && braced(text).is_none() {
                return Err("expected a list that ends with }".into());
            }
            spec.accept(&items(braced(text).unwrap_or(text)).map(|item| spec.read_item(&unescape(item))).collect())
        }
        Type::List | Type::Map => spec.read(text),
        _ => spec.read(&unescape(text)),
    }
}

/// A part of something that is free in form: Helm's list, YAML, or a text.
fn free(text: &str) -> Result<Value, String> {
    let is_yaml =
        |inner: &str| inner.trim().is_empty() || inner.contains(": ") || inner.contains(['"', '\'', '{', '[']);
    if let Some(inner) = braced(text).filter(|inner| !is_yaml(inner)) {
        return Ok(items(inner).map(unescape).collect());
    }
    match parse_value(text) {
        parsed if text.starts_with(['[', '{', '"', '\'']) => parsed,
        // A fraction keeps its spelling.
        Ok(value) if !(value.is_string() || value.is_f64() || value.is_null()) => Ok(value),
        _ => Ok(unescape(text).into()),
    }
}
