//! The templates in a process's `env` and in its files with `expand`: `${NAME}`, `${NAME:-default}` and `$$`. Pure.
//!
//! A default is a template too. `${NAME-}` is empty while NAME is unset, and a variable with just that value is unset.
//! No message repeats a part of a text, which may be secret.

/// How many defaults may lie within each other.
const DEEPEST: usize = 8;
/// What a Secret holds. A short template can name a long value many times.
pub(crate) const LONGEST_RESULT: usize = 1 << 20;

enum Part<'a> {
    Text(&'a str),
    Variable { name: &'a str, default: Option<Vec<Part<'a>>> },
}

/// Why a template has no result.
#[derive(Debug, PartialEq)]
pub(crate) enum Fault {
    Syntax(String),
    /// These variables have neither a value nor a default.
    Unset(Vec<String>),
    TooLong,
}

/// Checks the syntax of a template.
///
/// # Errors
/// What is expected, and in which line if the text has several.
pub fn check(text: &str) -> Result<(), String> {
    parse(text).map(drop)
}

/// The variables that a template names, each once, with or without a default. A wrong template names none.
pub fn names(text: &str) -> Vec<String> {
    let mut names = Vec::new();
    collect_names(&parse(text).unwrap_or_default(), &mut names);
    names
}

/// The name in `${NAME-}`, if that is the whole template.
pub(crate) fn handed_on(text: &str) -> Option<&str> {
    text.strip_prefix("${")?.strip_suffix("-}").filter(|name| is_name(name))
}

/// The template whose result is exactly this text.
pub fn escape(text: &str) -> String {
    text.replace('$', "$$")
}

/// Replaces the variables of a template. A default applies to an empty value too, as in a shell. Values are not
/// expanded again.
pub(crate) fn expand(text: &str, value_of: &dyn Fn(&str) -> Option<String>) -> Result<String, Fault> {
    let (mut result, mut unset) = (String::new(), Vec::new());
    write(&parse(text).map_err(Fault::Syntax)?, value_of, &mut result, &mut unset)?;
    if unset.is_empty() { Ok(result) } else { Err(Fault::Unset(unset)) }
}

fn parse(text: &str) -> Result<Vec<Part<'_>>, String> {
    parse_from(text, 0, 0).map_err(|(at, why)| match text.contains('\n') {
        true => format!("line {}: {why}", text[..at].matches('\n').count() + 1),
        false => why.to_owned(),
    })
}

/// Parses `text` from the byte `start` to its end. An error has the position of its `$`.
fn parse_from(text: &str, mut start: usize, depth: usize) -> Result<Vec<Part<'_>>, (usize, &'static str)> {
    let mut parts = Vec::new();
    while let Some(distance) = text[start..].find('$') {
        let at = start + distance;
        parts.push(Part::Text(&text[start..at]));
        if text[at..].starts_with("$$") {
            parts.push(Part::Text("$"));
            start = at + "$$".len();
            continue;
        }
        if !text[at..].starts_with("${") {
            return Err((at, "expected ${NAME} or ${NAME:-default} for a variable, or $$ for a dollar sign"));
        }
        let inner = at + "${".len();
        let end = inner + closing_brace(&text[inner..]).ok_or((at, "a ${ is not closed by }"))?;
        if let Some(name) = handed_on(&text[at..=end]) {
            parts.push(Part::Variable { name, default: Some(Vec::new()) });
            start = end + "}".len();
            continue;
        }
        let name = text[inner..end].split(":-").next().unwrap_or_default();
        if !is_name(name) {
            return Err((at, "expected ${NAME} or ${NAME:-default}, with a name of letters, digits, _ and ."));
        }
        let default = match inner + name.len() {
            after if after == end => None,
            _ if depth == DEEPEST => return Err((at, "defaults are nested more than 8 deep")),
            after => Some(parse_from(&text[..end], after + ":-".len(), depth + 1)?),
        };
        parts.push(Part::Variable { name, default });
        start = end + "}".len();
    }
    parts.push(Part::Text(&text[start..]));
    Ok(parts)
}

/// The position of the first `}` that closes no `{` of this text, so that a default may be JSON.
fn closing_brace(text: &str) -> Option<usize> {
    let mut open = 0_usize;
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'}' if open == 0 => return Some(at),
            b'}' => open -= 1,
            b'{' => open += 1,
            _ => {}
        }
    }
    None
}

fn is_name(name: &str) -> bool {
    name.len() <= 253
        && name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.".contains(&byte))
}

fn collect_names(parts: &[Part<'_>], names: &mut Vec<String>) {
    for part in parts {
        let Part::Variable { name, default } = part else { continue };
        if names.iter().all(|known| known != name) {
            names.push((*name).to_owned());
        }
        collect_names(default.as_deref().unwrap_or_default(), names);
    }
}

fn write(
    parts: &[Part<'_>],
    value_of: &dyn Fn(&str) -> Option<String>,
    result: &mut String,
    unset: &mut Vec<String>,
) -> Result<(), Fault> {
    for part in parts {
        match part {
            Part::Text(text) => result.push_str(text),
            Part::Variable { name, default } => match (value_of(name), default) {
                (Some(value), _) if !value.is_empty() => result.push_str(&value),
                (_, Some(default)) => write(default, value_of, result, unset)?,
                (Some(_), None) => {}
                (None, None) => unset.push((*name).to_owned()),
            },
        }
        if result.len() > LONGEST_RESULT {
            return Err(Fault::TooLong);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(text: &str) -> Result<String, Fault> {
        let values = [("A", "a${B}"), ("EMPTY", "")];
        expand(text, &|name| values.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned()))
    }

    #[test]
    fn variables_defaults_and_dollar_signs_are_replaced_once() {
        for (text, want) in [
            ("é${A}$$$${A}", "éa${B}$${A}"),
            ("${EMPTY}|${EMPTY:-x}|${B:-}|${B:-::1}", "|x||::1"),
            ("${B:-${C:-${A}}}", "a${B}"),
            ("${A:-{\"a\": {}}}|${B:-{}}", "a${B}|{}"),
            ("${A:-${B}}", "a${B}"),
            ("${A-}|${B-}", "a${B}|"),
        ] {
            assert_eq!(expanded(text).unwrap(), want, "{text}");
        }
        assert_eq!(expanded(&escape("$ ${A} $$")).unwrap(), "$ ${A} $$");
        assert_eq!(expanded("${B}${C:-${D}}"), Err(Fault::Unset(vec!["B".into(), "D".into()])));
        assert_eq!(expanded(&"${A}".repeat(LONGEST_RESULT / 4)), Err(Fault::TooLong));
    }

    #[test]
    fn a_wrong_template_is_refused_without_its_text() {
        let deep = format!("{}{}", "${A:-".repeat(DEEPEST + 1), "}".repeat(DEEPEST + 1));
        for text in ["$hunter2", "hunter2$", "${hunter2", "${}", "${1A}", "${A:?hunter2}", "${A:-$hunter2}", &deep] {
            assert!(!check(text).unwrap_err().contains("hunter2"), "{text}");
        }
        assert!(check("a\n${A:-\n$b}").unwrap_err().starts_with("line 3: expected"));
    }

    #[test]
    fn names_include_those_in_defaults() {
        assert_eq!(names("$${X} ${A} ${B:-${C}} ${A}"), ["A", "B", "C"]);
    }
}
