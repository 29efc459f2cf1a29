//! What is wrong with `spec.rehearsal`.

use std::time::Duration;

use bko_base::printable;

use super::RELEASE_SECONDS;
use crate::api::RehearsalSettings;

/// Seconds of `maxLock`.
const LONGEST_LOCK: u64 = 6 * 3600;

/// Returns the key that is wrong, and what is wanted.
pub(super) fn check(settings: &RehearsalSettings) -> Result<(), String> {
    if settings.command.first().is_some_and(|program| program.trim().is_empty()) {
        return Err("command: the first word is empty; it must name a program".into());
    }
    // A command that needs longer would pass here, and be cut off on the real database.
    let timeout = ("timeout", &settings.timeout, 1, u64::from(RELEASE_SECONDS));
    for (key, text, least, most) in [timeout, ("maxLock", &settings.max_lock, 0, LONGEST_LOCK)] {
        let most = Duration::from_secs(most);
        let Some(text) = text else { continue };
        if !humantime::parse_duration(text).is_ok_and(|time| (Duration::from_secs(least)..=most).contains(&time)) {
            let (most, found) = (humantime::format_duration(most), printable::line(text, 40));
            return Err(format!("{key}: expected a duration from {least}s to {most}, found \"{found}\""));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings_file::parse;

    fn read(text: &str) -> RehearsalSettings {
        parse("f", &format!("rehearsal: {text}")).unwrap().settings.rehearsal
    }

    #[test]
    fn the_file_gives_limits_and_a_check() {
        let plain = read("true");
        assert_eq!((plain.enabled, plain.timeout_seconds(), plain.max_lock_millis()), (true, 600, 2000));
        assert_eq!(read("false"), RehearsalSettings::default());
        let full = read("{command: a && b, timeout: 30m, maxLock: 1s500ms, maxDeletedRows: 7, allowDrops: true}");
        assert_eq!((full.timeout_seconds(), full.max_lock_millis(), full.max_deleted_rows), (1800, 1500, 7));
        assert_eq!((&full.command, full.allow_drops, full.enabled), (&crate::command::shell("a && b"), true, false));
        assert_eq!((check(&full), check(&read("{maxLock: 0s}"))), (Ok(()), Ok(())));
    }

    #[test]
    fn a_mistake_is_named() {
        for (text, want) in [
            ("{maxlock: 1s}", "rehearsal.maxlock: unknown key; did you mean \"maxLock\"?"),
            ("{maxLock: 2}", "rehearsal.maxLock: expected a duration in the units s, m and h"),
            ("{maxDeletedRows: -1}", "rehearsal.maxDeletedRows: "),
            ("{command: ' '}", "rehearsal.command: is empty"),
        ] {
            let said = parse("f", &format!("rehearsal: {text}")).err().unwrap().to_string();
            assert!(said.contains(want), "{said}");
        }
        for (text, want) in [
            ("{timeout: 0s}", "timeout: expected a duration from 1s to 30m, found \"0s\""),
            ("{timeout: 30m1s}", "timeout: expected a duration from 1s to 30m, found \"30m1s\""),
            ("{maxLock: 7h}", "maxLock: expected a duration from 0s to 6h, found \"7h\""),
            ("{command: ['', a]}", "command: the first word is empty; it must name a program"),
        ] {
            assert_eq!(check(&read(text)), Err(want.into()));
        }
    }
}
