//! A place in a foreign file, and the record of which places have been dealt with.

use std::collections::BTreeSet;

use serde_json::Value;

use super::note::{Kind, Note, Origin, Step};
use super::source::Source;

pub(super) const UNKNOWN_KEY: &str = "this key is not recognized; check its spelling, and whether the app needs it";

/// What a reader has done with one file.
#[derive(Default)]
pub(super) struct Ledger {
    /// Read as a value, carried over or named. [`Node::name_the_rest`] skips all below these.
    taken: BTreeSet<Vec<Step>>,
    /// Carried over or named by a call for that purpose, and not only read.
    claimed: BTreeSet<Vec<Step>>,
    /// Named as needless or as left.
    named: BTreeSet<Vec<Step>>,
    /// Asked for, or looked into.
    seen: BTreeSet<Vec<Step>>,
    pub(super) notes: Vec<Note>,
}

/// A key or an item, which the file need not have.
#[derive(Clone)]
pub(super) struct Node<'a> {
    source: &'a Source,
    path: Vec<Step>,
    value: Option<&'a Value>,
}

impl<'a> Node<'a> {
    pub(super) fn top(source: &'a Source) -> Self {
        let top = Self { source, path: Vec::new(), value: Some(&source.value) };
        top.see();
        top
    }

    fn child(&self, name: String, is_index: bool, value: Option<&'a Value>) -> Self {
        let path = self.path.iter().cloned().chain([Step { name, is_index }]).collect();
        Self { source: self.source, path, value }
    }

