//! `cluster backup-location`: tests a location, moves the installation to it, and waits until all is verified there.
//! IO: the API server, the location, and the recovery file.
//!
//! Each step can be repeated, so the same command finishes a move that was interrupted.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bko_backup::S3Flags;
use bko_backup::local::{Coverage, FOLDER, used_bytes};
use bko_base::error::{Failure, not_ready, refused, usage};
use bko_base::names::OPERATOR_NAMESPACE;
use bko_base::quantity::size;
use bko_core::plan::Progress;
use bko_engine::cli::bundle::BundleArgs;
use bko_engine::cli::{Global, Output, connect, report};
use bko_engine::commands::cluster::{InitArgs, RunArgs};
use bko_runtime::duration::at_most_an_hour;
use serde::Serialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::{Candidate, verified};
use crate::backup::{self, BackupArgs};
use crate::contract::Contributor;
use crate::flags::InstallationArgs;
use crate::installation::{self, Found, Installation};
use crate::note::JOURNAL;
use crate::recovery::{self, RECOVERY_FILE};
use crate::{key, local};

/// Move to another backup location.
#[derive(Debug, clap::Args)]
pub struct LocationArgs {
    /// The new location: s3://BUCKET/PREFIX, or the path of a mounted folder
    #[arg(value_name = "LOCATION")]
    url: String,
    #[command(flatten)]
    s3: S3Flags,
    /// Where to write the new recovery file
    #[arg(long, value_name = "PATH", default_value = RECOVERY_FILE)]
    recovery_file: PathBuf,
    /// How long to wait until the data of apps is verified in the new location; at most 1h
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = at_most_an_hour)]
    wait: Duration,
    /// Only test the location
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    installation: InstallationArgs,
    #[command(flatten)]
    run: RunArgs,
}

/// The last line of the JSON output.
#[derive(Serialize)]
#[serde(tag = "event", rename_all = "camelCase", rename_all_fields = "camelCase")]
enum Ended<'a> {
    Tested { location: &'a str },
    Moved { location: &'a str, recovery_file: Option<&'a Path>, earlier_local_bytes: Option<u64> },
}

impl LocationArgs {
    pub(crate) fn output(&self) -> Output {
        self.run.output.output
    }

    fn end(&self, global: &Global, ended: &Ended<'_>, text: &str) -> Result<(), Failure> {
        match self.output() {
            Output::Json => report::print_json(ended),
            Output::Text if global.quiet => Ok(()),
            Output::Text => report::print(text),
        }
    }

    async fn installed(&self, global: &Global) -> Result<(Installation, Found), Failure> {
        let client = connect::connect(global).await?;
        let found = installation::expect(&client, global, self.installation.namespace.as_deref()).await?;
        let (flags, settings) = (self.installation.bundle(), &found.record.run.settings);
        Ok((Installation::render(&client, global, &flags, settings, found.stored.as_ref())?, found))
    }
}

