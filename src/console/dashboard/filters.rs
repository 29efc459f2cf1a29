//! How values are printed, and the filters that templates have beside minijinja's own. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use bko_base::{elapsed, quantity};
use jiff::Timestamp;
use minijinja::value::{Serde, ValueKind};
use minijinja::{Environment, Error, ErrorKind, Output, State, Value, escape_formatter};

use crate::{listing, text, wording};

/// Stands for a figure that is not known.
const UNKNOWN: &str = "–";

pub(crate) fn add_to(templates: &mut Environment<'_>) {
    templates.set_formatter(print);
    templates.add_filter("terminal", |line: &Value| Value::from_safe_string(text::terminal(&line.to_string())));
    templates.add_filter("coloured", |line: &Value| Value::from_safe_string(text::coloured(&line.to_string())));
    templates.add_filter("message", |words: &Value| Value::from_safe_string(text::message(&words.to_string())));
    templates.add_filter("sentence", sentence);
    templates.add_filter("advice", |hint: &Value| hint.as_str().and_then(wording::advice));
    templates.add_filter("number", |value: &Value| figure(value, number));
    templates.add_filter("duration", |value: &Value| figure(value, duration));
    templates.add_filter("bytes", |value: &Value| figure(value, quantity::size));
    templates.add_filter("amount", amount);
    templates.add_filter("millis", |value: &Value| time(value).map(Timestamp::as_millisecond));
    templates.add_filter("iso", |value: &Value| time(value).map(|time| format!("{time:.0}")));
    templates.add_filter("utc", utc);
    templates.add_filter("ago", ago);
    templates.add_filter("whole", whole);
    templates.add_filter("prefixed", prefixed);
    templates.add_filter("data_url", data_url);
    templates.add_filter("listing", listing::listing);
}

fn print(out: &mut Output<'_>, state: &mut State<'_, '_>, value: &Value) -> Result<(), Error> {
    match (value.kind(), value.as_str()) {
        (ValueKind::Undefined, _) => tracing::warn!(template = state.name(), "a page prints a value that is not there"),
        (ValueKind::None, _) => {}
        (ValueKind::Bool, _) => write!(out, "{}", value.is_true())?,
        (_, Some(words)) if !value.is_safe() => out.write_str(&text::html(words))?,
        _ => escape_formatter(out, state, value)?,
    }
    Ok(())
}

/// With a full stop, and with a capital unless it begins with a name such as an address or a path.
fn sentence(words: &str) -> String {
    let mut sentence = words.trim_end().trim_end_matches('.').to_owned();
    let first = sentence.split(' ').next().unwrap_or_default().trim_end_matches([',', ':', ';']);
    let is_word = first.chars().all(|letter| letter.is_alphabetic() || letter == '\'');
    sentence.get_mut(..usize::from(is_word)).into_iter().for_each(str::make_ascii_uppercase);
    sentence + if words.is_empty() { "" } else { "." }
}

/// The address of a link that saves this text as a file.
fn data_url(text: &str) -> String {
    let encoded = String::from_iter(url::form_urlencoded::byte_serialize(text.as_bytes()));
    format!("data:text/plain;charset=utf-8,{}", encoded.replace('+', "%20"))
}

fn figure(value: &Value, print: fn(u64) -> String) -> String {
    let Ok(exact) = f64::try_from(value.clone()) else { return UNKNOWN.into() };
    format!("{}{}", if exact.round() < 0.0 { "−" } else { "" }, print(exact.abs().round() as u64))
}

fn number(count: u64) -> String {
    if count < 1000 { count.to_string() } else { format!("{},{:03}", number(count / 1000), count % 1000) }
}

fn duration(millis: u64) -> String {
    match millis / 1000 {
        0 => format!("{millis} ms"),
        1..3600 => elapsed::stopwatch(Duration::from_millis(millis)),
        seconds => format!("{}h {:02}m", number(seconds / 3600), seconds % 3600 / 60),
    }
}

