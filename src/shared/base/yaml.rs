//! The only access to the YAML parser, with limits.
//!
//! In: text. Out: values. IO: none.
//!
//! YAML can be small and mean something huge: an alias repeats what its anchor
//! holds, and aliases of aliases multiply. The parser bounds how often aliases
//! are followed, not how much that is. So each text is walked once before it
//! becomes a value, without keeping anything, and refused as soon as it holds
//! more than any configuration does. A test keeps the rest of the program from
//! naming the parser.

use std::cell::Cell;
use std::fmt;

use serde::de::{DeserializeOwned, DeserializeSeed, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
pub use serde_yaml::{Mapping, Value};

/// Longest text, in bytes: more than the manifest of a large release.
pub const MAX_BYTES: usize = 8 << 20;
/// Deepest nesting of lists and mappings.
pub const MAX_DEPTH: usize = 100;
/// Most nodes in all documents of a text, those that aliases repeat included.
pub const MAX_NODES: usize = 500_000;
/// Most bytes of all scalars, those that aliases repeat included.
pub const MAX_SCALAR_BYTES: usize = 2 * MAX_BYTES;
/// Most brackets that are open at once, wherever they stand: the scanner looks
/// at each of them for every further token.
const MAX_OPEN_BRACKETS: usize = 1000;

/// Why a text cannot be parsed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Not YAML, or not what was asked for.
    #[error("{0}")]
    Parse(#[source] serde_yaml::Error),
    /// A tab where YAML takes none. The parser does not name it.
    #[error("expected spaces, found a tab at line {line}")]
    Tab {
        /// From 1.
        line: usize,
    },
    /// A no-break space where YAML needs a space. The parser reads it as text, and often stops only in a later line.
    #[error("expected a space, found a no-break space (U+00A0) at line {line}")]
    NoBreakSpace {
        /// From 1.
        line: usize,
    },
    /// More than any configuration holds.
    #[error("the text has {found} bytes, more than the limit of {MAX_BYTES}")]
    TooLong {
        /// Its length.
        found: usize,
    },
    /// Nested too deeply.
    #[error("lists and mappings are nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    /// Aliases, or sheer number, make it too large.
    #[error(
        "the text expands to more than {MAX_NODES} values or {MAX_SCALAR_BYTES} bytes, counting what aliases repeat"
    )]
    TooLarge,
}

impl Error {
    /// The line that is at fault, from 1, where one is.
    pub fn line(&self) -> Option<usize> {
        match self {
            Self::Parse(error) => error.location().map(|location| location.line()),
            Self::Tab { line } | Self::NoBreakSpace { line } => Some(*line),
            Self::TooLong { .. } | Self::TooDeep | Self::TooLarge => None,
        }
    }
}

/// The value of a text of one document. Merge keys (`<<: *anchor`) are followed.
///
/// # Errors
/// See [`Error`].
pub fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    let text = text.trim_start_matches(crate::text::MARK);
    let walk = Walk::default();
    walk.text(text)?;
    let explained = |error| tab(text, &error).or_else(|| no_break_space(text, &error)).unwrap_or(error);
    walk.document(serde_yaml::Deserializer::from_str(text)).map_err(explained)?;
    // Errors of a value know no line, so only a text that merges becomes one first.
    if has_merge_key(text)
        && let Ok(mut value) = serde_yaml::from_str::<Value>(text)
        && merge(&mut value)
    {
        return serde_yaml::from_value(value).map_err(Error::Parse);
    }
    serde_yaml::from_str(text).map_err(Error::Parse)
}

const MERGE: &str = "<<";

/// In quotes it is a key like any other. The parser's values no longer tell how a key was written.
fn has_merge_key(text: &str) -> bool {
    text.match_indices(MERGE).any(|(at, _)| text[at + MERGE.len()..].trim_start_matches(' ').starts_with(':'))
}

