//! What setup may change in an installation, and which values contradict its answers. Pure.

use std::path::Path;

use bko_backup::local::FOLDER;
use bko_base::error::{Failure, refused, usage};
use bko_core::profile::{Source, Values};
use bko_engine::k3s::machine::Machine;
use serde_json::Value;

use super::answers::{Answers, Location};
use super::existing::Existing;

/// The profiles that setup chooses between.
pub(super) const SERVER_PROFILES: [&str; 2] = ["server", "small-server"];
pub(super) const ADDRESS: &str = "edge.publicAddress";
pub(super) const DOMAIN: &str = "apps.routing.domain";
pub(super) const LOCATION: &str = "backup.url";
const ENDPOINT: &str = "backup.endpoint";

/// A value that is a text. The domain that the platform makes of its address counts as none.
pub(super) fn own_text<'a>(values: &'a Values, name: &str) -> &'a str {
    let text = values.get(name).and_then(Value::as_str).unwrap_or_default();
    if name == DOMAIN && text.ends_with(".sslip.io") { "" } else { text }
}

/// The plan's note if an installation's domain changes. An empty text stands for no domain.
pub(super) fn domain_change(old: &str, new: &str) -> Option<String> {
    let below = if old.is_empty() { "sslip.io" } else { old };
    (old != new).then(|| format!("the domain changes, so the present names below {below} stop working"))
}

/// A new installation would hide the backups that the restore needs. `begun` is the file of a restore that has not
/// reached the cluster yet.
pub(super) fn refuse_unfinished_restore(is_restoring: bool, begun: Option<&Path>) -> Result<(), Failure> {
    let (file, instead) = match begun {
        _ if is_restoring => {
            ("RECOVERY_FILE".to_owned(), "give up with `bko-install cluster restore --abandon`".to_owned())
        }
        Some(file) => (file.display().to_string(), Machine::forget_hint()),
        None => return Ok(()),
    };
    Err(refused("a restore has not finished on this server")
        .hint(format!("continue with `bko-install cluster setup --restore {file}`, or {instead}")))
}

/// The install command is often pasted again, and must not upgrade a server that has no fresh backup.
pub(super) fn refuse_upgrade(installed: Option<&str>) -> Result<(), Failure> {
    let Some(installed) = installed.filter(|version| *version != bko_base::VERSION) else { return Ok(()) };
    Err(refused(format!("version {installed} is installed, and this executable is {}", bko_base::VERSION)).hint(
        "setup does not change the version; to upgrade, run `bko-install cluster backup` and then `cluster init`",
    ))
}

/// An installation keeps its profile.
pub(super) fn choose_profile(asked: Option<&str>, installed: Option<&str>, suited: &str) -> Result<String, Failure> {
    match (asked, installed) {
        (asked, None) => Ok(asked.unwrap_or(suited).to_owned()),
        (None, Some(installed)) if SERVER_PROFILES.contains(&installed) => Ok(installed.to_owned()),
        (Some(asked), Some(installed)) if asked == installed => Ok(installed.to_owned()),
        (_, Some(installed)) => {
            Err(refused(format!("this server has an installation with the profile \"{installed}\""))
                .hint("setup does not change a profile; change the installation with `bko-install cluster init`"))
        }
    }
}

/// `given` has the installation's values and those of `init`'s flags, without setup's own answers.
pub(super) fn refuse_conflicting_values(answers: &Answers, given: &Values, existing: &Existing) -> Result<(), Failure> {
    let answered = answers.location.as_ref().map(|location| match location {
        Location::Local => FOLDER,
        Location::Outside(outside) => outside.url.as_str(),
    });
    let present = existing.text(LOCATION);
    require_same_location(own_text(given, LOCATION), present, answered)?;
    let endpoint = own_text(given, ENDPOINT).trim_end_matches('/');
    if present.starts_with("s3://") && endpoint != existing.text(ENDPOINT).trim_end_matches('/') {
        return Err(location_is_kept(present, &format!("leave the value {ENDPOINT} as it is")));
    }
    let is_domain_set = given
        .iter()
        .any(|(name, value)| name == DOMAIN && matches!(value.source, Source::File { .. } | Source::Argument(_)));
    let domain = if is_domain_set { own_text(given, DOMAIN) } else { "" };
    require_same_domain(domain, answers.domain.as_deref())
}

/// Whether the installation gets the wanted location. One that it has is kept, with its key.
pub(super) fn may_set_location(present: &str, wanted: &str) -> Result<bool, Failure> {
    if present.is_empty() || present.trim_end_matches('/') == wanted {
        return Ok(present.is_empty());
    }
    Err(location_is_kept(present, "omit --backup-url and --local-backups"))
}

fn location_is_kept(present: &str, remedy: &str) -> Failure {
    refused(format!("this server backs up to {present}, which setup does not replace"))
        .hint(format!("{remedy}; `bko-install cluster backup-location` moves the backups"))
}