/// A quantity of Kubernetes, such as `500m` or `2Gi`, as a number.
fn amount(value: &Value) -> Option<f64> {
    Some(quantity::Quantity::parse(value.as_str()?)?.millis() as f64 / 1000.0)
}

/// The filled fields of a form whose names begin with `prefix`, by the rest of their names.
fn prefixed(form: &Value, prefix: &str) -> Result<Value, Error> {
    let field = |key: Value| {
        let name = key.as_str()?;
        let value = form.get_attr(name).ok()?.to_string();
        Some((name.strip_prefix(prefix).filter(|_| !value.is_empty())?.to_owned(), value))
    };
    let fields: BTreeMap<String, String> = form.try_iter()?.filter_map(field).collect();
    Ok(Serde(fields).into())
}

/// From RFC 3339, or from milliseconds since 1970.
fn time(value: &Value) -> Option<Timestamp> {
    value.as_str().map_or_else(|| Timestamp::from_millisecond(value.as_i64()?).ok(), |text| text.parse().ok())
}

fn utc(value: &Value, format: Option<&str>) -> String {
    time(value).map_or(UNKNOWN.into(), |time| time.strftime(format.unwrap_or("%F %T UTC")).to_string())
}

fn ago(value: &Value, now: i64) -> String {
    let Some(then) = time(value) else { return UNKNOWN.into() };
    let millis = now.saturating_sub(then.as_millisecond());
    // What was given 90 days a moment ago ends in 90 days.
    let count = |seconds: u64, unit: u64| (seconds + if millis < 0 { unit / 2 } else { 0 }) / unit;
    let length = match millis.unsigned_abs() / 1000 {
        ..5 => return "just now".into(),
        seconds @ ..60 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", count(seconds, 60)),
        seconds @ ..172_800 => format!("{} h", count(seconds, 3600)),
        seconds => format!("{} days", count(seconds, 86_400)),
    };
    if millis < 0 { format!("in {length}") } else { format!("{length} ago") }
}

/// A whole number of a form or a query. minijinja's `int` would read `1.5` as 1.
fn whole(value: &Value) -> Result<Option<i64>, Error> {
    let text = if value.is_none() { String::new() } else { value.to_string() };
    let wrong = |_| Error::new(ErrorKind::InvalidOperation, "expected a whole number, such as 3");
    Some(text.trim()).filter(|text| !text.is_empty()).map(|text| text.parse().map_err(wrong)).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(template: &str) -> Result<String, Error> {
        let mut templates = Environment::new();
        add_to(&mut templates);
        templates.render_named_str("a.html", template, minijinja::context! {})
    }

    #[test]
    fn a_data_url_keeps_every_character_of_its_file() {
        assert_eq!(data_url("# a+b\n"), "data:text/plain;charset=utf-8,%23%20a%2Bb%0A");
    }

    #[test]
    fn figures_are_for_people_and_an_unknown_one_is_no_zero() {
        for (expression, want) in [
            ("1234567|number", "1,234,567"),
            ("(-3187)|duration", "−3.1 s"),
            ("7500000|duration", "2h 05m"),
            ("1536|bytes", "1.5 KiB"),
            ("0|bytes", "0 B"),
            ("'1.5Ki'|amount|number", "1,536"),
            ("'500m'|amount", "0.5"),
            ("absent|amount|number", "–"),
            ("none|duration", "–"),
            ("absent|number", "–"),
            ("'1970-01-01T00:00:00Z'|ago(180000)", "3 min ago"),
            ("172800000|ago(0)", "in 2 days"),
            ("7776000000|ago(2000)", "in 90 days"),
            ("0|ago(7775998000)", "89 days ago"),
            ("' 12 '|whole", "12"),
            ("'it waits'|sentence", "It waits."),
            ("'ann@example.org waits.'|sentence", "ann@example.org waits."),
            ("'<\u{202e}'", "&lt;‹U+202E›"),
        ] {
            assert_eq!(shown(&format!("{{{{ {expression} }}}}")).unwrap(), want, "{expression}");
        }
        assert_eq!(shown("{{ '1.5'|whole }}").unwrap_err().detail(), Some("expected a whole number, such as 3"));
    }
}