/// Replaces merge keys by what they name, and tells whether there were any. A mapping's own keys win, then those of
/// the earlier source. The parser's `apply_merge` misses a source that merges, too.
fn merge(value: &mut Value) -> bool {
    let inner = |found: bool, item: &mut Value| merge(item) | found;
    let map = match value {
        Value::Sequence(list) => return list.iter_mut().fold(false, inner),
        Value::Mapping(map) => map,
        _ => return false,
    };
    let found = map.values_mut().fold(false, inner);
    let sources = match map.get(MERGE) {
        Some(Value::Sequence(list)) => list.iter().map(|item| item.as_mapping().cloned()).collect(),
        Some(Value::Mapping(source)) => Some(vec![source.clone()]),
        _ => None,
    };
    let Some(sources) = sources else { return found };
    map.shift_remove(MERGE);
    for (key, item) in sources.into_iter().flatten() {
        map.entry(key).or_insert(item);
    }
    true
}

/// The same error in plain words, if the parser has stopped at a tab.
fn tab(text: &str, error: &Error) -> Option<Error> {
    let Error::Parse(error) = error else { return None };
    let at = error.location()?;
    let found = text.lines().nth(at.line().checked_sub(1)?)?.chars().nth(at.column().checked_sub(1)?)?;
    (found == '\t').then_some(Error::Tab { line: at.line() })
}

/// The first line with a no-break space in its indentation, or after its dash or its key, if the text is no YAML
/// but would be with plain spaces.
fn no_break_space(text: &str, error: &Error) -> Option<Error> {
    let is_faulty = |line: &str| {
        let line = line.trim_start_matches([' ', '-']);
        line.starts_with('\u{a0}') || line.split_once(':').is_some_and(|(_, value)| value.starts_with('\u{a0}'))
    };
    let line = text.lines().position(is_faulty).filter(|_| matches!(error, Error::Parse(_)))? + 1;
    let repaired = text.replace('\u{a0}', " ");
    Walk::default().document(serde_yaml::Deserializer::from_str(&repaired)).ok().map(|()| Error::NoBreakSpace { line })
}

/// The documents of a text, up to and including the first that is not YAML. A document of the wrong
/// type does not hide later ones.
pub fn documents<T: DeserializeOwned>(text: &str) -> Vec<Result<T, Error>> {
    let walk = Walk::default();
    if let Err(error) = walk.text(text) {
        return vec![Err(error)];
    }
    let mut documents = Vec::new();
    let twice = serde_yaml::Deserializer::from_str(text).zip(serde_yaml::Deserializer::from_str(text));
    for (first, second) in twice {
        if let Err(error) = walk.document(first) {
            documents.push(Err(error));
            break;
        }
        documents.push(T::deserialize(second).map_err(Error::Parse));
    }
    documents
}

/// A value as YAML.
///
/// # Errors
/// When a type cannot be written as YAML.
pub fn to_string<T: Serialize + ?Sized>(value: &T) -> Result<String, Error> {
    serde_yaml::to_string(value).map_err(Error::Parse)
}

/// What is left of the limits while a text is walked.
struct Walk {
    nodes: Cell<usize>,
    bytes: Cell<usize>,
    depth: Cell<usize>,
    /// The limit that was met.
    met: Cell<Option<Limit>>,
}

#[derive(Clone, Copy)]
enum Limit {
    Depth,
    Size,
}

impl Default for Walk {
    fn default() -> Self {
        let (nodes, bytes) = (Cell::new(MAX_NODES), Cell::new(MAX_SCALAR_BYTES));
        Self { nodes, bytes, depth: Cell::new(0), met: Cell::new(None) }
    }
}

impl Walk {
    /// Checks the limits that need no parsing.
    fn text(&self, text: &str) -> Result<(), Error> {
        if text.len() > MAX_BYTES {
            return Err(Error::TooLong { found: text.len() });
        }
        let (mut open, mut most) = (0usize, 0usize);
        for byte in text.bytes() {
            match byte {
                b'[' | b'{' => open += 1,
                b']' | b'}' => open = open.saturating_sub(1),
                _ => continue,
            }
            most = most.max(open);
        }
        if most > MAX_OPEN_BRACKETS { Err(Error::TooDeep) } else { Ok(()) }
    }

    fn document(&self, document: serde_yaml::Deserializer<'_>) -> Result<(), Error> {
        Node(self).deserialize(document).map_err(|error| match self.met.get() {
            Some(Limit::Depth) => Error::TooDeep,
            Some(Limit::Size) => Error::TooLarge,
            None => Error::Parse(error),
        })
    }

