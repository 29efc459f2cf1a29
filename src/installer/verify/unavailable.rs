//! Why an installation cannot have a backup or a rehearsal, so that its step is skipped. Pure.

use bko_apps_core::config::Config;

/// The message of the skipped step, and its hint.
type Reason = (&'static str, Option<&'static str>);

pub(super) fn backups(config: &Config) -> Option<Reason> {
    if config.backup.url.is_empty() {
        let hint = "run `bko-install cluster backup-location`; until then no data is backed up";
        return Some(("the installation has no backup location", Some(hint)));
    }
    config.drill.then_some(("the installation is a restore drill, which writes no backups", None))
}

pub(super) fn volume_backups(config: &Config) -> Option<Reason> {
    let switched_off = ("the installation does not back up volumes", Some("set the value backup.volumes to true"));
    backups(config).or((!config.backup.volumes).then_some(switched_off))
}

/// A rehearsal copies a backup, and network policies isolate it.
pub(super) fn rehearsals(config: &Config) -> Option<Reason> {
    let hint = "set the value networkPolicy.enabled to true";
    let not_isolated = ("the installation has no network policies to isolate a rehearsal", Some(hint));
    backups(config).or((!config.network_policy).then_some(not_isolated))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether dumps, backups of volumes and rehearsals are skipped after a change to an installation that has all.
    fn skipped(change: impl FnOnce(&mut Config)) -> [bool; 3] {
        let mut config = Config { network_policy: true, ..Config::default() };
        config.backup.url = "s3://backups".into();
        config.backup.volumes = true;
        change(&mut config);
        [backups(&config), volume_backups(&config), rehearsals(&config)].map(|reason| reason.is_some())
    }

    #[test]
    fn a_step_is_skipped_only_for_a_setting_that_it_needs() {
        assert_eq!(skipped(|_| ()), [false; 3]);
        assert_eq!(skipped(|config| config.backup.url.clear()), [true; 3]);
        assert_eq!(skipped(|config| config.drill = true), [true; 3]);
        assert_eq!(skipped(|config| config.backup.volumes = false), [false, true, false]);
        assert_eq!(skipped(|config| config.network_policy = false), [false, false, true]);
    }
}
