//! `bko-install cluster plan`.

use bko_base::yaml;
use bko_core::plan::{Action, Plan};
use bko_core::preflight::CheckStatus;
use clap::Args;
use serde_json::Value;

use super::image::ImageArgs;
use super::image::bundled::AirGap;
use super::options::{AllowArgs, ChoiceArgs, options};
use super::{LookArgs, bundle};
use crate::cli::exit::{Code, Failure};
use crate::cli::{Global, Output, report, session};
use crate::install::{self, InstallError, Installation, Options, PreflightRefusal, Reviewed};

/// Print what `init` would do.
#[derive(Debug, Args)]
#[command(
    after_long_help = "With --quiet, only the exit code shows whether there are changes. With --output json, a failure to plan is \
         printed as a line of JSON, like the last event of `init`."
)]
pub struct PlanArgs {
    /// What is looked at.
    #[command(flatten)]
    pub look: LookArgs,
    /// How the image gets to the nodes.
    #[command(flatten)]
    pub own_image: ImageArgs,
    /// What is allowed.
    #[command(flatten)]
    pub allow: AllowArgs,
    /// Which components.
    #[command(flatten)]
    pub choice: ChoiceArgs,
}

pub(super) async fn run(args: PlanArgs, global: &Global) -> Result<(), Failure> {
    let mut asked = args.own_image.beside(&args.look.bundle);
    let air_gap = AirGap::open(&args.own_image, &mut asked)?;
    let cluster =
        session::open(global, args.look.limits.concurrency, args.look.timeout, report::warnings(global)).await?;
    let mut wanted = bundle::Source::new(&cluster, global, &asked)?.wanted(args.allow.adopt).await?;
    let image = args.own_image.complete(&cluster, &asked, &mut wanted).await?;
    if let Some(air_gap) = air_gap {
        air_gap.check((&cluster, global), (&args.own_image, &asked), (&wanted.values, &wanted.rendered), false).await?;
    }
    let options = Options { image, ..options(args.allow, &args.choice, &wanted.rendered)? };
    let installation = Installation { rendered: wanted.rendered, settings: wanted.settings, options };
    let prepared = install::prepare(&cluster, &installation).await.map(|prepared| (prepared.plan, prepared.installed));
    let Reviewed { mut plan, report: checks } =
        install::review(&cluster, &installation, prepared).await.map_err(session::failure)?;
    plan.values = wanted.release;
    plan.derived = wanted.values.derived();
    plan.safe_defaults = wanted.values.safe_defaults().to_vec();
    plan.earlier_defaults = wanted.values.earlier_defaults();
    plan.remembered = wanted.values.remembered().clone();
    match args.look.output.output {
        Output::Json => report::print_json(&plan)?,
        // The exit code says it all.
        Output::Text if global.quiet => {}
        Output::Text => report::print(&text(&plan, global.verbose)?)?,
    }
    checks.with(CheckStatus::Warn).for_each(|finding| report::message(global, &finding.to_string()));
    match (PreflightRefusal::of(&checks), plan.is_empty()) {
        (Some(refusal), _) => Err(session::failure(InstallError::Preflight(Box::new(refusal)))),
        (None, true) => Ok(()),
        (None, false) => Err(Failure::silent(Code::ChangesPending)),
    }
}

/// The plan; with `-v`, whole manifests of what will be created.
fn text(plan: &Plan, verbose: u8) -> Result<String, Failure> {
    let mut text = plan.to_string();
    if verbose > 0 {
        for change in plan.changes().filter(|change| change.action == Action::Create) {
            let body: Value = change.body.masked();
            text.push_str(&format!("---\n# {}\n{}", change.id, yaml::to_string(&body)?));
        }
    }
    Ok(text)
}
