//! Which release to upgrade to. In: the releases, and the owner's rules. Out: one release, or none. Pure.

use std::time::Duration;

use bko_base::elapsed;
use bko_base::error::{Problem, Reason};
use jiff::Timestamp;
use semver::Version;

use super::Release;

/// The installed version, and the rules for the next one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted<'a> {
    pub(crate) installed: &'a Version,
    /// The version that a person has named. It may be a pre-release, and overrides the three rules that follow.
    pub(crate) named: Option<&'a Version>,
    /// Only releases with the installed major and minor version.
    pub(crate) patches_only: bool,
    /// How long ago a release must have been published.
    pub(crate) min_age: Duration,
    /// The versions whose upgrade has failed.
    pub(crate) failed: &'a [String],
    pub(crate) now: Timestamp,
}

/// The release to install now.
#[derive(Debug)]
pub(crate) struct Choice<'a> {
    pub(crate) release: &'a Release,
    /// The newest allowed version, if it cannot be reached directly, so that `release` is only a step towards it.
    pub(crate) goal: Option<&'a Version>,
}

impl Wanted<'_> {
    fn allows(&self, release: &Release) -> bool {
        let version = &release.version;
        let is_patch = (version.major, version.minor) == (self.installed.major, self.installed.minor);
        version.pre.is_empty()
            && (is_patch || !self.patches_only)
            && elapsed::between(release.published, self.now) >= self.min_age
            && !self.failed.contains(&version.to_string())
    }
}

pub(super) fn choose<'a>(
    releases: &'a [Release],
    wanted: &Wanted<'_>,
    architecture: &str,
) -> Result<Option<Choice<'a>>, Problem> {
    if let Some(named) = wanted.named {
        return choose_named(releases, named, wanted.installed, architecture);
    }
    let allowed = || later(releases, wanted.installed, architecture).filter(|release| wanted.allows(release));
    let Some(goal) = newest(allowed()) else { return Ok(None) };
    let Some(release) = newest(allowed().filter(|release| release.upgrades_from <= *wanted.installed)) else {
        return Err(out_of_reach(releases, goal, wanted.installed, architecture));
    };
    Ok(Some(Choice { release, goal: Some(&goal.version).filter(|goal| **goal != release.version) }))
}

fn choose_named<'a>(
    releases: &'a [Release],
    named: &Version,
    installed: &Version,
    architecture: &str,
) -> Result<Option<Choice<'a>>, Problem> {
    if named == installed {
        return Ok(None);
    }
    if named < installed {
        let message = format!("release {named} is older than the installed {installed}");
        return Err(Problem::new(Reason::Refused, message)
            .hint("`bko-install cluster rollback` returns to an earlier revision"));
    }
    let Some(release) = releases.iter().find(|release| release.version == *named) else {
        let hint = match newest(later(releases, installed, architecture)) {
            Some(release) => format!("its newest release is {}", release.version),
            None => format!("it has no release after the installed {installed}"),
        };
        return Err(Problem::new(Reason::NotFound, format!("the list has no release {named}")).hint(hint));
    };
    if !release.archives.contains_key(architecture) {
        return Err(no_archive(release, architecture));
    }
    if release.upgrades_from > *installed {
        return Err(out_of_reach(releases, release, installed, architecture));
    }
    Ok(Some(Choice { release, goal: None }))
}

/// The releases after `installed` that have an archive for this machine.
fn later<'a>(releases: &'a [Release], installed: &Version, architecture: &str) -> impl Iterator<Item = &'a Release> {
    releases.iter().filter(move |release| release.version > *installed && release.archives.contains_key(architecture))
}

fn newest<'a>(releases: impl Iterator<Item = &'a Release>) -> Option<&'a Release> {
    releases.max_by(|a, b| a.version.cmp(&b.version))
}

fn out_of_reach(releases: &[Release], goal: &Release, installed: &Version, architecture: &str) -> Problem {
    let Release { version, upgrades_from, .. } = goal;
    let is_step =
        |step: &&Release| step.version < *version && step.version.pre.is_empty() && step.upgrades_from <= *installed;
    let hint = match newest(later(releases, installed, architecture).filter(is_step)) {
        Some(step) => format!("upgrade to {} first, by naming that version", step.version),
        None => format!("the list has no release in between; install {upgrades_from} with its install.sh first"),
    };
    let message =
        format!("release {version} upgrades only from {upgrades_from} or later, but {installed} is installed");
    Problem::new(Reason::Refused, message).hint(hint)
}

