//! The text of `--set`: its commas, backslashes and braces. Pure.

/// Cuts `a=1,b=2` apart. Helm cuts at every comma; here only at one that a known name and `=` follow, because lists,
/// YAML and annotations have always been given with plain commas.
pub(super) fn assignments(argument: &str, is_known: impl Fn(&str) -> bool) -> Vec<&str> {
    let (mut parts, mut rest) = (Vec::new(), argument);
    while let Some((name, text)) = rest.split_once('=') {
        let Some((at, _)) = names_within(text).find(|(_, name)| is_known(name)) else { break };
        let comma = name.len() + 1 + at;
        parts.push(&rest[..comma]);
        rest = rest[comma + 1..].trim_start();
    }
    parts.push(rest);
    parts
}

/// Each `,NAME=` in the text of a value: where its comma is, and the name.
pub(super) fn names_within(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let from = enclosed(text);
    unescaped(text, &[',']).filter(move |at| *at >= from).filter_map(|at| {
        let after = &text[at + 1..];
        let end = after.find([',', '='])?;
        after[end..].starts_with('=').then(|| (at, after[..end].trim_start()))
    })
}

/// The length of the brackets or quotes that a text begins with; 0 if there are none, or they are never closed.
fn enclosed(text: &str) -> usize {
    if !text.starts_with(['[', '{', '"']) {
        return 0;
    }
    let (mut depth, mut quoted) = (0, false);
    for at in unescaped(text, &['[', ']', '{', '}', '"']) {
        match text.as_bytes()[at] {
            b'"' => quoted = !quoted,
            _ if quoted => {}
            b'[' | b'{' => depth += 1,
            _ => depth -= 1,
        }
        if depth == 0 && !quoted {
            return at + 1;
        }
    }
    0
}

/// Where these characters stand without a backslash before them.
pub(super) fn unescaped<'a>(text: &'a str, wanted: &'static [char]) -> impl Iterator<Item = usize> + 'a {
    let mut escaped = false;
    text.char_indices().filter_map(move |(at, character)| {
        let is_plain = !escaped;
        escaped = is_plain && character == '\\';
        (is_plain && wanted.contains(&character)).then_some(at)
    })
}

/// As Helm reads a text: a backslash stands for the character after it.
pub(super) fn unescape(text: &str) -> String {
    let mut escaped = false;
    let keep = |character: &char| {
        escaped = !escaped && *character == '\\';
        !escaped
    };
    text.chars().filter(keep).collect()
}

/// Without a comma at its end, which Helm takes for the end of the assignment.
pub(super) fn unterminated(text: &str) -> &str {
    unescaped(text, &[',']).last().filter(|at| at + 1 == text.len()).map_or(text, |at| &text[..at])
}

/// What stands within `{` and `}`.
pub(super) fn braced(text: &str) -> Option<&str> {
    text.strip_prefix('{')?.strip_suffix('}')
}

/// The items of `a,b`, still escaped.
pub(super) fn items(text: &str) -> impl Iterator<Item = &str> {
    let mut start = 0;
    let ends = unescaped(text, &[',']).chain((!text.is_empty()).then_some(text.len()));
    ends.map(move |end| text[std::mem::replace(&mut start, end + 1)..end].trim())
}
