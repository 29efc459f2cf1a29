//! `cluster restore`: verify the archive, print the plan, and carry it out.
//!
//! On an empty cluster: keys and record → the installer's first levels and the stores → objects → the families'
//! data → the rest of the installation → the families' last steps → their verdicts. A running installation keeps its
//! keys and values, and gets objects and data only. The controllers are kept away while those come back.

mod args;
mod cluster;
mod hold;
mod installer;
mod journal;
mod location;
mod objects;
mod originals;
mod plan;
mod shape;
mod silence;
mod survey;
mod takeover;

use std::path::Path;

use anyhow::Context as _;
use bko_backup::Identity;
use bko_base::error::{Failure, usage};
use bko_base::names::OPERATOR_NAMESPACE;
use bko_engine::cli::{Global, connect, report};
use kube::Client;

pub use self::args::RestoreArgs;
use self::journal::Journal;
use self::plan::Plan;
use crate::contract::Contributor;
use crate::failpoint::Countdown;
use crate::latest::{Opener, Wanted};
use crate::layout::Opened;
use crate::note::JOURNAL;
use crate::recovery::RecoveryFile;
use crate::shelf::{OF_CLUSTER, OF_STATE_DIR};
use crate::{api, installation};

pub(crate) async fn run(args: &RestoreArgs, contributors: &[Contributor], global: &Global) -> Result<(), Failure> {
    args.check()?;
    if let Some(folder) = &args.state_dir {
        crate::flags::require_linux()?;
        return into_folder(folder, args, contributors, global).await;
    }
    let client = connect::connect(global).await?;
    let found = installation::find(&client, global, args.namespace.as_deref()).await?;
    let namespace = found.as_ref().map(|found| &*found.namespace).or(args.namespace.as_deref());
    let namespace = namespace.unwrap_or(OPERATOR_NAMESPACE);
    let begun: Option<Journal> = JOURNAL.read(&client, namespace).await?;
    if args.abandon {
        return abandon(&client, namespace, begun, global).await;
    }
    let wanted = Wanted::by_restore(&client, contributors, found.is_some(), &args.project).await?;
    // A newer archive must not change the one that an earlier run has begun with.
    let name = args.source.archive.as_deref().or(begun.as_ref().map(|begun| &*begun.name));
    let (opened, plan) = open(args, name, OF_CLUSTER, wanted, global).await?;
    cluster::restore(&client, &opened, plan, args, contributors, global).await
}

/// The archive, all of which is checked here, and a plan without steps.
async fn open<'a>(
    args: &RestoreArgs,
    name: Option<&str>,
    of: &str,
    wanted: Wanted<'_>,
    global: &Global,
) -> Result<(Opened, Plan<'a>), Failure> {
    let (identities, source) = match args.recovery_file.as_deref().map(RecoveryFile::read).transpose()? {
        Some(file) => (vec![file.identity.clone()], args.source.completed_by(&file)?),
        None => (Identity::read(args.identity.as_deref().context("--identity is missing")?)?, args.source.clone()),
    };
    let source = source.source(global, args.namespace.as_deref(), &args.without_images()).await?;
    let (place, name) = source.choose(name, Some(of), wanted, global).await?;
    let opened = Opener { identities: &identities, max_json_values: args.max_json_values }.open(&place, &name).await?;
    let location = place.locate(&name);
    if opened.manifest.record.is_some() != (of == OF_CLUSTER) {
        let (what, hint) = match of {
            OF_CLUSTER => ("a state folder", "specify the folder to restore with --state-dir"),
            _ => ("a cluster", "omit --state-dir"),
        };
        return Err(usage(format!("{location} is an archive of {what}")).hint(hint));
    }
    let plan = Plan::new(name, location, &opened, &args.project);
    Ok((opened, plan))
}

async fn into_folder(
    folder: &Path,
    args: &RestoreArgs,
    contributors: &[Contributor],
    global: &Global,
) -> Result<(), Failure> {
    let (opened, plan) = open(args, args.source.archive.as_deref(), OF_STATE_DIR, Wanted::default(), global).await?;
    let mut parts = Vec::new();
    for family in opened.manifest.families.keys() {
        let state = contributors.iter().find(|it| it.family == family).and_then(|it| it.state_dir);
        let state = state.with_context(|| format!("this version cannot restore the state of {family:?}"))?;
        parts.push((state, opened.part(family, &[], true)?));
    }
    let mut plan = plan;
    plan.warnings.push(format!(
        "a restored folder has the CA and the token of {}; if you have replaced the token since then, remove the file \
         `token` from the folder before you start `up`",
        opened.id
    ));
    for (state, part) in &parts {
        for step in (state.restore)(folder, part, args.conflict()).await? {
            plan.add(step.line, async { Ok(step.run.await?) });
        }
    }
    plan.carry_out(args, global, &Countdown::new(args.stop_at)).await
}

async fn abandon(client: &Client, namespace: &str, begun: Option<Journal>, global: &Global) -> Result<(), Failure> {
    let Some(begun) = begun else {
        report::message(global, "no restore is in progress");
        return Ok(());
    };
    hold::release(client, &begun).await?;
    api::delete(client, &JOURNAL.path(namespace)).await?;
    report::message(global, "abandoned the restore; what it has already written is kept, and the controllers resume");
    if begun.is_fresh {
        report::message(global, "`bko-install cluster init` installs what is still missing");
    }
    Ok(())
}
