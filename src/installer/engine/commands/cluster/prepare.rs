//! `bko-install cluster prepare`.

use std::path::PathBuf;

use bko_base::error::usage;
use clap::Args;

use crate::cli::exit::Failure;
use crate::cli::{Global, Output, OutputArgs, linux, report};
use crate::k3s::apply::{apply, describe};
use crate::k3s::config::Config;
use crate::k3s::files::Files;
use crate::k3s::plan::Plan;

/// Prepare this machine for k3s.
#[derive(Debug, Args)]
#[command(after_long_help = "Run it as root, before or after you install k3s. It disables k3s's Traefik, reserves \
    memory for k3s, lets the kubelet remove unused images earlier and kill single processes that run out of memory, \
    lifts the kernel's restrictions on rootless containers, and adds a timer that restarts k3s once a month to renew \
    its certificates. On a server, another timer runs `cluster upgrade --unattended`, which does nothing until you set \
    upgrades.automatic. Your own settings are kept. If the settings of a running k3s change, it is restarted, and its \
    pods keep running.")]
pub struct PrepareArgs {
    /// Print the changes without making them
    #[arg(long)]
    dry_run: bool,
    /// Do not restart k3s; restart it yourself to apply the new settings
    #[arg(long)]
    no_restart: bool,
    /// This machine will join a cluster as an agent; needed only before k3s is installed
    #[arg(long)]
    agent: bool,
    /// For tests: read and write all files below this folder. Programs still come from the search path
    #[arg(long, hide = true, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(args: &PrepareArgs, global: &Global) -> Result<(), Failure> {
    linux::require("`cluster prepare`", "run it as root on the server")?;
    if global.kubeconfig.is_some() || global.context.is_some() {
        return Err(usage("`cluster prepare` changes the machine that it runs on, not the cluster of a kubeconfig")
            .hint("run it as root on the server, without --kubeconfig and --context"));
    }
    let files = Files::new(&args.root);
    let config = Config::read(&files, args.agent)?;
    let plan = Plan::new(&files, &config, !args.no_restart).await?;
    let prints_text = args.output.output == Output::Text && (args.dry_run || !global.quiet);
    if prints_text {
        report::print(&describe(&plan))?;
    }
    if !args.dry_run {
        apply(&plan, &files, &config).await?;
    }
    match args.output.output {
        Output::Json => report::print_json(&plan),
        Output::Text if prints_text => report::print(&summary(&plan, args.dry_run)),
        Output::Text => Ok(()),
    }
}

fn summary(plan: &Plan, is_dry_run: bool) -> String {
    let outcome = match (plan.has_changes(), is_dry_run) {
        (false, _) => "there is nothing to change",
        (true, true) => "this was a dry run, so nothing was changed",
        (true, false) => "these changes were made",
    };
    let mut lines = vec![String::new(), outcome.to_owned()];
    lines.extend(plan.next.iter().map(|step| format!("next: {step}")));
    lines.join("\n")
}
