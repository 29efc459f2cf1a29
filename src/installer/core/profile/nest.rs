//! A path below a value: `a.b[0].c`. Pure.

use bko_base::document::describe;
use bko_base::yaml::MAX_DEPTH;
use serde_json::{Map, Value};

/// A list is filled up to an index, so a slip must not ask for all memory.
const MAX_INDEX: usize = 9999;

enum Step {
    Key(String),
    Index(usize),
}

/// Puts a value where a path leads, and makes the mappings and lists on its way. Null removes a key. A dot within a
/// key is written `\.`.
///
/// # Errors
/// When the path is malformed, or leads through something else.
pub(super) fn nest(root: &mut Value, path: &str, value: Value) -> Result<(), String> {
    let steps = steps(path)?;
    let (mut inner, mut parent) = (root, "");
    for (at, step) in steps.iter().enumerate() {
        if inner.is_null() {
            *inner = if matches!(step, Step::Key(_)) { Map::new().into() } else { Value::Array(Vec::new()) };
        }
        inner = match (step, inner) {
            (Step::Key(key), Value::Object(map)) => {
                if value.is_null() && (at + 1 == steps.len() || !map.contains_key(key)) {
                    map.shift_remove(key);
                    return Ok(());
                }
                parent = key;
                map.entry(key).or_insert(Value::Null)
            }
            (Step::Index(index), Value::Array(list)) => {
                list.resize(list.len().max(index + 1), Value::Null);
                &mut list[*index]
            }
            (step, other) => {
                let wanted = if matches!(step, Step::Key(_)) { "mapping" } else { "list" };
                let what = if parent.is_empty() { "the start".to_owned() } else { format!("\"{parent}\"") };
                return Err(format!("{what} of \"{path}\" is {}, not a {wanted}", describe(other)));
            }
        };
    }
    *inner = value;
    Ok(())
}

/// What a path leads to; null where it leads nowhere.
///
/// # Errors
/// When the path is malformed.
pub(super) fn nested<'a>(root: &'a Value, path: &str) -> Result<&'a Value, String> {
    Ok(steps(path)?.iter().fold(root, |inner, step| match step {
        Step::Key(key) => &inner[key],
        Step::Index(index) => &inner[index],
    }))
}

fn steps(path: &str) -> Result<Vec<Step>, String> {
    let (mut steps, mut rest) = (Vec::new(), path);
    while steps.len() < MAX_DEPTH {
        if let Some(after) = rest.strip_prefix('[') {
            let index = after.split_once(']').and_then(|(index, after)| Some((index.parse().ok()?, after)));
            let (index, after) = index
                .filter(|(index, after)| *index <= MAX_INDEX && (after.is_empty() || after.starts_with(['.', '['])))
                .ok_or_else(|| format!("\"{path}\": expected an index from [0] to [{MAX_INDEX}]"))?;
            steps.push(Step::Index(index));
            rest = after;
        } else {
            let end = super::set_syntax::unescaped(rest, &['.', '[']).next().unwrap_or(rest.len());
            if end == 0 {
                return Err(format!("\"{path}\" has an empty key"));
            }
            steps.push(Step::Key(super::set_syntax::unescape(&rest[..end])));
            rest = &rest[end..];
        }
        if rest.is_empty() {
            return Ok(steps);
        }
        rest = rest.strip_prefix('.').unwrap_or(rest);
    }
    Err(format!("expected a path of at most {MAX_DEPTH} steps"))
}