    /// One more node of so many bytes.
    fn take<E: serde::de::Error>(&self, bytes: usize) -> Result<(), E> {
        match (self.nodes.get().checked_sub(1), self.bytes.get().checked_sub(bytes)) {
            (Some(nodes), Some(bytes)) => {
                self.nodes.set(nodes);
                self.bytes.set(bytes);
                Ok(())
            }
            _ => Err(self.refuse(Limit::Size)),
        }
    }

    fn refuse<E: serde::de::Error>(&self, limit: Limit) -> E {
        self.met.set(Some(limit));
        E::custom("beyond the limits")
    }

    /// Walks what is one level deeper.
    fn deeper<E: serde::de::Error>(&self, walk: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        if self.depth.get() == MAX_DEPTH {
            return Err(self.refuse(Limit::Depth));
        }
        self.depth.set(self.depth.get() + 1);
        walk()?;
        self.depth.set(self.depth.get() - 1);
        Ok(())
    }
}

/// One node that is counted and dropped.
#[derive(Clone, Copy)]
struct Node<'w>(&'w Walk);

impl<'de> DeserializeSeed<'de> for Node<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

/// Scalars without a text of their own.
macro_rules! small {
    ($($visit:ident: $kind:ty),*) => {
        $(fn $visit<E: serde::de::Error>(self, _: $kind) -> Result<(), E> {
            self.0.take(0)
        })*
    };
}

impl<'de> Visitor<'de> for Node<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    small!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_i128: i128, visit_u128: u128, visit_f64: f64);

    fn visit_unit<E: serde::de::Error>(self) -> Result<(), E> {
        self.0.take(0)
    }

    fn visit_none<E: serde::de::Error>(self) -> Result<(), E> {
        self.0.take(0)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        self.deserialize(deserializer)
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<(), E> {
        self.0.take(text.len())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        self.0.take(0)?;
        self.0.deeper(|| {
            while list.next_element_seed(self)?.is_some() {}
            Ok(())
        })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        self.0.take(0)?;
        self.0.deeper(|| {
            while map.next_entry_seed(self, self)?.is_some() {}
            Ok(())
        })
    }

    // A value with a tag of its own: `!name value`.
    fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<(), A::Error> {
        let (tag, value) = data.variant::<Tag>()?;
        self.0.take(tag.0)?;
        self.0.deeper(|| value.newtype_variant_seed(self))
    }
}

/// The length of a tag.
struct Tag(usize);

