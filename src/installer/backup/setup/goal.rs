//! What setup installs or restores, from its answers and from what the cluster has. IO: the checks of that, which
//! change nothing on the server.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use bko_backup::local::{Coverage, FOLDER};
use bko_base::error::{Failure, failed, refused, usage};
use bko_base::names::OPERATOR_NAMESPACE;
use bko_base::network::ranges;
use bko_core::plan::Progress;
use bko_core::profile::{Source, Values};
use bko_engine::cli::Global;
use bko_engine::cli::bundle::{BundleArgs, Recorded};
use bko_engine::commands::cluster::{InitArgs, Installed};
use bko_engine::k3s::machine::Machine;
use kube::Client;
use serde_json::Value;

use super::answers::{self, Answers, Location};
use super::args::SetupArgs;
use super::{Findings, Setup, lost};
use crate::contract::Contributor;
use crate::installation::{self, Found, Installation};
use crate::location::Candidate;
use crate::note::JOURNAL;
use crate::recovery::{RECOVERY_FILE, RecoveryFile};
use crate::{key, local, own_key};

/// The profiles that setup chooses between.
pub(super) const SERVER_PROFILES: [&str; 2] = ["server", "small-server"];
pub(super) const ADDRESS: &str = "edge.publicAddress";
const DOMAIN: &str = "apps.routing.domain";
const LOCATION: &str = "backup.url";
const ENDPOINT: &str = "backup.endpoint";

/// What k3s's cluster has.
#[derive(Default)]
pub(super) struct Existing {
    pub(super) installed: Option<(Found, Installation)>,
    is_restoring: bool,
    /// The public key that the installation has made for its backups.
    own_key: Option<String>,
    /// Whether a recovery file was written for that key and the present location.
    has_recovery_file: bool,
}

impl Existing {
    pub(super) async fn read(client: &Client, global: &Global) -> Result<Self, Failure> {
        let found = installation::find(client, global, None).await?;
        let namespace = found.as_ref().map_or(OPERATOR_NAMESPACE, |found| found.namespace.as_str());
        let is_restoring = JOURNAL.read::<Value>(client, namespace).await?.is_some();
        let written_for = own_key::written_for(client, namespace).await?;
        let Some(found) = found else { return Ok(Self { is_restoring, ..Self::default() }) };
        let (settings, stored) = (&found.record.run.settings, found.stored.as_ref());
        let installation = Installation::render(client, global, &BundleArgs::default(), settings, stored)?;
        let own_key = own_key::read(&installation).await.ok().map(|identity| identity.recipient().to_string());
        let has_recovery_file = written_for.as_deref() == Some(installation.text(LOCATION));
        Ok(Self { installed: Some((found, installation)), is_restoring, own_key, has_recovery_file })
    }

    /// A value of the installation; empty if there is none.
    fn text(&self, name: &str) -> &str {
        self.installed.as_ref().map_or("", |(_, installation)| installation.text(name))
    }

    fn recorded(&self) -> Recorded {
        let Some((found, _)) = &self.installed else { return Recorded::default() };
        let settings = found.record.run.settings.clone();
        Recorded {
            profile: Some(settings.profile),
            overrides: settings.overrides,
            defaults: settings.defaults,
            release: None,
        }
    }

    /// The installed version, unless no run has finished yet.
    fn version(&self) -> Option<&str> {
        let record = &self.installed.as_ref()?.0.record;
        let mut runs = record.history.iter().map(|revision| &revision.run).chain([&record.run]);
        runs.any(|run| run.state == Progress::Installed).then_some(record.run.version.as_str())
    }

    fn has_key_of(&self, file: &RecoveryFile) -> bool {
        self.own_key == Some(file.identity.recipient().to_string())
    }
}

/// The third step of a setup.
pub(super) struct Goal {
    /// What the next run must know if this one does not finish.
    pub(super) answers: Answers,
    /// Its line in the plan.
    pub(super) step: String,
    init: InitArgs,
    is_local: bool,
    candidate: Option<Candidate>,
}

