//! YAML text → documents, each with the line of every node.

pub mod position;

use serde_json::{Map, Value};

use crate::fault::Fault;
use crate::yaml;
use position::Positions;

/// One document of a file.
#[derive(Clone, Debug)]
pub struct Document {
    /// What it holds.
    pub value: Value,
    /// Lines within the file that come before it.
    offset: usize,
    positions: Positions,
}

impl Document {
    /// The line, within the whole file, of a node or of its nearest ancestor.
    pub fn line<S: AsRef<str>>(&self, path: &[S]) -> usize {
        self.offset + self.positions.line(path)
    }
}

/// All documents of a text; empty ones are left out. Reports at most one fault per document.
pub fn parse(place: &str, text: &str) -> (Vec<Document>, Vec<Fault>) {
    let mut documents = Vec::new();
    let mut faults = Vec::new();
    for (offset, text) in split(text.trim_start_matches(crate::text::MARK)) {
        match parse_one(place, text, offset) {
            Ok(document) if document.value.is_null() => {}
            Ok(document) => documents.push(document),
            Err(fault) => faults.push(fault),
        }
    }
    (documents, faults)
}

/// A file of one document; an empty file is an empty mapping.
pub fn parse_mapping(place: &str, text: &str) -> Result<(Map<String, Value>, Document), Fault> {
    let (mut documents, faults) = parse(place, text);
    if let Some(fault) = faults.into_iter().next() {
        return Err(fault);
    }
    if let Some(second) = documents.get(1) {
        return Err(Fault::at(place, second.line::<&str>(&[]), "expected one YAML document, found another"));
    }
    let document = match documents.pop() {
        Some(document) => document,
        None => Document { value: Value::Object(Map::new()), offset: 0, positions: Positions::default() },
    };
    match &document.value {
        Value::Object(map) => Ok((map.clone(), document)),
        other => {
            Err(Fault::at(place, document.line::<&str>(&[]), format!("expected a mapping, found {}", kind_of(other))))
        }
    }
}

/// One value on a command line or in a file. A key given twice is an error.
pub fn parse_value(text: &str) -> Result<Value, String> {
    parse_named(text, "")
}

/// Parses as [`parse_value`] does. If the value is a list, a syntax error calls its first item `list[0]`.
pub fn parse_named(text: &str, list: &str) -> Result<Value, String> {
    let parsed: yaml::Value = yaml::from_str(text).map_err(|error| {
        // The parser writes the path of a list item as `.[0]`.
        let said = error.to_string();
        let said = said.strip_prefix('.').unwrap_or(&said);
        if said.starts_with('[') { format!("{list}{said}") } else { said.to_owned() }
    })?;
    to_json(parsed, &mut Vec::new()).map_err(|(path, message)| match path.is_empty() {
        true => message,
        false => format!("{}: {message}", path.join(".")),
    })
}

/// What kind of value it is, for messages about a text that may be anything.
pub fn kind_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "a mapping",
    }
}

/// What a single value is, for messages. Not for whole documents: see `kind_of`.
pub fn describe(value: &Value) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::Array(_) => "a list".to_owned(),
        Value::Object(_) => "a mapping".to_owned(),
        scalar => super::emit::to_flow(scalar),
    }
}

/// A marker in the first column always ends a document, so that the text can
/// be cut before it is parsed, and one bad document hides no other.
fn split(text: &str) -> Vec<(usize, &str)> {
    let mut documents = Vec::new();
    let (mut start, mut first_line, mut at) = (0, 0, 0);
    for (number, line) in text.split_inclusive('\n').enumerate() {
        let next = at + line.len();
        if let Some(rest) = line.strip_prefix("---").filter(|rest| rest.trim_start() != *rest || rest.is_empty()) {
            documents.push((first_line, &text[start..at]));
            (start, first_line) = (next - rest.len(), number);
        }
        at = next;
    }
    documents.push((first_line, &text[start..]));
    documents
}

fn parse_one(place: &str, text: &str, offset: usize) -> Result<Document, Fault> {
    let parsed: yaml::Value = yaml::from_str(text).map_err(|error| syntax_fault(place, offset, text, &error))?;
    let positions = Positions::of(text);
    let value = to_json(parsed, &mut Vec::new())
        .map_err(|(path, message)| Fault::at(place, offset + positions.line(&path), message))?;
    Ok(Document { value, offset, positions })
}