impl<'de> Deserialize<'de> for Tag {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|tag| Self(tag.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(text: &str) -> Error {
        let documents = documents::<Value>(text);
        assert!(documents.iter().any(Result::is_err), "read as documents");
        from_str::<Value>(text).expect_err("read")
    }

    /// Nine levels of nine aliases each: 387 million words from 400 bytes.
    #[test]
    fn aliases_that_multiply_are_refused() {
        let mut text = "a0: &a0 [w, w, w, w, w, w, w, w, w]\n".to_owned();
        for level in 1..9 {
            let alias = format!("*a{}", level - 1);
            text.push_str(&format!("a{level}: &a{level} [{}]\n", [alias.as_str(); 9].join(", ")));
        }
        // The parser has a limit of its own for this one; whichever comes first.
        refused(&text);
    }

    /// Few aliases, each to a large value: the parser's own limit lets this through.
    #[test]
    fn a_long_list_that_is_repeated_often_is_refused() {
        let text = format!("long: &long [{}]\nall: [{}]\n", ["w"; 2000].join(","), ["*long"; 1000].join(","));
        assert!(matches!(refused(&text), Error::TooLarge));
        let text = format!("long: &long {}\nall: [{}]\n", "w".repeat(1 << 20), ["*long"; 1000].join(","));
        assert!(matches!(refused(&text), Error::TooLarge));
        // Keys are repeated as well, and so are tagged values.
        let text = format!("long: &long {{{}: x}}\nall: [{}]\n", "k".repeat(1000), ["*long"; 20_000].join(","));
        assert!(matches!(refused(&text), Error::TooLarge));
        let text = format!("long: &long !tag {}\nall: [{}]\n", "w".repeat(1 << 20), ["*long"; 1000].join(","));
        assert!(matches!(refused(&text), Error::TooLarge));
    }

    #[test]
    fn a_bomb_behind_a_harmless_document_is_refused() {
        let bomb = format!("long: &long [{}]\nall: [{}]\n", ["w"; 2000].join(","), ["*long"; 1000].join(","));
        let found = documents::<Value>(&format!("a: 1\n---\n{bomb}---\nb: 2\n"));
        assert_eq!(found.len(), 2);
        assert!(found[0].is_ok() && matches!(found[1], Err(Error::TooLarge)));
    }

    #[test]
    fn deep_nesting_is_refused_without_a_deep_stack() {
        let levels = |n: usize| format!("{}{}", "[".repeat(n), "]".repeat(n));
        assert!(from_str::<Value>(&levels(MAX_DEPTH)).is_ok());
        for n in [MAX_DEPTH + 1, MAX_OPEN_BRACKETS + 1, MAX_BYTES / 2] {
            assert!(matches!(refused(&levels(n)), Error::TooDeep), "{n}");
        }
        assert!(matches!(refused(&"- ".repeat(MAX_DEPTH + 1)), Error::TooDeep));
        let stairs: String = (0..=MAX_DEPTH).map(|level| format!("{}a:\n", " ".repeat(level))).collect();
        assert!(matches!(refused(&stairs), Error::TooDeep));
    }

    #[test]
    fn a_huge_text_is_refused_unread() {
        let text = "a".repeat(MAX_BYTES + 1);
        assert!(matches!(refused(&text), Error::TooLong { found } if found == MAX_BYTES + 1));
        let many = "- 1\n".repeat(MAX_NODES);
        assert!(matches!(refused(&many), Error::TooLarge));
    }

    #[test]
    fn merge_keys_are_followed_and_own_keys_win() {
        let text = "a: &a {x: 1, y: 1}\nb: &b {y: 2, <<: *a}\nc: [{<<: [*b, {x: 3, z: 3}]}]\nd: {<<: text}\n";
        let value: serde_json::Value = from_str(text).expect("read");
        assert_eq!(value["c"], serde_json::json!([{"x": 1, "y": 2, "z": 3}]));
        assert_eq!(value["d"]["<<"], "text");
        assert_eq!(from_str::<serde_json::Value>("\"<<\": {a: 1}").expect("read")["<<"]["a"], 1);
    }

    #[test]
    fn a_tab_is_named_and_a_byte_order_mark_is_skipped() {
        let error = from_str::<Value>("a:\n\tb: 1\n").expect_err("a tab");
        assert_eq!((error.line(), error.to_string().as_str()), (Some(2), "expected spaces, found a tab at line 2"));
        assert_eq!(from_str::<Value>("\u{feff}a: 1\nb: 2\n").expect("read")["b"], 2);
    }

    #[test]
    fn a_no_break_space_is_named_only_if_it_is_the_cause() {
        let error = from_str::<Value>("web:\n  image:\u{a0}nginx\n  ports: [80]\n").expect_err("a no-break space");
        assert_eq!(error.to_string(), "expected a space, found a no-break space (U+00A0) at line 2");
        assert!(matches!(from_str::<Value>("# note:\u{a0}x\na: [\n"), Err(Error::Parse(_))));
        assert_eq!(from_str::<Value>("a: 1\u{a0}km\n").expect("read")["a"], "1\u{a0}km");
    }

    #[test]
    fn what_people_write_is_read() {
        let text = "base: &base {cpu: 1, tags: [a, b]}\none: *base\ntwo: *base\nbig: 18446744073709551615\nt: !x y\n";
        let value: Value = from_str(text).expect("read");
        assert_eq!(value["one"], value["two"]);
        assert_eq!(from_str::<Option<Mapping>>("").expect("empty"), None);
        assert_eq!(from_str::<Option<Mapping>>("# only a comment\n").expect("a comment"), None);
        let error = from_str::<Mapping>("a: 1\nb: [\n").expect_err("not YAML");
        assert!(error.line().is_some(), "{error}");
        assert!(documents::<Value>("a: 1\n---\nb: 2\n").iter().all(Result::is_ok));
    }
}