impl Goal {
    /// Asks what is still open, and adds all faults to `findings`. Fails only if setup is the wrong command here.
    pub(super) async fn decide(
        setup: &Setup<'_>,
        existing: &Existing,
        findings: &mut Findings,
    ) -> Result<Self, Failure> {
        let Setup { args, machine, .. } = *setup;
        let mut earlier: Answers = machine.answers()?.unwrap_or_default();
        let is_installed = existing.installed.is_some();
        if args.restore.is_none() {
            refuse_unfinished_restore(existing.is_restoring, earlier.restore.as_deref().filter(|_| !is_installed))?;
        }
        if is_installed {
            // The installation has these answers now, and `cluster init` may have changed them since.
            earlier = Answers { recovery_file: earlier.recovery_file, ..Answers::default() };
        }
        let answers = Answers::of(args)?.or(earlier);
        let mut goal = Self { answers, step: String::new(), init: args.init.clone(), is_local: false, candidate: None };
        if !is_installed {
            findings.skippable.extend([80, 443].into_iter().filter_map(|port| machine.require_port(port).err()));
        }
        if let Some(path) = goal.answers.restore.clone() {
            let Some(file) = findings.take(RecoveryFile::read(&path)) else { return Ok(goal) };
            if !is_installed || existing.is_restoring {
                goal.decide_restore(setup, &file, findings).await?;
            } else if existing.has_key_of(&file) {
                findings.notes.push("this server has the recovery file's installation, so nothing is restored".into());
                (goal.answers.restore, goal.answers.location) = (None, None);
            } else {
                return Err(refused("this server has another installation, so nothing can be restored here")
                    .hint("use a bare server; `k3s-uninstall.sh` makes this one bare, and deletes all its data"));
            }
        }
        if goal.answers.restore.is_none() {
            goal.decide_installation(setup, existing, findings).await?;
        }
        if let Some(path) = &goal.answers.recovery_file {
            let restored = goal.answers.restore.as_ref() == Some(path);
            findings.faults.extend(require_writable(path, existing).err().filter(|_| !restored));
        }
        Ok(goal)
    }

    async fn decide_restore(
        &mut self,
        setup: &Setup<'_>,
        file: &RecoveryFile,
        findings: &mut Findings,
    ) -> Result<(), Failure> {
        let Setup { args, machine, global } = *setup;
        // An installation that was begun here, and left before it had recorded anything, is not continued.
        self.answers = Answers::of(args)?;
        findings.take(self.init.check_offline(global, None));
        if let Some((location, settings)) = findings.take(lost::open(file, args, global).await) {
            lost::adapt(&mut self.init, &settings, machine.profile()?, &machine.addresses()?);
            self.step = format!("restore the installation, its apps and their data from {location}");
            findings.notes.push("point your DNS records at this server while the restore runs".to_owned());
        }
        Ok(())
    }

