//! `bko-install cluster uninstall`.

use clap::Args;

use super::consents::Consents;
use super::{LIVE, RunArgs, WhereArgs, bundle, told};
use crate::cli::exit::{Code, Failure};
use crate::cli::{Global, Output, report, session};
use crate::cluster::{Cluster, Reporter};
use crate::install::{self, Failpoint, InstallError};

/// Remove everything, in reverse.
#[derive(Debug, Args)]
#[command(after_long_help = LIVE)]
pub struct UninstallArgs {
    /// Which installation.
    #[command(flatten)]
    pub place: WhereArgs,
    /// Output and limits.
    #[command(flatten)]
    pub run: RunArgs,
    /// What may be lost.
    #[command(flatten)]
    pub consents: Consents,
    /// Print what would be deleted, and write nothing; exit code 3 when there is anything to delete
    #[arg(long)]
    pub dry_run: bool,
    /// Kill the process there: intent or apply:N
    #[arg(long, hide = true, value_name = "POINT")]
    pub stop_after: Option<Failpoint>,
}

pub(super) async fn run(args: UninstallArgs, global: &Global) -> Result<(), Failure> {
    if args.dry_run {
        return dry_run(&args, global).await;
    }
    let run = async |reporter| {
        let Some((cluster, namespace)) = found(&args, global, reporter).await? else { return Ok(None) };
        match install::uninstall(&cluster, &namespace, &args.consents.0, args.stop_after).await {
            Ok(removal) => Ok(Some(removal)),
            // Another run has ended what this one began.
            Err(InstallError::Nothing(_)) => Ok(None),
            Err(error) => Err(session::failure(error)),
        }
    };
    match told(&args.run, global, run).await? {
        None => report::message(global, NOTHING),
        Some(removal) if args.run.output.output == Output::Text && !global.quiet => {
            let kept = removal.kept.iter().map(|kept| format!("\nkept {}: {}", kept.id, kept.why));
            report::print(&format!("uninstalled{}", kept.collect::<String>()))?;
        }
        Some(_) => {}
    }
    Ok(())
}

/// The message when there is nothing to remove.
const NOTHING: &str = "nothing is installed in this cluster";

async fn dry_run(args: &UninstallArgs, global: &Global) -> Result<(), Failure> {
    let Some((cluster, namespace)) = found(args, global, report::warnings(global)).await? else {
        report::message(global, NOTHING);
        return Ok(());
    };
    let removal = install::prepare_uninstall(&cluster, &namespace, &args.consents.0).await.map_err(session::failure)?;
    match args.run.output.output {
        Output::Json => report::print_json(&removal)?,
        Output::Text if global.quiet => {}
        Output::Text => report::print(&removal.to_string())?,
    }
    Err(Failure::silent(Code::ChangesPending))
}

/// The cluster, and the namespace of its installation, if there is one.
async fn found(
    args: &UninstallArgs,
    global: &Global,
    reporter: Reporter,
) -> Result<Option<(Cluster, String)>, Failure> {
    let cluster = args.run.open(global, reporter).await?;
    let place = args.place.bundle();
    let source = bundle::Source::new(&cluster, global, &place)?;
    source.require_current_record().await?;
    let namespace = source.locate().await?;
    if namespace.is_none() && source.exported().await?.is_some() {
        report::message(
            global,
            "an export is not uninstalled: delete it where it was applied, or let `cluster init` take it over first",
        );
    }
    Ok(namespace.map(|namespace| (cluster, namespace)))
}
