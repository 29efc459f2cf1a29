//! Reads a `values.yaml`, and changes its two scalars and no other byte. IO: none.
//!
//! The parser only says where the scalars are. The text is never written anew, and every edit is read back.

use std::ops::Range;

use bko_base::document::{self, Document};
use bko_base::fault::Fault;
use bko_base::text::MARK;
use saphyr_parser::{Event, Parser, ScalarStyle};
use serde_json::{Map, Value};

use super::Pin;
use crate::spelling::{after_properties, quote_numbers};

pub(super) const VERSION: &str = "appVersion";
pub(super) const DIGEST: &str = "digest";

/// What a file pins, if it has a version.
pub fn pin(path: &str, text: &str) -> Result<Option<Pin>, Fault> {
    let (values, document) = parse(path, text)?;
    let scalar = |key: &str| {
        let found = match values.get(key).unwrap_or(&Value::Null) {
            Value::Null => Some(String::new()),
            Value::String(text) => Some(text.clone()),
            // As a number, 1.10 would become 1.1.
            Value::Number(_) => Layout::of(text).and_then(|layout| layout.entry(key)?.literal.clone()),
            _ => None,
        };
        let found = found.ok_or_else(|| Fault::at(path, document.line(&[key]), format!("{key}: expected a string")))?;
        Ok(Some(found).filter(|text| !text.is_empty()))
    };
    let digest = scalar(DIGEST)?;
    Ok(scalar(VERSION)?.map(|version| Pin { version, digest }))
}

/// The text with another pin. A missing key gets a line of its own.
pub fn with_pin(path: &str, text: &str, wanted: &Pin) -> Result<String, Fault> {
    if pin(path, text)?.as_ref() == Some(wanted) {
        return Ok(text.to_owned());
    }
    let edited = set(text, VERSION, &wanted.version).and_then(|text| set(&text, DIGEST, wanted.digest.as_deref()?));
    edited.filter(|edited| pin(path, edited).is_ok_and(|pin| pin.as_ref() == Some(wanted))).ok_or_else(|| {
        Fault::of(path, "cannot be edited in place; write appVersion and digest as `key: value`, each on one line")
    })
}

/// The values, with merge keys resolved as Helm resolves them.
pub(super) fn parse(path: &str, text: &str) -> Result<(Map<String, Value>, Document), Fault> {
    let (mut values, document) = document::parse_mapping(path, text)?;
    merge(&mut values);
    Ok((values, document))
}

/// The same with each number as the text that spells it.
pub(super) fn spelt(path: &str, text: &str) -> Result<Map<String, Value>, Fault> {
    Ok(parse(path, &quote_numbers(text))?.0)
}

fn merge(mapping: &mut Map<String, Value>) {
    mapping.values_mut().flat_map(mappings).for_each(merge);
    let Some(mut sources) = mapping.shift_remove("<<") else { return };
    for (key, value) in mappings(&mut sources).into_iter().flat_map(std::mem::take) {
        mapping.entry(key).or_insert(value);
    }
}

fn mappings(value: &mut Value) -> Vec<&mut Map<String, Value>> {
    match value {
        Value::Object(mapping) => vec![mapping],
        Value::Array(items) => items.iter_mut().flat_map(mappings).collect(),
        _ => Vec::new(),
    }
}

fn set(text: &str, key: &str, value: &str) -> Option<String> {
    let layout = Layout::of(text)?;
    let is_string = value.starts_with("sha256:") || semver::Version::parse(value.trim_start_matches('v')).is_ok();
    let scalar = if is_string && layout.flow.is_none() { value.to_owned() } else { format!("\"{value}\"") };
    let (range, new) = match layout.entry(key) {
        Some(entry) => {
            let range = entry.value.clone()?;
            let new = match text.get(range.clone())?.chars().next() {
                Some(quote @ ('"' | '\'')) => format!("{quote}{value}{quote}"),
                Some(_) => scalar,
                None => format!(" {scalar}"),
            };
            (range, new)
        }
        None => layout.insertion(text, &format!("{key}: {scalar}")).map(|(at, new)| (at..at, new))?,
    };
    Some([text.get(..range.start)?, &new, text.get(range.end..)?].concat())
}

