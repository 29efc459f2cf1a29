//! `bko-install cluster rollback`.

use bko_base::error::failed;
use bko_core::bundle::policy::Policy;
use clap::Args;

use super::consents::Consents;
use super::options::{AllowArgs, ChoiceArgs, options};
use super::{LIVE, RunArgs, WaitArgs, WhereArgs, bundle, told};
use crate::cli::exit::{Code, Failure};
use crate::cli::{Global, Output, report, session};
use crate::cluster::{Cluster, Reporter};
use crate::install::{self, Failpoint, Installation, Options};

/// Go back to what an earlier run had installed.
#[derive(Debug, Args)]
#[command(after_long_help = LIVE)]
pub struct RollbackArgs {
    /// Revision, as listed by `history` [default: the last successful revision before the current one]
    #[arg(value_name = "REVISION")]
    pub revision: Option<u32>,
    /// Which installation.
    #[command(flatten)]
    pub place: WhereArgs,
    /// Output and limits.
    #[command(flatten)]
    pub run: RunArgs,
    /// How long to wait.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// What is allowed.
    #[command(flatten)]
    pub allow: AllowArgs,
    /// What may be lost.
    #[command(flatten)]
    pub consents: Consents,
    /// Print what would change, and write nothing; exit code 3 when there are changes
    #[arg(long)]
    pub dry_run: bool,
    /// Kill the process there: intent, apply:N or level:rcN
    #[arg(long, hide = true, value_name = "POINT")]
    pub stop_after: Option<Failpoint>,
}

pub(super) async fn run(args: RollbackArgs, global: &Global) -> Result<(), Failure> {
    if args.dry_run {
        return dry_run(&args, global).await;
    }
    let run = async |reporter| {
        let (cluster, installation) = prepared(&args, global, reporter).await?;
        install::rollback(&cluster, &installation, args.revision).await.map_err(failure)
    };
    let plan = told(&args.run, global, run).await?;
    if args.run.output.output == Output::Text && !global.quiet {
        report::print(&format!("rolled back: {}", plan.counts()))?;
    }
    Ok(())
}

/// The usual hint for a missing image would supply that of this executable.
fn failure(error: install::InstallError) -> Failure {
    if !matches!(error, install::InstallError::Pull { .. }) {
        return session::failure(error);
    }
    Failure::new(Code::NotReady, error).hint(
        "nothing was changed; put the image back into its registry, or run `bko-install image --output FILE` with \
         the executable of that revision and `ctr -n k8s.io images import FILE` on every node",
    )
}

async fn dry_run(args: &RollbackArgs, global: &Global) -> Result<(), Failure> {
    let (cluster, installation) = prepared(args, global, report::warnings(global)).await?;
    let prepared = install::prepare_rollback(&cluster, &installation, args.revision).await;
    let (_, prepared, _) = prepared.map_err(session::failure)?;
    match args.run.output.output {
        Output::Json => report::print_json(&prepared.plan)?,
        Output::Text if global.quiet => {}
        Output::Text => report::print(&prepared.plan.to_string())?,
    }
    if prepared.plan.is_empty() { Ok(()) } else { Err(Failure::silent(Code::ChangesPending)) }
}

/// The cluster, and what the present executable would install.
async fn prepared(
    args: &RollbackArgs,
    global: &Global,
    reporter: Reporter,
) -> Result<(Cluster, Installation), Failure> {
    let cluster = args.run.open(global, reporter).await?.with_optional_timeout(args.wait.optional_timeout);
    let place = args.place.bundle();
    let source = bundle::Source::new(&cluster, global, &place)?;
    source.require_current_record().await?;
    let Some(mut wanted) = source.installed().await? else {
        return Err(failed(source.absence().await?).hint("install the platform with `bko-install cluster init`"));
    };
    let options = options(args.allow, &ChoiceArgs::default(), &wanted.rendered)?;
    let options = Options { stop_after: args.stop_after, scope: args.consents.0.clone(), ..options };
    // The revision may have a dispensable component that is off now.
    for component in place.bundle(global)?.components.values().filter(|component| component.policy.dispensable) {
        let policy = Policy { readiness: component.policy.readiness.clone(), dispensable: true, ..Policy::default() };
        wanted.rendered.policies.entry(component.name.clone()).or_insert(policy);
    }
    Ok((cluster, Installation { rendered: wanted.rendered, settings: wanted.settings, options }))
}