    /// The entries of a mapping, or the items of a list.
    pub(super) fn children(&self) -> Vec<Self> {
        match self.peek() {
            Value::Object(map) => map.iter().map(|(key, value)| self.child(key.clone(), false, Some(value))).collect(),
            Value::Array(items) => {
                items.iter().enumerate().map(|(at, value)| self.child(at.to_string(), true, Some(value))).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Records that a reader knows this key, so that only what is unknown below it is named.
    pub(super) fn see(&self) {
        self.source.ledger.borrow_mut().seen.insert(self.path.clone());
    }

    pub(super) fn origin(&self) -> Origin {
        Origin { file: self.source.file.clone(), path: self.path.clone() }
    }

    /// The value of a comment such as `# port: 80` at the top of its file.
    pub(super) fn header(&self, key: &str) -> Option<&'a str> {
        self.source.header.iter().find_map(|line| line.strip_prefix(key)?.strip_prefix(':')).map(str::trim)
    }

    pub(super) fn get(&self, key: &str) -> Self {
        let child = self.child(key.into(), false, self.peek().get(key));
        self.see();
        child.see();
        child
    }

    /// Whether it has a value other than null.
    pub(super) fn exists(&self) -> bool {
        !self.peek().is_null()
    }

    /// Its own key, or its index.
    pub(super) fn key(&self) -> &str {
        self.path.last().map_or("", |step| &step.name)
    }

    /// Its value, which is not taken.
    pub(super) fn peek(&self) -> &'a Value {
        self.value.unwrap_or(&Value::Null)
    }

    /// The entries of a mapping, in their order.
    pub(super) fn entries(&self) -> Vec<Self> {
        self.see();
        if self.peek().is_object() { self.children() } else { Vec::new() }
    }

    /// The items of a list. Any other value is a list of itself.
    pub(super) fn items(&self) -> Vec<Self> {
        self.see();
        match self.peek() {
            Value::Null => Vec::new(),
            Value::Array(_) => self.children(),
            _ => vec![self.clone()],
        }
    }

    /// A string, or a number or a boolean as it is written. It is not taken.
    pub(super) fn scalar(&self) -> Option<String> {
        match self.peek() {
            Value::String(text) => Some(text.clone()),
            value @ (Value::Number(_) | Value::Bool(_)) => Some(self.source.as_written(self.key(), value)),
            _ => None,
        }
    }

    fn taken<T>(&self, value: Option<T>) -> Option<T> {
        self.see();
        if value.is_some() {
            self.source.ledger.borrow_mut().taken.insert(self.path.clone());
        }
        value
    }

    /// Takes a string, or a number or a boolean as it is written.
    pub(super) fn text(&self) -> Option<String> {
        self.taken(self.scalar())
    }

    /// Takes a whole number, which may be in quotes or end in `.0`.
    pub(super) fn number(&self) -> Option<i64> {
        let whole = |text: String| text.trim().strip_suffix(".0").unwrap_or(text.trim()).parse().ok();
        self.taken(self.peek().as_i64().or_else(|| whole(self.scalar()?)))
    }

    /// Takes a boolean, which may be in quotes.
    pub(super) fn flag(&self) -> Option<bool> {
        self.taken(self.peek().as_bool().or_else(|| self.peek().as_str()?.to_ascii_lowercase().parse().ok()))
    }

    /// Takes a list of scalars.
    pub(super) fn words(&self) -> Option<Vec<String>> {
        self.taken(self.peek().as_array().and_then(|_| self.children().iter().map(Self::scalar).collect()))
    }

    /// Records that it is carried over. In the account of a Compose file, that covers no key below it.
    pub(super) fn take(&self) {
        self.claim();
        self.source.ledger.borrow_mut().taken.insert(self.path.clone());
    }

    /// Records that a reader decides what becomes of it, so that it gets no default reason.
    pub(super) fn claim(&self) {
        self.source.ledger.borrow_mut().claimed.insert(self.path.clone());
    }

    pub(super) fn is_claimed(&self) -> bool {
        self.source.ledger.borrow().claimed.contains(&self.path)
    }

    /// Whether it is needless or left, with all below it.
    pub(super) fn is_named(&self) -> bool {
        self.source.ledger.borrow().named.contains(&self.path)
    }

    /// Whether a reader has asked for it.
    pub(super) fn is_seen(&self) -> bool {
        self.source.ledger.borrow().seen.contains(&self.path)
    }

    /// The values at and below it that are neither taken nor named. A list of scalars may be taken as one value.
    pub(super) fn unclaimed(&self) -> Vec<Origin> {
        let is_scalar = |value: &Value| !value.is_array() && !value.is_object();
        let is_value = is_scalar(self.peek()) || self.peek().as_array().is_some_and(|all| all.iter().all(is_scalar));
        let is_taken = self.source.ledger.borrow().taken.contains(&self.path);
        match self.children().as_slice() {
            _ if !self.exists() || !self.says_something() || self.is_named() || (is_value && is_taken) => Vec::new(),
            [] => vec![self.origin()],
            children => children.iter().flat_map(Self::unclaimed).collect(),
        }
    }

    fn note(&self, kind: Kind, advice: &str) {
        self.source.ledger.borrow_mut().notes.push(self.origin().note(kind, advice));
    }

    fn name(&self, kind: Kind, advice: &str) {
        self.take();
        self.source.ledger.borrow_mut().named.insert(self.path.clone());
        if self.says_something() {
            self.note(kind, advice);
        }
    }

    /// A key without a value may, and an empty list or mapping does not.
    pub(super) fn says_something(&self) -> bool {
        match self.value {
            Some(Value::Array(items)) => !items.is_empty(),
            Some(Value::Object(map)) => !map.is_empty(),
            other => other.is_some(),
        }
    }

    /// Names it as not carried over, if it is there.
    pub(super) fn leave(&self, advice: &str) {
        self.name(Kind::Left, advice);
    }

    /// Names it as needing nothing here, if it is there.
    pub(super) fn needless(&self, why: &str) {
        self.name(Kind::Needless, why);
    }

    /// Tells what the user must know of it, also if it is absent. It is not taken.
    pub(super) fn remark(&self, text: &str) {
        self.note(Kind::Remark, text);
    }

    pub(super) fn leave_all(&self, keys: &[(&str, &str)]) {
        keys.iter().for_each(|(key, advice)| self.get(key).leave(advice));
    }

    pub(super) fn needless_all(&self, keys: &[(&str, &str)]) {
        keys.iter().for_each(|(key, why)| self.get(key).needless(why));
    }

    /// Names all at and below it that is neither taken nor named.
    pub(super) fn name_the_rest(&self) {
        let is_taken = self.source.ledger.borrow().taken.contains(&self.path);
        let is_seen = self.is_seen();
        match self.peek() {
            _ if is_taken => {}
            Value::Null | Value::Array(_) | Value::Object(_) if is_seen => {
                self.children().iter().for_each(Self::name_the_rest);
            }
            _ if is_seen => self.leave("this value is not supported here; set it in shpyrd.yaml if the app needs it"),
            _ => self.leave(UNKNOWN_KEY),
        }
    }
}