/// Where the entries of the top mapping are, in bytes.
#[derive(Default)]
struct Layout {
    /// The place after the brace, if the mapping has braces.
    flow: Option<usize>,
    entries: Vec<Entry>,
}

struct Entry {
    key: String,
    start: usize,
    /// A scalar on one line with its quotes, or an alias. Empty, and after the colon, where there is no value.
    value: Option<Range<usize>>,
    literal: Option<String>,
}

impl Layout {
    fn of(text: &str) -> Option<Self> {
        let body = text.trim_start_matches(MARK);
        // The parser counts characters.
        let offsets: Vec<usize> = body.char_indices().map(|(at, _)| at + text.len() - body.len()).collect();
        let byte = |index: usize| offsets.get(index).copied().unwrap_or(text.len());
        let (mut layout, mut depth, mut key) = (Self::default(), 0, None);
        for item in Parser::new_from_str(body) {
            let (event, span) = item.ok()?;
            let span = byte(span.start.index())..byte(span.end.index());
            match (&event, depth, key.take()) {
                (Event::MappingStart(..), 0, _) => {
                    layout.flow = text[span.start..].starts_with('{').then_some(span.start + 1)
                }
                (Event::MappingEnd, 1, _) => break,
                (Event::Scalar(name, ..), 1, None) => key = Some((name.to_string(), span.start)),
                (_, 1, key) => layout.entries.push(Entry::of(text, key?, &event, span)),
                _ => {}
            }
            match event {
                Event::MappingStart(..) | Event::SequenceStart(..) => depth += 1,
                Event::MappingEnd | Event::SequenceEnd => depth -= 1,
                _ => {}
            }
        }
        Some(layout)
    }

    fn entry(&self, key: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.key == key)
    }

    /// A new entry follows the version, or comes first. At the end it could change a block scalar.
    fn insertion(&self, text: &str, entry: &str) -> Option<(usize, String)> {
        let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
        let Some(first) = self.entries.first() else {
            let before = if text.is_empty() || text.ends_with('\n') { "" } else { newline };
            return Some(self.flow.map_or((text.len(), format!("{before}{entry}{newline}")), |at| (at, entry.into())));
        };
        let indent = &text[text[..first.start].trim_end_matches(' ').len()..first.start];
        Some(match (self.flow, self.entry(VERSION)) {
            (Some(at), None) => (at, format!("{entry}, ")),
            (Some(_), Some(version)) => (version.value.as_ref()?.end, format!(", {entry}")),
            (None, None) => (first.start, format!("{entry}{newline}{indent}")),
            (None, Some(version)) => {
                let end = version.value.as_ref()?.end;
                (text[end..].find(['\r', '\n']).map_or(text.len(), |at| end + at), format!("{newline}{indent}{entry}"))
            }
        })
    }
}

impl Entry {
    fn of(text: &str, (key, start): (String, usize), event: &Event<'_>, span: Range<usize>) -> Self {
        let at = text.len() - after_properties(&text[span.start..]).len();
        let written = |source: String| text[at..].starts_with(&source).then_some(at..at + source.len());
        let value = match event {
            Event::Alias(_) => Some(span),
            Event::Scalar(value, ScalarStyle::Plain, ..) if value.is_empty() => {
                text[start..].find(':').map(|colon| start + colon + 1..start + colon + 1)
            }
            Event::Scalar(value, ScalarStyle::Plain, ..) => written(value.to_string()),
            Event::Scalar(value, ScalarStyle::SingleQuoted, ..) => written(format!("'{value}'")),
            Event::Scalar(value, ScalarStyle::DoubleQuoted, ..) => written(format!("\"{value}\"")),
            _ => None,
        };
        let literal = if let Event::Scalar(value, ..) = event { Some(value.to_string()) } else { None };
        Self { key, start, value, literal }
    }
}
