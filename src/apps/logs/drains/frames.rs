//! Records of syslog as they are sent: in their framing, and with the structured data of the moment. Pure.
//!
//! Structured data may hold a token. It is added last, so that a new one also serves the lines that wait.

use std::borrow::Cow;

use crate::format::Format;

/// The header of a drain that holds it.
pub(crate) const STRUCTURED_DATA: &str = "Structured-Data";
/// Its most bytes.
pub(crate) const LONGEST_DATA: usize = 512;
/// The fields of a message before it.
const FIELDS_BEFORE: usize = 6;

/// `records` have their counts, and `-` for their structured data.
pub(crate) fn frames<'a>(format: Format, records: &'a [u8], data: Option<&[u8]>) -> Cow<'a, [u8]> {
    if format == Format::Syslog && data.is_none() {
        return records.into();
    }
    let (mut out, mut left, data) = (Vec::with_capacity(records.len()), records, data.unwrap_or(b"-".as_slice()));
    while let Some((head, text, rest)) = first(left) {
        if format == Format::Syslog {
            out.extend_from_slice(format!("{} ", head.len() + data.len() + text.len()).as_bytes());
        }
        for part in [head, data, text] {
            out.extend_from_slice(part);
        }
        out.extend((format == Format::SyslogLines).then_some(b'\n'));
        left = rest;
    }
    out.into()
}

/// What the first record has before and after its `-`, and the other records.
fn first(records: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let mut spaces = records.iter().enumerate().filter(|(_, byte)| **byte == b' ').map(|(at, _)| at);
    let (counted, before_data) = (spaces.next()?, spaces.nth(FIELDS_BEFORE - 1)?);
    let end = counted + 1 + std::str::from_utf8(&records[..counted]).ok()?.parse::<usize>().ok()?;
    Some((&records[counted + 1..=before_data], records.get(before_data + 2..end)?, &records[end..]))
}

/// Whether it is one or more elements of RFC 5424. A name may be longer than that allows, as some tokens are.
pub(crate) fn is_structured_data(data: &[u8]) -> bool {
    let is_plain = |text: &&str| text.len() <= LONGEST_DATA && !text.contains(char::is_control);
    let text = std::str::from_utf8(data).ok().filter(is_plain);
    std::iter::successors(text.and_then(after_element), |rest| after_element(rest)).any(str::is_empty)
}

fn after_element(text: &str) -> Option<&str> {
    let mut rest = after_name(text.strip_prefix('[')?)?;
    while let Some(parameter) = rest.strip_prefix(' ') {
        let mut value = after_name(parameter)?.strip_prefix("=\"")?.chars();
        loop {
            match value.next()? {
                '"' => break,
                ']' => return None,
                '\\' => {
                    value.next()?;
                }
                _ => {}
            }
        }
        rest = value.as_str();
    }
    rest.strip_prefix(']')
}

fn after_name(text: &str) -> Option<&str> {
    let rest = text.trim_start_matches(|c: char| c.is_ascii_graphic() && !"=]\"".contains(c));
    (rest.len() < text.len()).then_some(rest)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::format::Encoder;
    use crate::position::Origin;

    const HEAD: &str = "<14>1 1970-01-01T00:00:00.000000Z web-a shop web.1 -";

    fn sent(format: Format, lines: &[&str], data: Option<&str>) -> String {
        let origin = Origin { pod: "web-a".into(), process: "web".into(), instance: "web.1".into() };
        let (encoder, mut out) = (Encoder::new(format, "shop", &origin, false).leaving(LONGEST_DATA), Vec::new());
        for line in lines {
            encoder.write(&mut out, Timestamp::UNIX_EPOCH, line.as_bytes(), drop);
        }
        String::from_utf8(frames(format, &out, data.map(str::as_bytes)).into_owned()).unwrap()
    }

    #[test]
    fn without_counts_nothing_in_a_line_ends_its_message() {
        let got = sent(Format::SyslogLines, &["a\0<0>1 b\rc\nd", "", "3 - e"], None);
        assert_eq!(got, format!("{HEAD} - a␀<0>1 b␍c␊d\n{HEAD} - \n{HEAD} - 3 - e\n"));
    }

    #[test]
    fn structured_data_is_counted_and_has_its_room_in_each_piece() {
        assert_eq!(sent(Format::Syslog, &["a\n", ""], Some("[x@1]")), format!("61 {HEAD} [x@1] a\n59 {HEAD} [x@1] "));
        let data = format!("[{}]", "x".repeat(LONGEST_DATA - 2));
        let got = sent(Format::SyslogLines, &[&"\0".repeat(9000)], Some(&data));
        assert!(got.lines().all(|line| line.len() < 8096));
        let texts = got.lines().map(|line| line.strip_prefix(&format!("{HEAD} {data} ")).unwrap());
        assert_eq!(String::from_iter(texts), "␀".repeat(9000));
        let got = sent(Format::Syslog, &[&"y".repeat(9000)], Some(&data));
        assert!(got.starts_with("8090 <14>1 "), "{got:.20}");
    }

    #[test]
    fn structured_data_is_whole_elements_and_nothing_else() {
        for data in ["[a]", r#"[a@1 b="c" d=""][e f="\"\]\\ ü"]"#] {
            assert!(is_structured_data(data.as_bytes()), "{data}");
        }
        let long = format!("[{}]", "x".repeat(LONGEST_DATA - 1));
        let values = [r#"[a b="]"]"#, r#"[a b="c\"]"#, "[a b=c]", "[a b=\"\n\"]"];
        for data in ["", "-", "token", "[]", "[a", "[a ]", "[a] [b]", "[a]b", &long].into_iter().chain(values) {
            assert!(!is_structured_data(data.as_bytes()), "{data}");
        }
    }
}
