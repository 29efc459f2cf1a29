//! Checks cron expressions by the grammar of a CronJob. Pure.

const MACROS: [&str; 7] = ["@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly"];

/// Checks that an expression is well formed and ever comes true.
///
/// # Errors
/// What is wrong with it.
pub fn check(cron: &str) -> Result<(), String> {
    if MACROS.contains(&cron) {
        return Ok(());
    }
    let [minute, hour, day, month, weekday] = cron.split_whitespace().collect::<Vec<_>>()[..] else {
        return Err("want five fields: minute, hour, day, month, weekday".to_owned());
    };
    field("minute", minute, (0, 59), "")?;
    field("hour", hour, (0, 23), "")?;
    let days = field("day", day, (1, 31), "")?;
    let months = field("month", month, (1, 12), "jan feb mar apr may jun jul aug sep oct nov dec")?;
    field("weekday", weekday, (0, 6), "sun mon tue wed thu fri sat")?;
    let lengths = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let exists = months.iter().any(|month| days.iter().any(|day| *day <= lengths[month - 1]));
    // With both a day and a weekday, either one suffices.
    if exists || !matches!(weekday, "*" | "?") { Ok(()) } else { Err("that day never comes".to_owned()) }
}

fn field(name: &str, text: &str, (low, high): (usize, usize), names: &str) -> Result<Vec<usize>, String> {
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
    let all = all.ok_or_else(|| format!("the {name} {text:?} is invalid, want values from {low} to {high}"))?;
    Ok(all.into_iter().flatten().collect::<std::collections::BTreeSet<_>>().into_iter().collect())
}