pub(crate) async fn run(args: &LocationArgs, contributors: &[Contributor], global: &Global) -> Result<(), Failure> {
    if args.recovery_file == Path::new("-") {
        return Err(usage("--recovery-file needs a file").hint("`bko-install cluster recovery-file --to -` prints it"));
    }
    let candidate = Candidate::from_flags(&args.url, &args.s3)?;
    let (old, found) = args.installed(global).await?;
    if old.is_drill() || JOURNAL.read::<Value>(&old.client, &found.namespace).await?.is_some() {
        return Err(refused("a restore drill or an unfinished restore takes no backups, so it cannot move them")
            .hint("`bko-install cluster check` says how to go on"));
    }
    let (location, old_url) = (candidate.url.as_str(), old.text("backup.url"));
    let is_local = Coverage::of(location) == Coverage::OwnDisk;
    if is_local && !args.dry_run {
        local::prepare_local_folder()?;
    }
    let is_there = candidate.is_at(old_url, old.text("backup.endpoint"));
    // Installations that already share a prefix may go on doing so.
    if is_there {
        candidate.test_access().await?
    } else {
        candidate.test(Some(&found.id)).await?
    }
    let passed = format!("{location} has passed the test: a file was written, read back, listed and deleted");
    if args.dry_run {
        return args.end(global, &Ended::Tested { location }, &passed);
    }
    report::message(global, &passed);

    if let Err(failure) = switch(args, global, &candidate, &old, &found).await {
        // `cluster init` can fail after it has recorded the new values.
        let Ok((now, _)) = args.installed(global).await else { return Err(failure) };
        let has_changed = candidate.is_at(now.text("backup.url"), now.text("backup.endpoint"));
        return Err(if has_changed { unfinished(failure, location) } else { failure });
    }

    let (new, _) = args.installed(global).await.map_err(|failure| unfinished(failure, location))?;
    // After a change of the location, the controllers begin all backups by themselves.
    if is_there {
        for contributor in contributors.iter().filter(|it| new.rendered.families.contains(it.family)) {
            (contributor.retry)(&new).await.map_err(|error| unfinished(error.into(), location))?;
        }
    }
    let backed_up = back_up(args, contributors, global, &new).await;
    let recovery_file = backed_up.map_err(|failure| unfinished(failure, location))?;
    // An earlier run may have left the folder, so this does not depend on the old location.
    let has_left_backups = !Path::new(location).starts_with(FOLDER) && Path::new(FOLDER).join("archives").exists();
    let earlier_local_bytes = has_left_backups.then(|| used_bytes(Path::new(FOLDER)));

    let mut text = format!("backups now go to {location}, where all data and an archive are verified");
    if let Some(path) = recovery_file {
        text += &format!("\nwrote {}; keep it away from this server, in place of any earlier one", path.display());
    }
    let has_moved = !is_there && !old_url.is_empty();
    let is_named_below = has_left_backups && Coverage::of(old_url) == Coverage::OwnDisk;
    if has_moved && !is_named_below {
        text += &format!("\nthe earlier backups stay in {old_url} until you delete them");
    }
    text.extend(earlier_local_bytes.map(left_behind));
    args.end(global, &Ended::Moved { location, recovery_file, earlier_local_bytes }, &text)
}

/// Adds to a failure that the installation already has the new location.
fn unfinished(failure: Failure, location: &str) -> Failure {
    let notice = format!("the backup location has already changed to {location}, but the move is not finished");
    let error = match failure.error {
        Some(error) => error.context(notice),
        None => anyhow::Error::msg(notice),
    };
    let again = "run the same command again to finish the move";
    let hint = failure.hint.map_or_else(|| again.to_owned(), |hint| format!("{hint}; then {again}"));
    Failure { code: failure.code, error: Some(error), hint: Some(hint) }
}

/// The lines about the backups that stay on the server's own disk.
fn left_behind(bytes: u64) -> String {
    format!(
        "\n{FOLDER} keeps {} of earlier backups, which no longer expire; older restore points and the backups of deleted \
         data are only there\n  to restore one, first move back: bko-install cluster backup-location {FOLDER}\n  to delete \
         them all: rm -r {FOLDER}",
        size(bytes)
    )
}

