//! Reads cron expressions as a CronJob does. Pure.

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan as _};

/// The 29th of February comes at least this often.
const HORIZON_DAYS: usize = 8 * 366;
const WEEKDAY: &str = "weekday";

struct Cron {
    minutes: Vec<usize>,
    hours: Vec<usize>,
    days: Vec<usize>,
    months: Vec<usize>,
    weekdays: Vec<usize>,
    /// With both a day and a weekday, either one suffices.
    either: bool,
}

/// Why an expression cannot be parsed.
#[derive(Debug, thiserror::Error)]
enum ParseError {
    #[error("expected five fields: minute, hour, day, month, weekday")]
    FieldCount,
    #[error("the {name} {text:?} is invalid; expected values from {low} to {high}")]
    Field { name: &'static str, text: String, low: usize, high: usize },
}

/// Whether the first invalid field of an expression is its weekday.
pub fn is_weekday_invalid(cron: &str) -> bool {
    matches!(parse(cron), Err(ParseError::Field { name: WEEKDAY, .. }))
}

/// Checks that an expression is well formed and ever comes true.
///
/// # Errors
/// What is wrong with it.
pub fn check(cron: &str) -> Result<(), String> {
    let Cron { days, months, either, .. } = parse(cron).map_err(|error| error.to_string())?;
    let lengths = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let exists = months.iter().any(|month| days.iter().any(|day| *day <= lengths[month - 1]));
    if exists || either { Ok(()) } else { Err("that date never occurs".to_owned()) }
}

/// The first start after a time. A local time that the clocks skip has no start, and one that they repeat has two.
pub fn next(cron: &str, zone: &TimeZone, after: Timestamp) -> Option<Timestamp> {
    let cron = parse(cron).ok()?;
    let dates = zone.to_datetime(after).date().series(1.day()).take(HORIZON_DAYS);
    dates.filter(|date| cron.falls_on(*date)).find_map(|date| {
        let at = |hour: usize| cron.minutes.iter().map(move |minute| date.at(hour as i8, *minute as i8, 0, 0));
        let starts = cron.hours.iter().copied().flat_map(at).flat_map(|local| {
            let both = [zone.to_ambiguous_timestamp(local).earlier(), zone.to_ambiguous_timestamp(local).later()];
            both.into_iter().flatten().filter(move |start| zone.to_datetime(*start) == local)
        });
        starts.filter(|start| *start > after).min()
    })
}

impl Cron {
    fn falls_on(&self, date: Date) -> bool {
        let has = |values: &[usize], value: i8| values.contains(&value.unsigned_abs().into());
        let (day, weekday) = (has(&self.days, date.day()), has(&self.weekdays, date.weekday().to_sunday_zero_offset()));
        has(&self.months, date.month()) && if self.either { day || weekday } else { day && weekday }
    }
}

fn parse(cron: &str) -> Result<Cron, ParseError> {
    let cron = match cron {
        "@yearly" | "@annually" => "0 0 1 1 *",
        "@monthly" => "0 0 1 * *",
        "@weekly" => "0 0 * * 0",
        "@daily" | "@midnight" => "0 0 * * *",
        "@hourly" => "0 * * * *",
        fields => fields,
    };
    let [minute, hour, day, month, weekday] = cron.split_whitespace().collect::<Vec<_>>()[..] else {
        return Err(ParseError::FieldCount);
    };
    let is_any = |text: &str| text.split(',').any(|item| matches!(item, "*" | "?" | "*/1" | "?/1"));
    Ok(Cron {
        minutes: field("minute", minute, (0, 59), "")?,
        hours: field("hour", hour, (0, 23), "")?,
        days: field("day", day, (1, 31), "")?,
        months: field("month", month, (1, 12), "jan feb mar apr may jun jul aug sep oct nov dec")?,
        weekdays: field(WEEKDAY, weekday, (0, 6), "sun mon tue wed thu fri sat")?,
        either: !is_any(day) && !is_any(weekday),
    })
}

fn field(name: &'static str, text: &str, (low, high): (usize, usize), names: &str) -> Result<Vec<usize>, ParseError> {
    let value = |text: &str| {
        let named = names.split_whitespace().position(|name| name.eq_ignore_ascii_case(text));
        named.map(|index| index + low).or(text.parse().ok()).filter(|value| (low..=high).contains(value))
    };
    let values = |item: &str| {
        let (range, step) = item.split_once('/').unwrap_or((item, "1"));
        let (first, last) = match range.split_once('-') {
            Some((first, last)) => (value(first)?, value(last)?),
            None if matches!(range, "*" | "?") => (low, high),
            None => (value(range)?, if range == item { value(range)? } else { high }),
        };
        let step = step.parse().ok().filter(|step| *step > 0 && first <= last)?;
        Some((first..=last).step_by(step))
    };
    let all: Option<Vec<_>> = text.split(',').map(values).collect();
    let all = all.ok_or_else(|| ParseError::Field { name, text: text.into(), low, high })?;
    Ok(all.into_iter().flatten().collect::<std::collections::BTreeSet<_>>().into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_start_follows_calendar_and_clocks() {
        let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        for (cron, after, start) in [
            ("*/15 * * * *", "2026-01-01T10:15Z", Some("2026-01-01T10:30Z")),
            ("@daily", "2026-01-01T10:15Z", Some("2026-01-01T23:00Z")),
            ("0 6 13 * mon", "2026-01-01T00:00Z", Some("2026-01-05T05:00Z")),
            ("0 6 13 * *", "2026-01-01T00:00Z", Some("2026-01-13T05:00Z")),
            ("0 6 29 feb *", "2026-01-01T00:00Z", Some("2028-02-29T05:00Z")),
            ("30 2 * * *", "2026-03-28T12:00Z", Some("2026-03-30T00:30Z")),
            ("30 2 * * *", "2026-10-24T12:00Z", Some("2026-10-25T00:30Z")),
            ("30 2 * * *", "2026-10-25T00:30Z", Some("2026-10-25T01:30Z")),
            ("0 6 30 feb *", "2026-01-01T00:00Z", None),
        ] {
            assert_eq!(
                next(cron, &berlin, after.parse().unwrap()),
                start.map(|start| start.parse().unwrap()),
                "{cron}"
            );
        }
    }
}
