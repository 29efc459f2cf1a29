//! Texts in the form of a process's `env`: `$$` is a dollar sign, and `${NAME}` and `${NAME:-default}` are variables of
//! the app. `${NAME-}` has an empty default, and as a whole value it leaves its variable unset. Pure.

use super::super::interpolation::closing;

/// A variable in a template.
pub(super) struct Reference<'t> {
    pub(super) name: &'t str,
    /// A template too.
    pub(super) default: Option<&'t str>,
    /// All of it, with its braces.
    pub(super) written: &'t str,
    /// The text in front of it.
    pub(super) before: &'t str,
}

/// The template of a text without variables.
pub(super) fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

pub(super) fn variable(name: &str) -> String {
    format!("${{{name}}}")
}

/// Replaces each variable, and keeps the rest as it is.
pub(super) fn replace(template: &str, mut with: impl FnMut(&Reference<'_>) -> String) -> String {
    let (mut done, mut position) = (String::new(), 0);
    while let Some(offset) = template[position..].find('$') {
        let (before, rest) = template.split_at(position + offset);
        done.push_str(&before[position..]);
        position = before.len();
        if let Some(end) = rest.strip_prefix("${").and_then(closing) {
            let (inner, written) = (&rest[2..end + 2], &rest[..end + 3]);
            let (name, default) = match inner.split_once(":-") {
                Some((name, default)) => (name, Some(default)),
                None => inner.strip_suffix('-').map_or((inner, None), |name| (name, Some(""))),
            };
            done.push_str(&with(&Reference { name, default, written, before }));
            position += written.len();
        } else {
            let signs = if rest.starts_with("$$") { "$$" } else { "$" };
            done.push_str(signs);
            position += signs.len();
        }
    }
    done + &template[position..]
}

/// Replaces the variables whose default fulfils the condition by that default.
pub(super) fn with_defaults_if(template: &str, condition: impl Fn(&str) -> bool) -> String {
    replace(template, |found| {
        found.default.map(with_defaults).filter(|text| condition(text)).unwrap_or_else(|| found.written.to_owned())
    })
}

/// What it is while the user has set no optional variable.
pub(super) fn with_defaults(template: &str) -> String {
    replace(template, |found| found.default.map_or_else(|| found.written.to_owned(), with_defaults))
}

/// Its variables, with those in defaults.
pub(super) fn names(template: &str) -> Vec<String> {
    let mut all = Vec::new();
    replace(template, |found| {
        all.push(found.name.to_owned());
        all.extend(found.default.into_iter().flat_map(names));
        String::new()
    });
    all
}

/// Its text with all defaults, or none if a variable has no default.
pub(super) fn plain(template: &str) -> Option<String> {
    let text = with_defaults(template);
    names(&text).is_empty().then(|| text.replace("$$", "$"))
}
