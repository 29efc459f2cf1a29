//! The bytes of an env file → its assignments, by the rules of Compose. These differ from the rules of
//! `app config set --from-file`. No fault repeats a value. Pure.

const NOT_UTF_8: &str = "this is not UTF-8 text; save the file as UTF-8";
const LINE_ENDS: [char; 2] = ['\n', '\r'];

pub(super) struct Assignment {
    pub(super) line: usize,
    pub(super) name: String,
    /// What Compose interpolates, so a literal dollar sign is `$$`. None if the name stands alone.
    pub(super) value: Option<String>,
}

/// With `is_raw`, as with `format: raw`, a value is the rest of its line.
pub(super) fn parse(bytes: &[u8], is_raw: bool) -> Result<Vec<Assignment>, String> {
    // Compose takes any bytes in a comment. Elsewhere, the character that replaces them is refused below.
    let text = bko_base::text::decode_lossy(bytes);
    let (mut rest, mut line, mut all) = (&*text, 1, Vec::new());
    loop {
        let start = rest.trim_start();
        line += rest[..rest.len() - start.len()].matches('\n').count();
        if start.is_empty() {
            return Ok(all);
        }
        if start.starts_with('#') {
            rest = first_line(start).1;
            continue;
        }
        let fault = |why: &str| format!("line {line}: {why}");
        let (name, value, after) = if is_raw { Ok(raw(start)) } else { assignment(start) }.map_err(fault)?;
        if name.contains(is_garbled) || value.as_deref().is_some_and(|value| value.contains(is_garbled)) {
            return Err(fault(NOT_UTF_8));
        }
        let is_in_name = |letter: char| letter.is_alphanumeric() || "_.-[]".contains(letter);
        if name.is_empty() || !name.chars().all(is_in_name) {
            return Err(fault("expected NAME=VALUE; put a value of several lines in quotes"));
        }
        all.push(Assignment { line, name: name.to_owned(), value });
        line += start[..start.len() - after.len()].matches('\n').count();
        rest = after;
    }
}

fn is_garbled(letter: char) -> bool {
    [char::REPLACEMENT_CHARACTER, '\0'].contains(&letter)
}

/// The first line, and the text from its end on.
fn first_line(text: &str) -> (&str, &str) {
    text.split_at(text.find(LINE_ENDS).unwrap_or(text.len()))
}

/// A name, its value, and the text after them.
type Parsed<'t> = (&'t str, Option<String>, &'t str);

fn raw(text: &str) -> Parsed<'_> {
    let (line, rest) = first_line(text);
    match line.split_once('=') {
        Some((name, value)) => (name, Some(value.replace('$', "$$")), rest),
        None => (line, None, rest),
    }
}

fn assignment(text: &str) -> Result<Parsed<'_>, &'static str> {
    let exported = text.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t']));
    let text = exported.unwrap_or(text);
    let (line, next) = first_line(text);
    let Some((name, value)) = line.split_once(['=', ':']) else { return Ok((line.trim(), None, next)) };
    let (name, value) = (name.trim(), value.trim_start());
    let Some(quote) = value.chars().next().filter(|first| ['"', '\''].contains(first)) else {
        let value = value.split(" #").next().unwrap_or_default();
        return Ok((name, Some(value.trim_end().to_owned()), next));
    };
    let inside = &text[line.len() - value.len() + 1..];
    let (value, rest) = until_quote(inside, quote).ok_or("a quote is never closed")?;
    Ok((name, Some(if quote == '"' { unescaped(&value) } else { value.replace('$', "$$") }), rest))
}

/// The text before the closing quote, without the backslashes before other quotes, and the text after it.
fn until_quote(text: &str, quote: char) -> Option<(String, &str)> {
    let (mut value, mut letters) = (String::new(), text.chars());
    loop {
        match letters.next()? {
            '\\' => {
                let escaped = letters.next()?;
                value.extend((escaped != quote).then_some('\\'));
                value.push(escaped);
            }
            letter if letter == quote => return Some((value, letters.as_str())),
            letter => value.push(letter),
        }
    }
}

/// Replaces the escapes of a value in double quotes. An unknown one keeps its backslash.
fn unescaped(mut rest: &str) -> String {
    const ESCAPES: [(char, &str); 9] = [
        ('a', "\x07"),
        ('b', "\x08"),
        ('f', "\x0c"),
        ('n', "\n"),
        ('r', "\r"),
        ('t', "\t"),
        ('v', "\x0b"),
        ('\\', "\\"),
        ('$', "$$"),
    ];
    let mut value = String::new();
    while let Some((before, after)) = rest.split_once('\\') {
        value.push_str(before);
        let digits = after.get(..4).filter(|digits| digits.starts_with('0'));
        rest = if let Some((_, meaning)) = ESCAPES.iter().find(|(letter, _)| after.starts_with(*letter)) {
            value.push_str(meaning);
            &after[1..]
        } else if let Some(byte) = digits.and_then(|digits| u8::from_str_radix(digits, 8).ok()) {
            value.push(byte.into());
            &after[4..]
        } else {
            value.push('\\');
            after
        };
    }
    value + rest
}
