//! `cluster setup --restore`: the lost server that a recovery file names. IO: that file and its backup location.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::Context as _;
use bko_base::error::Failure;
use bko_base::network::ranges;
use bko_core::plan::Settings;
use bko_engine::cli::Global;
use bko_engine::cli::bundle::BundleArgs;
use bko_engine::commands::cluster::InitArgs;

use super::args::{self, SetupArgs};
use super::rules::{ADDRESS, SERVER_PROFILES};
use crate::contract::Contributor;
use crate::latest::{Opener, Wanted};
use crate::recovery::RecoveryFile;
use crate::restore::{self, RestoreArgs};
use crate::shelf::OF_CLUSTER;

/// Decrypts and verifies the newest archive. Returns its location, and the profile and values that it has.
pub(super) async fn open(
    file: &RecoveryFile,
    args: &SetupArgs,
    global: &Global,
) -> Result<(String, Settings), Failure> {
    let flags = arguments(args)?.source.completed_by(file).map_err(|failure| {
        failure.hint("mount or copy that folder to the same path; if the backups have moved, pass --backup-url")
    })?;
    let source = flags.source(global, None, &BundleArgs::default()).await?;
    // The restore says which state it takes.
    let quiet = Global { quiet: true, ..global.clone() };
    let (place, name) = source.choose(None, Some(OF_CLUSTER), Wanted::default(), &quiet).await?;
    let opener = Opener { identities: std::slice::from_ref(&file.identity), max_json_values: bko_backup::MOST_VALUES };
    let opened = opener.open(&place, &name).await?;
    let record = opened.manifest.record.as_ref().context("the archive has no record")?;
    Ok((source.place.to_string(), record.run.settings.clone()))
}

/// Replaces what described the lost server, unless a flag says otherwise: its size, and its public address.
pub(super) fn adapt(init: &mut InitArgs, lost: &Settings, profile: &str, addresses: &BTreeSet<IpAddr>) {
    if SERVER_PROFILES.contains(&lost.profile.as_str()) {
        init.bundle.profile.get_or_insert_with(|| profile.to_owned());
    }
    // A server that sees only a private address may have been given the old public one.
    let has_public = addresses.iter().any(|ip| !ranges::contain(ranges::PRIVATE, *ip));
    let old = lost.overrides.get(ADDRESS).and_then(|address| address.as_str()?.parse::<IpAddr>().ok());
    if has_public && old.is_some_and(|old| !addresses.contains(&old)) {
        init.bundle.unset.push(ADDRESS.to_owned());
    }
}

/// The flags of `cluster restore`, whose plan needs no second confirmation.
fn arguments(args: &SetupArgs) -> Result<RestoreArgs, Failure> {
    let mut words = vec!["--yes".to_owned()];
    words.extend(args.restore.iter().map(|file| format!("--recovery-file={}", file.display())));
    words.extend(args.backup_url.iter().map(|url| format!("--from={url}")));
    words.extend(args.take_over.then(|| "--take-over".to_owned()));
    let mut restore: RestoreArgs = args::parse(words)?;
    restore.source.s3 = args.s3.clone();
    Ok(restore)
}

/// Runs `cluster restore` with these flags of `init`.
pub(super) async fn restore(
    init: &InitArgs,
    args: &SetupArgs,
    contributors: &[Contributor],
    global: &Global,
) -> Result<(), Failure> {
    let mut restore = arguments(args)?;
    restore.init = init.clone();
    restore::run(&restore, contributors, global).await
}