pub(super) fn no_archive(release: &Release, architecture: &str) -> Problem {
    Problem::new(Reason::Refused, format!("release {} has no archive for {architecture}", release.version))
        .hint("choose another release, or upgrade from a machine of another architecture")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::super::list::Archive;
    use super::*;

    const DAY: u64 = 86_400;
    const NOW: i64 = 1_800_000_000;

    fn release(version: &str, upgrades_from: &str, days_old: i64) -> Release {
        let archive = Archive { url: "a.tar.gz".into(), size: 1, sha256: "0".repeat(64) };
        Release {
            version: version.parse().unwrap(),
            published: Timestamp::from_second(NOW - days_old * 86_400).unwrap(),
            upgrades_from: upgrades_from.parse().unwrap(),
            notes: String::new(),
            archives: [("amd64".to_owned(), archive)].into(),
        }
    }

    fn any_release(installed: &Version) -> Wanted<'_> {
        let now = Timestamp::from_second(NOW).unwrap();
        Wanted { installed, named: None, patches_only: false, min_age: Duration::ZERO, failed: &[], now }
    }

    fn outcome(wanted: Wanted<'_>, architecture: &str) -> String {
        let releases = [
            release("1.0.0", "0.9.0", 90),
            release("1.0.10", "1.0.0", 7),
            release("1.0.9", "1.0.0", 30),
            release("1.1.0", "1.0.0", 3),
            release("2.0.0", "1.1.0", -1),
            release("2.1.0-rc.1", "2.0.0", 0),
        ];
        match choose(&releases, &wanted, architecture) {
            Ok(None) => "none".to_owned(),
            Ok(Some(Choice { release, goal: None })) => release.version.to_string(),
            Ok(Some(Choice { release, goal: Some(goal) })) => format!("{} towards {goal}", release.version),
            Err(problem) => problem.line(),
        }
    }

    #[test]
    fn the_newest_release_that_the_rules_allow_is_chosen() {
        let versions = [Version::new(1, 0, 0), Version::new(1, 1, 0), Version::new(2, 0, 0)];
        let (all, days) = (any_release(&versions[0]), |days| Duration::from_secs(days * DAY));
        let failed = ["1.0.10".to_owned(), "1.1.0".to_owned()];
        for (wanted, chosen) in [
            (all, "1.1.0 towards 2.0.0"),
            (any_release(&versions[1]), "2.0.0"),
            (any_release(&versions[2]), "none"),
            (Wanted { patches_only: true, ..all }, "1.0.10"),
            (Wanted { min_age: days(1), ..all }, "1.1.0"),
            (Wanted { min_age: days(7), ..all }, "1.0.10"),
            (Wanted { min_age: days(8), ..all }, "1.0.9"),
            (Wanted { min_age: days(31), ..all }, "none"),
            (Wanted { failed: &failed, ..all }, "1.0.9 towards 2.0.0"),
        ] {
            assert_eq!(outcome(wanted, "amd64"), chosen, "{wanted:?}");
        }
        assert_eq!(outcome(all, "arm64"), "none");
        let stuck = outcome(Wanted { failed: &failed, ..any_release(&Version::new(1, 0, 9)) }, "amd64");
        assert!(stuck.contains("2.0.0 upgrades only from 1.1.0") && stuck.contains("to 1.1.0 first"), "{stuck}");
    }

    #[test]
    fn a_named_version_overrides_the_rules_but_is_never_older_or_out_of_reach() {
        let failed = ["1.1.0".to_owned()];
        for (installed, named, architecture, expected) in [
            ("1.0.0", "1.1.0", "amd64", "1.1.0"),
            ("2.0.0", "2.1.0-rc.1", "amd64", "2.1.0-rc.1"),
            ("1.1.0", "1.1.0", "amd64", "none"),
            ("1.1.0", "1.0.9", "amd64", "release 1.0.9 is older than the installed 1.1.0;"),
            ("1.0.0", "1.2.0", "amd64", "the list has no release 1.2.0;"),
            ("1.0.0", "1.1.0", "arm64", "release 1.1.0 has no archive for arm64;"),
            ("1.0.0", "2.0.0", "amd64", "release 2.0.0 upgrades only from 1.1.0 or later, but 1.0.0 is installed;"),
        ] {
            let (installed, named): (Version, Version) = (installed.parse().unwrap(), named.parse().unwrap());
            let strict = Wanted { patches_only: true, min_age: Duration::MAX, ..any_release(&installed) };
            let found = outcome(Wanted { named: Some(&named), failed: &failed, ..strict }, architecture);
            assert!(found.starts_with(expected), "{installed} to {named}: {found}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn repeated_choices_end_on_the_newest_version_that_any_path_reaches(
            oldest in prop::collection::btree_map(1..12_u64, 0..12_u64, 0..10),
        ) {
            let name = |minor: &u64| format!("0.{minor}.0");
            let releases = Vec::from_iter(oldest.iter().map(|(minor, from)| release(&name(minor), &name(from), 1)));
            let reachable = oldest.iter().fold(0, |best, (&minor, &from)| if from <= best { minor } else { best });
            let mut installed = Version::new(0, 0, 0);
            let next = |installed: &Version| choose(&releases, &any_release(installed), "amd64").ok().flatten();
            while let Some(choice) = next(&installed) {
                prop_assert!(choice.release.upgrades_from <= installed && installed < choice.release.version);
                installed = choice.release.version.clone();
            }
            prop_assert_eq!(installed.minor, reachable);
        }
    }
}