/// The fault of a text that is no YAML. `offset` lines of its file come before it.
pub fn syntax_fault(place: &str, offset: usize, text: &str, error: &yaml::Error) -> Fault {
    let line = offset + error.line().unwrap_or(1);
    let faulty = text.lines().nth((line - offset).saturating_sub(1)).unwrap_or_default();
    if faulty.trim_start_matches(' ').starts_with('\t') {
        return Fault::at(place, line, "this line is indented with a tab; YAML requires spaces");
    }
    let message = error.to_string();
    // The place is printed before the message already.
    let message = message.split(" at line ").next().unwrap_or_default();
    let message = match message {
        "did not find expected alphabetic or numeric character" => {
            "a value that begins with * or & needs quotes, unless it is an alias or an anchor"
        }
        "found character that cannot start any token" => {
            "a value that begins with a character such as @ or % needs quotes"
        }
        other => other,
    };
    Fault::at(place, line, message)
}

type Unconvertible = (Vec<String>, String);

fn to_json(value: yaml::Value, path: &mut Vec<String>) -> Result<Value, Unconvertible> {
    use yaml::Value as Yaml;
    Ok(match value {
        Yaml::Null => Value::Null,
        Yaml::Bool(b) => Value::Bool(b),
        Yaml::String(text) => Value::String(text),
        Yaml::Number(number) => match (number.as_u64(), number.as_i64(), number.as_f64()) {
            (Some(n), _, _) => n.into(),
            (_, Some(n), _) => n.into(),
            (_, _, Some(f)) if f.is_finite() => f.into(),
            _ => return Err((path.clone(), format!("{number} is not a valid JSON number"))),
        },
        Yaml::Sequence(list) => {
            let mut items = Vec::with_capacity(list.len());
            for (position, item) in list.into_iter().enumerate() {
                path.push(position.to_string());
                items.push(to_json(item, path)?);
                path.pop();
            }
            Value::Array(items)
        }
        Yaml::Mapping(mapping) => {
            let mut map = Map::new();
            for (key, item) in mapping {
                let Yaml::String(key) = key else {
                    if !matches!(key, Yaml::Null | Yaml::Bool(_) | Yaml::Number(_)) {
                        return Err((path.clone(), "a key is not a string".to_owned()));
                    }
                    let key = yaml::to_string(&key).unwrap_or_default();
                    let key = key.trim();
                    path.push(key.to_owned());
                    return Err((path.clone(), format!("key {key} is not a string: write \"{key}\"")));
                };
                path.push(key.clone());
                map.insert(key, to_json(item, path)?);
                path.pop();
            }
            Value::Object(map)
        }
        Yaml::Tagged(tagged) => return Err((path.clone(), format!("tag {} is not supported", tagged.tag))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(text: &str) -> String {
        parse("f.yaml", text).1[0].to_string()
    }

    #[test]
    fn documents_know_their_lines() {
        let (documents, faults) = parse("f.yaml", "# nothing\n---\na: 1\n\n--- # second\n# comment\nb:\n  c: 2\n---\n");
        assert!(faults.is_empty());
        assert_eq!(documents.len(), 2);
        assert_eq!(documents[0].line(&["a"]), 3);
        assert_eq!(documents[1].line(&["b", "c"]), 8);
        assert_eq!(documents[1].line::<&str>(&[]), 7);
    }

    #[test]
    fn a_byte_order_mark_is_skipped_and_a_tab_is_named() {
        assert_eq!(parse("f.yaml", "\u{feff}a: 1\nb: 2\n").0[0].value["b"], 2);
        assert_eq!(
            fault("a: 1\n---\nb:\n\tc: 2\n"),
            "f.yaml:4: this line is indented with a tab; YAML requires spaces"
        );
    }

    #[test]
    fn faults_name_line_and_reason() {
        assert_eq!(fault("a: 1\na: 2\n"), "f.yaml:1: duplicate entry with key \"a\"");
        assert_eq!(fault("---\na: 1\n---\nb: [\n"), "f.yaml:5: did not find expected node content");
        for (value, sign) in [("*/5 * * * *", '*'), ("* * * * *", '*'), ("@daily", '@'), ("%d", '%')] {
            let said = fault(&format!("a: 1\nschedule: {value}\n"));
            assert!(said.starts_with("f.yaml:2: a value that begins with "), "{said}");
            assert!(said.contains(sign) && said.contains("needs quotes"), "{said}");
        }
        assert_eq!(fault("a:\n  8080: x\n"), "f.yaml:2: key 8080 is not a string: write \"8080\"");
        assert_eq!(fault("a:\n- !x 1\n"), "f.yaml:2: tag !x is not supported");
        assert_eq!(fault("a: .inf\n"), "f.yaml:1: .inf is not a valid JSON number");
        assert_eq!(parse("f.yaml", "a: [\n---\nb: {\n").1.len(), 2);
    }
}
