//! What is wrong with `spec.updates`.

use bko_base::printable;

use crate::api::UpdateSettings;
use crate::schedule;

/// Registries limit their requests, and all apps of a cluster share that limit.
const SHORTEST_PERIOD_SECONDS: i64 = 60;

/// The fault begins with the name of its key.
pub(super) fn check(settings: &UpdateSettings) -> Result<(), String> {
    let zone = settings.time_zone.as_deref();
    let Some(expression) = &settings.schedule else {
        return zone.map_or(Ok(()), |_| Err("timeZone: it needs a schedule".into()));
    };
    let wrong = |fault: String| format!("schedule: \"{}\": {fault}", printable::line(expression, 60));
    schedule::check(expression).map_err(wrong)?;
    if schedule::period(expression).is_some_and(|seconds| seconds < SHORTEST_PERIOD_SECONDS) {
        return Err(wrong("expected at least a minute between two updates".into()));
    }
    zone.map_or(Ok(()), |zone| schedule::zone(zone).map(drop)).map_err(|fault| format!("timeZone: {fault}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_schedule_or_zone_is_refused_with_its_key() {
        let checked = |schedule: Option<&str>, zone: Option<&str>| {
            check(&UpdateSettings { schedule: schedule.map(Into::into), time_zone: zone.map(Into::into) })
        };
        assert_eq!([checked(None, None), checked(Some("0 4 * * 7"), Some("Europe/Paris"))], [Ok(()), Ok(())]);
        for (schedule, zone, want) in [
            (Some("nightly"), None, "schedule: \"nightly\""),
            (Some("@every 59s"), None, "schedule: \"@every 59s\": expected at least a minute"),
            (Some("@daily"), Some("Paris"), "timeZone: unknown time zone"),
            (None, Some("UTC"), "timeZone: it needs a schedule"),
        ] {
            let said = checked(schedule, zone).unwrap_err();
            assert!(said.starts_with(want), "{said}");
        }
    }
}
