//! What setup installs or restores, from its answers and from what the cluster has. IO: the checks of that, which
//! change nothing on the server.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use bko_backup::local::{Coverage, FOLDER};
use bko_base::error::{Failure, refused};
use bko_base::network::ranges;
use bko_core::profile::Values;
use bko_engine::cli::Global;
use bko_engine::cli::bundle::BundleArgs;
use bko_engine::commands::cluster::{InitArgs, Installed};
use bko_engine::k3s::machine::Machine;
use kube::Client;
use serde_json::Value;

use super::answers::{self, Answers, Location};
use super::args::SetupArgs;
use super::existing::{Existing, require_writable};
use super::rules::{
    ADDRESS, DOMAIN, LOCATION, choose_profile, domain_change, may_set_location, own_text, refuse_conflicting_values,
    refuse_unfinished_restore, refuse_upgrade,
};
use super::{Findings, Setup, lost};
use crate::contract::Contributor;
use crate::location::Candidate;
use crate::recovery::{RECOVERY_FILE, RecoveryFile};
use crate::{key, local};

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
            refuse_conflicting_values(&self.answers, values, existing)?;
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