/// The value may only repeat the present location or the answered one, because no other is tested.
fn require_same_location(value: &str, present: &str, answered: Option<&str>) -> Result<(), Failure> {
    let (value, present) = (value.trim_end_matches('/'), present.trim_end_matches('/'));
    if value == present {
        return Ok(());
    }
    if !present.is_empty() {
        return Err(location_is_kept(present, &format!("leave the value {LOCATION} as it is")));
    }
    if answered == Some(value) {
        return Ok(());
    }
    Err(usage(format!("setup does not take the backup location from the value {LOCATION}"))
        .hint("remove that value, and pass --backup-url, which tests the location"))
}

/// Refuses a value that contradicts the answer. An empty answer stands for no domain.
fn require_same_domain(value: &str, answered: Option<&str>) -> Result<(), Failure> {
    let flag = match answered {
        None => return Ok(()),
        Some(domain) if value.is_empty() || value == domain => return Ok(()),
        Some("") => "--no-domain".to_owned(),
        Some(domain) => format!("--domain {domain}"),
    };
    Err(usage(format!("the value {DOMAIN}={value} contradicts {flag}"))
        .hint("remove that value, and choose with --domain or --no-domain"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_installation_keeps_its_profile_and_another_kind_is_refused() {
        let chosen = |asked, installed| choose_profile(asked, installed, "server").ok();
        assert_eq!(chosen(None, None).as_deref(), Some("server"));
        assert_eq!(chosen(None, Some("small-server")).as_deref(), Some("small-server"));
        assert_eq!(chosen(Some("own.yaml"), Some("own.yaml")).as_deref(), Some("own.yaml"));
        assert_eq!(chosen(None, Some("apps")), None);
        assert_eq!(chosen(Some("server"), Some("apps")), None);
    }

    #[test]
    fn another_version_is_not_upgraded() {
        refuse_upgrade(None).unwrap();
        refuse_upgrade(Some(bko_base::VERSION)).unwrap();
        assert!(refuse_upgrade(Some("0.0.1")).unwrap_err().hint.unwrap().contains("cluster init"));
    }

    #[test]
    fn a_location_is_never_replaced() {
        let bucket = "s3://acme/prod";
        for (present, wanted, want) in [
            ("", FOLDER, Some(true)),
            (FOLDER, FOLDER, Some(false)),
            (FOLDER, bucket, None),
            ("s3://acme/prod/", bucket, Some(false)),
            (bucket, FOLDER, None),
            ("/mnt/nas", bucket, None),
        ] {
            assert_eq!(may_set_location(present, wanted).ok(), want, "{present} to {wanted}");
        }
    }

    #[test]
    fn a_value_neither_sets_nor_changes_the_location() {
        for (value, present, answered) in [("", "", None), ("/mnt/a/", "/mnt/a", None), ("/mnt/a", "", Some("/mnt/a"))]
        {
            require_same_location(value, present, answered).unwrap();
        }
        for (value, present, answered, said) in [
            ("/other", FOLDER, None, "cluster backup-location"),
            ("", FOLDER, None, "cluster backup-location"),
            ("/other", "", None, "--backup-url"),
            ("/other", "", Some(FOLDER), "--backup-url"),
        ] {
            let hint = require_same_location(value, present, answered).unwrap_err().hint.unwrap();
            assert!(hint.contains(said), "{hint}");
        }
    }

    #[test]
    fn a_value_may_not_contradict_the_domain() {
        for (value, answered) in [("b.test", None), ("", Some("a.test")), ("a.test", Some("a.test"))] {
            require_same_domain(value, answered).unwrap();
        }
        for (answered, flag) in [("a.test", "--domain a.test"), ("", "--no-domain")] {
            let error = require_same_domain("b.test", Some(answered)).unwrap_err().into_problem().error;
            assert!(error.ends_with(flag), "{error}");
        }
    }

    #[test]
    fn the_plan_says_which_names_stop_working() {
        for (old, new, below) in [("a.test", "b.test", "a.test"), ("a.test", "", "a.test"), ("", "b.test", "sslip.io")]
        {
            assert!(domain_change(old, new).unwrap().ends_with(&format!("below {below} stop working")));
        }
        assert_eq!([domain_change("a.test", "a.test"), domain_change("", "")], [None, None]);
    }

    #[test]
    fn nothing_is_installed_over_a_restore() {
        refuse_unfinished_restore(false, None).unwrap();
        let hint = |is_restoring, begun| refuse_unfinished_restore(is_restoring, begun).unwrap_err().hint.unwrap();
        assert!(hint(true, None).contains("--abandon"));
        assert!(hint(false, Some(Path::new("/root/old.txt"))).contains("--restore /root/old.txt"));
    }
}