    async fn decide_installation(
        &mut self,
        setup: &Setup<'_>,
        existing: &Existing,
        findings: &mut Findings,
    ) -> Result<(), Failure> {
        let Setup { args, machine, global } = *setup;
        refuse_upgrade(existing.version())?;
        let recorded = existing.recorded();
        let profile =
            choose_profile(args.init.bundle.profile.as_deref(), recorded.profile.as_deref(), machine.profile()?)?;
        self.init.bundle.profile = Some(profile.clone());
        // The flags of `init` can name the domain too. Their faults are found below.
        let flags = BundleArgs { bundle: None, ..self.init.bundle.clone() };
        let given = flags.resolve_quietly(global, recorded.clone(), "unused/image:v0").ok().map(|(_, values)| values);
        if let Some(values) = &given {
            self.refuse_conflicting_values(values, existing)?;
        }
        let is_given = |name: &str| given.as_ref().is_some_and(|values| !own_text(values, name).is_empty());
        if args.is_interactive() && existing.installed.is_none() {
            if self.answers.domain.is_none() && !is_given(DOMAIN) {
                self.answers.domain = Some(answers::ask_domain().await?);
            }
            if self.answers.location.is_none() && !is_given(LOCATION) {
                self.answers.location = Some(answers::ask_location(&args.s3).await?);
            }
        }
        match self.answers.domain.as_deref() {
            Some("") => self.init.bundle.unset.push(DOMAIN.to_owned()),
            Some(domain) => self.init.bundle.set.push(format!("{DOMAIN}={domain}")),
            None => {}
        }
        let has_location = is_given(LOCATION) || !existing.text(LOCATION).is_empty();
        let location = self.answers.location.clone().or((!has_location).then_some(Location::Local));
        if let Some(location) = location {
            self.decide_location(&location, args, existing, findings).await?;
        }

        let Some(values) = findings.take(self.init.check_offline(global, Some(recorded))) else { return Ok(()) };
        self.check_domain(&values, machine, existing, findings).await?;
        let location = own_text(&values, LOCATION);
        let has_own_recipients =
            values.get("backup.recipients").and_then(Value::as_array).is_some_and(|keys| !keys.is_empty());
        let is_file_current = existing.has_recovery_file && existing.text(LOCATION) == location;
        if self.answers.recovery_file.is_none() && !has_own_recipients && !is_file_current {
            self.answers.recovery_file = Some(answers::absolute(Path::new(RECOVERY_FILE))?);
        }
        let verb = if existing.installed.is_some() { "update" } else { "install" };
        let domain = match own_text(&values, DOMAIN) {
            "" => "without a domain".to_owned(),
            domain => format!("for *.{domain}"),
        };
        self.step = format!("{verb} the profile {profile} {domain}, with backups in {location}");
        if let Some((_, installation)) = &existing.installed {
            findings.notes.extend(domain_change(own_text(&installation.values, DOMAIN), own_text(&values, DOMAIN)));
        }
        findings.notes.extend(Coverage::of(location).warning());
        if values.get("edge.certificates.issuer").is_some_and(|issuer| issuer == "acme") && existing.installed.is_none()
        {
            let terms = "for Let's Encrypt, these are at https://letsencrypt.org/repository/";
            findings.notes.push(format!("this accepts the terms of the certificate authority; {terms}"));
        }
        Ok(())
    }

    /// `given` has the installation's values and those of `init`'s flags, without setup's own answers.
    fn refuse_conflicting_values(&self, given: &Values, existing: &Existing) -> Result<(), Failure> {
        let answered = self.answers.location.as_ref().map(|location| match location {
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
        require_same_domain(domain, self.answers.domain.as_deref())
    }

    async fn decide_location(
        &mut self,
        location: &Location,
        args: &SetupArgs,
        existing: &Existing,
        findings: &mut Findings,
    ) -> Result<(), Failure> {
        let outside = match location {
            Location::Local => None,
            Location::Outside(outside) => Some(outside).filter(|outside| outside.url != FOLDER),
        };
        if !may_set_location(existing.text(LOCATION), outside.map_or(FOLDER, |outside| outside.url.as_str()))? {
            return Ok(());
        }
        let Some(outside) = outside else {
            self.is_local = true;
            self.init.bundle.set.push(format!("{LOCATION}={FOLDER}"));
            return Ok(());
        };
        let Some(candidate) = findings.take(outside.candidate(args.is_interactive()).await) else { return Ok(()) };
        findings.take(candidate.test(existing.installed.as_ref().map(|(found, _)| found.id.as_str())).await);
        self.init.bundle.set_string.extend(candidate.values(key::SECRET));
        self.candidate = Some(candidate);
        Ok(())
    }

    async fn check_domain(
        &self,
        values: &Values,
        machine: &Machine,
        existing: &Existing,
        findings: &mut Findings,
    ) -> Result<(), Failure> {
        let addresses = match own_text(values, ADDRESS).parse::<IpAddr>() {
            Ok(address) => BTreeSet::from([address]),
            Err(_) => machine.addresses()?,
        };
        match own_text(values, DOMAIN) {
            "" if addresses.iter().all(|ip| ranges::contain(ranges::PRIVATE, *ip)) => findings.notes.push(format!(
                "this server sees only a private address; if it has a public one, pass `--set {ADDRESS}=ADDRESS`"
            )),
            domain if domain.is_empty() || domain == existing.text(DOMAIN) => {}
            domain => findings.skippable.extend(self.init.dns.require_wildcard(domain, addresses).await.err()),
        }
        Ok(())
    }

    /// Installs or restores. A restore has printed its own result.
    pub(super) async fn reach(
        &self,
        client: &Client,
        args: &SetupArgs,
        contributors: &[Contributor],
        global: &Global,
    ) -> Result<Option<Installed>, Failure> {
        if self.answers.restore.is_some() {
            return Box::pin(lost::restore(&self.init, args, contributors, global)).await.map(|()| None);
        }
        if self.is_local {
            local::prepare_local_folder()?;
        }
        if let Some(candidate) = &self.candidate {
            candidate.store_key(client, key::SECRET).await?;
        }
        self.init.clone().install(global).map(Some)
    }
}

/// A value that is a text. The domain that the platform makes of its address counts as none.
fn own_text<'a>(values: &'a Values, name: &str) -> &'a str {
    let text = values.get(name).and_then(Value::as_str).unwrap_or_default();
    if name == DOMAIN && text.ends_with(".sslip.io") { "" } else { text }
}

