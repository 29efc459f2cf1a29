//! Reads a point in time as people type it, or paste it from a log. Pure.

use jiff::Timestamp;

use crate::printable;

/// The formats of `git log`, of `date`, and of mail and HTTP.
const FORMATS: [&str; 3] = ["%a %b %d %H:%M:%S %Y %z", "%a %b %d %H:%M:%S %z %Y", "%a, %d %b %Y %H:%M:%S %z"];

/// Reads a time with its offset from UTC, or a duration before `now` such as `10m` or `10 minutes ago`.
///
/// # Errors
/// What is accepted. A time without a zone is refused, and so is an abbreviation such as `CST`, which names several
/// zones: a guess would be hours off without anybody noticing.
pub fn parse(text: &str, now: Timestamp) -> Result<Timestamp, String> {
    absolute(text).or_else(|| relative(text.trim(), now)).ok_or_else(|| {
        format!(
            "expected a time with UTC or a numeric offset, such as 2026-03-01T14:30:00Z or \"2026-03-01 15:30 \
                 +0100\", or a duration such as 10m, found \"{}\"",
            printable::line(text, 60)
        )
    })
}

fn absolute(text: &str) -> Option<Timestamp> {
    let is_offset = |word: &str| word.starts_with(['+', '-']);
    let is_utc = |word: &str| ["UTC", "GMT", "Z"].iter().any(|name| word.eq_ignore_ascii_case(name));
    let mut words = Vec::from_iter(text.split_whitespace());
    // Go prints the zone's name after the offset.
    if matches!(words[..], [.., offset, name] if is_offset(offset) && is_zone_name(name)) {
        words.pop();
    }
    let text = Vec::from_iter(words.into_iter().map(|word| if is_utc(word) { "+0000" } else { word })).join(" ");
    let iso = text.replace(" +", "+").replace(" -", "-");
    iso.parse().ok().or_else(|| FORMATS.iter().find_map(|format| Timestamp::strptime(format, &text).ok()))
}

fn is_zone_name(word: &str) -> bool {
    (3..=5).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_uppercase())
}

fn relative(text: &str, now: Timestamp) -> Option<Timestamp> {
    let duration = humantime::parse_duration(text.strip_suffix(" ago").unwrap_or(text)).ok()?;
    now.checked_sub(duration).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<String, String> {
        parse(text, "2027-01-01T21:34:00Z".parse().unwrap()).map(|time| time.to_string())
    }

    #[test]
    fn the_usual_spellings_name_the_same_time() {
        for text in [
            "2027-01-01T20:24:00Z",
            "2027-01-01 20:24:00+00",
            "2027-01-01 20:24:00 UTC",
            " 2027-01-01 20:24 utc\n",
            "2027-01-01 21:24:00 +0100",
            "2027-01-01 17:24:00 -03",
            "2027-01-02 01:54:00 +05:30",
            "2027-01-01 21:24:00 +0100 CET",
            "2027-01-01 20:24:00 +0000 UTC",
            "Fri Jan 1 21:24:00 2027 +0100",
            "Fri Jan  1 20:24:00 UTC 2027",
            "Fri, 01 Jan 2027 20:24:00 GMT",
            "70m",
            "1h10m",
            "70 minutes ago",
            "1 hour 10 min ago",
        ] {
            assert_eq!(read(text).as_deref(), Ok("2027-01-01T20:24:00Z"), "{text}");
        }
        assert_eq!(read("2027-01-01 20:24:00.123 UTC").unwrap(), "2027-01-01T20:24:00.123Z");
    }

    #[test]
    fn an_ambiguous_time_is_refused() {
        for text in [
            "",
            "10",
            "yesterday",
            "2027-01-01",
            "2027-01-01 20:24:00",
            "2027-01-01 20:24:00 CST",
            "2027-01-01 20:24:00 UTC+1",
            "2027-01-01 08:24:00 +0100 PM",
            "Fri, 01 Jan 2027 20:24:00 CET",
            "99999years",
        ] {
            assert!(read(text).is_err_and(|why| why.contains("numeric offset")), "{text}");
        }
    }
}