/// Stores the key, and runs `cluster init` with the location's values unless they are installed.
async fn switch(
    args: &LocationArgs,
    global: &Global,
    candidate: &Candidate,
    old: &Installation,
    found: &Found,
) -> Result<(), Failure> {
    let (run, inventory) = (&found.record.run, &found.record.inventory);
    let is_there = candidate.is_at(old.text("backup.url"), old.text("backup.endpoint"));
    let secret = secret_name(candidate, old.text("backup.secret"), is_there);
    let mut set_string = candidate.values(&secret);
    if candidate.s3.is_some() && candidate.endpoint() != old.text("backup.endpoint").trim_end_matches('/') {
        set_string.push("backup.provider=auto".into());
    }
    set_string.retain(|value| value.split_once('=').is_some_and(|(name, text)| old.text(name) != text));
    if set_string.is_empty() && old.rendered.families.contains("backup") && run.state == Progress::Installed {
        return Ok(candidate.store_key(&old.client, &secret).await?);
    }
    // Only an export has no inventory.
    if inventory.is_empty() {
        set_string.retain(|value| !value.starts_with("backup.secret=") || old.text("backup.secret").is_empty());
        let values = set_string.join(" ");
        return Err(refused("the installation is applied from an export, which would undo the move").hint(format!(
            "store a bucket's key with `bko-install cluster backup-key`, and export again with {values}"
        )));
    }
    if run.version != bko_base::VERSION {
        let error = format!("version {} is installed, and this executable is {}", run.version, bko_base::VERSION);
        return Err(refused(error).hint("use the installed version, or upgrade first with `bko-install cluster init`"));
    }
    let is_off = old.values.get("backup.enabled") == Some(&Value::Bool(false));
    let mut set = Vec::from_iter(is_off.then(|| "backup.enabled=true".to_owned()));
    if found.namespace != OPERATOR_NAMESPACE {
        // By this the installer finds the record, and no other.
        set.push(format!("namespaces.operator={}", found.namespace));
    }
    let bundle = BundleArgs { set, set_string, ..args.installation.bundle() };
    // This refuses a faulty value before the key is stored.
    Installation::render(&old.client, global, &bundle, &run.settings, found.stored.as_ref())?;
    candidate.store_key(&old.client, &secret).await?;
    let mut init = InitArgs::changing(bundle, args.run.clone());
    // The nightly Job's claim only leads to the old folder, and deleting it deletes no file.
    init.allow.confirm_prune =
        inventory.iter().any(|it| it.component == "backup" && it.id.kind == "PersistentVolumeClaim");
    init.install(global).map(drop)
}

/// Another bucket gets another Secret, so that the old one works until the move, and again after a rollback.
fn secret_name(candidate: &Candidate, installed: &str, is_there: bool) -> String {
    match installed {
        "" => key::SECRET.to_owned(),
        name if is_there => name.to_owned(),
        _ => {
            let digest = Sha256::digest(format!("{} {}", candidate.endpoint(), candidate.url));
            format!("{}-{}", key::SECRET, hex::encode(&digest[..4]))
        }
    }
}

/// Waits for the data, and writes an archive and the recovery file. Returns that file, unless the keys are the user's.
async fn back_up<'a>(
    args: &'a LocationArgs,
    contributors: &[Contributor],
    global: &Global,
    installation: &Installation,
) -> Result<Option<&'a Path>, Failure> {
    // The archive holds the newest dumps, so it comes after them. It is written even if some data is late.
    let late = verified::wait(installation, contributors, global, args.wait).await?;
    let own = BackupArgs::for_own_place(args.installation.clone(), args.run.output);
    Box::pin(backup::run(&own, contributors, global)).await?;
    let is_written = recovery::write(installation, &args.recovery_file).await?;
    if !late.is_empty() {
        let late = Vec::from_iter(late.iter().map(|data| format!("{} ({})", data.name, data.reason))).join("; ");
        let hint = "fix the cause, which `bko-install app backups --all` shows";
        return Err(not_ready(format!("this data has no verified backup in the new location: {late}")).hint(hint));
    }
    Ok(is_written.then_some(args.recovery_file.as_path()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_after_the_switch_says_that_the_location_has_changed() {
        let failure = unfinished(not_ready("a dump has failed").hint("fix it"), "/mnt/nas");
        assert_eq!(failure.code, bko_base::error::Code::NotReady);
        let line = failure.into_problem().line();
        assert!(line.starts_with("the backup location has already changed to /mnt/nas"), "{line}");
        assert!(line.contains("a dump has failed; hint: fix it; then run the same command again"), "{line}");
    }

    #[test]
    fn a_move_never_replaces_the_key_of_the_old_location() {
        let candidate = |url: &str| Candidate::from_flags(url, &S3Flags::default()).unwrap();
        let (one, other) = (candidate("/mnt/one"), candidate("/mnt/other"));
        assert_eq!([secret_name(&one, "", false), secret_name(&one, "mine", true)], ["s3", "mine"]);
        let first = secret_name(&one, "s3", false);
        assert!(first.starts_with("s3-") && secret_name(&other, &first, false) != first);
    }
}