/// The plan's note if an installation's domain changes. An empty text stands for no domain.
fn domain_change(old: &str, new: &str) -> Option<String> {
    let below = if old.is_empty() { "sslip.io" } else { old };
    (old != new).then(|| format!("the domain changes, so the present names below {below} stop working"))
}

/// A new installation would hide the backups that the restore needs. `begun` is the file of a restore that has not
/// reached the cluster yet.
fn refuse_unfinished_restore(is_restoring: bool, begun: Option<&Path>) -> Result<(), Failure> {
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
fn refuse_upgrade(installed: Option<&str>) -> Result<(), Failure> {
    let Some(installed) = installed.filter(|version| *version != bko_base::VERSION) else { return Ok(()) };
    Err(refused(format!("version {installed} is installed, and this executable is {}", bko_base::VERSION)).hint(
        "setup does not change the version; to upgrade, run `bko-install cluster backup` and then `cluster init`",
    ))
}

/// An installation keeps its profile.
fn choose_profile(asked: Option<&str>, installed: Option<&str>, suited: &str) -> Result<String, Failure> {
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

/// Whether the installation gets the wanted location. One that it has is kept, with its key.
fn may_set_location(present: &str, wanted: &str) -> Result<bool, Failure> {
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

/// Finds now what would keep the last step from writing the recovery file.
fn require_writable(path: &Path, existing: &Existing) -> Result<(), Failure> {
    let hint = "choose another path with --recovery-file";
    if let Ok(old) = path.symlink_metadata()
        && !(old.is_file() && (old.len() == 0 || RecoveryFile::read(path).is_ok_and(|file| existing.has_key_of(&file))))
    {
        return Err(failed(format!("{} exists, and is not this installation's recovery file", path.display()))
            .hint(format!("if it is that of a lost server, pass it as --restore; otherwise move it away, or {hint}")));
    }
    // This file has no name, so nothing is left behind.
    let tried = tempfile::tempfile_in(path.parent().unwrap_or(path));
    tried.map(drop).map_err(|error| failed(format!("cannot write {}: {error}", path.display())).hint(hint))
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

    #[test]
    fn another_file_is_not_replaced_by_the_recovery_file() {
        let (folder, existing) = (tempfile::tempdir().unwrap(), Existing::default());
        require_writable(&folder.path().join("new.txt"), &existing).unwrap();
        require_writable(&folder.path().join("missing/new.txt"), &existing).unwrap_err();
        let mut other = tempfile::NamedTempFile::new_in(folder.path()).unwrap();
        std::io::Write::write_all(&mut other, b"notes").unwrap();
        require_writable(other.path(), &existing).unwrap_err();
    }
}
