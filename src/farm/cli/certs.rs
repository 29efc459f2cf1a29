//! `bko-install certs`.
//!
//! In: the command's options. Out: tables, certificate files and changed Secrets. IO: the API
//! server, local files and the terminal.

mod export;
mod list;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use bko_base::names::OPERATOR_NAMESPACE;
use bko_core::certificate::rotate::Stage;
use bko_engine::cli::connect::connect;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Global, Output, OutputArgs, block_on, report, session};
use bko_engine::install::secrets::Ensured;
use bko_farm_core::names::BUILDS_NAMESPACE;
use clap::{Args, Subcommand};
use serde_json::json;

use super::print;
use crate::ops::certs::{self, rotate::Step};

/// List, export, issue and rotate certificates.
#[derive(Debug, Subcommand)]
pub enum CertsCommand {
    /// List the certificates in the cluster, with their age and any problems
    ///
    /// The verdict is what the next `cluster init` would do: keep, issue, renew, provided (managed externally, never
    /// written) or blocked (no CA key is available to sign it). `cluster plan`, which knows the gateway's domains,
    /// checks whether the certificates have the right names.
    List(list::ListArgs),
    /// Write the client certificate to files, for a CI system: ca.pem, cert.pem, key.pem
    ///
    /// The files have mode 0600, and a new directory has mode 0700. If a file exists with different content, nothing is
    /// written. Prints the paths.
    Export(export::ExportArgs),
    /// Issue or renew now the certificates that the next `cluster init` would
    ///
    /// Issues the certificates that are declared in the cluster, and missing tokens. Secrets that
    /// are up to date are not written. A daemon reads its certificate when it starts.
    Issue(IssueArgs),
    /// Replace the certificate authority in three stages, without interrupting builds
    ///
    /// Stage 1: a new CA is created and both are trusted; the old one still signs. Stage 2: the new CA signs. Stage 3:
    /// the old CA is no longer trusted. The first call starts the rotation; each later call completes the current
    /// stage. Between stages, export the client certificate again (`certs export`), so that no client trusts only the
    /// old CA, and wait until older daemons have stopped: a daemon reads the trusted CAs when it starts. `certs list`
    /// shows the stage.
    Rotate(RotateArgs),
}

/// Where the Secrets are.
#[derive(Clone, Debug, Args)]
struct Namespaces {
    /// Namespace of the daemons and their certificates
    #[arg(long, value_name = "NAMESPACE", default_value = BUILDS_NAMESPACE)]
    namespace: String,
    /// Namespace of the control plane and the authority
    #[arg(long, value_name = "NAMESPACE", default_value = OPERATOR_NAMESPACE)]
    operator_namespace: String,
}

/// What to make, and where it is said.
#[derive(Debug, Args)]
pub struct IssueArgs {
    /// Certificate to renew early: daemon, client, api; may be repeated
    #[arg(long, value_name = "NAME")]
    renew: Vec<String>,
    /// Namespace of the control plane, whose ConfigMap declares the certificates
    #[arg(long, value_name = "NAMESPACE", default_value = OPERATOR_NAMESPACE)]
    operator_namespace: String,
    /// Read the declarations from this file instead; the first step of an export mounts it
    #[arg(long, value_name = "FILE", hide = true)]
    declared: Option<PathBuf>,
    /// How long to wait before giving up
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
}

/// How to go on.
#[derive(Debug, Args)]
pub struct RotateArgs {
    /// Begin the next stage of a rotation in progress
    #[arg(long = "continue")]
    go_on: bool,
    /// Begin the next stage if the current one is at least this old; for scheduled runs
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, conflicts_with = "go_on")]
    overlap: Option<Duration>,
    /// Abort the rotation; possible while the old authority still signs
    #[arg(long, conflicts_with_all = ["go_on", "overlap"])]
    abort: bool,
    /// Continue even if the stage has only just begun, or daemons started before it are still running
    #[arg(long)]
    force: bool,
    /// Namespace of the control plane
    #[arg(long, value_name = "NAMESPACE", default_value = OPERATOR_NAMESPACE)]
    operator_namespace: String,
    /// How long to wait before giving up
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs the command.
pub fn run(command: CertsCommand, global: &Global) -> Result<(), Failure> {
    block_on(async {
        match command {
            CertsCommand::List(args) => list::run(args, connect(global).await?).await,
            CertsCommand::Export(args) => export::run(args, connect(global).await?, global).await,
            CertsCommand::Issue(args) => issue(args, global).await,
            CertsCommand::Rotate(args) => rotate(args, global).await,
        }
    })
}

async fn issue(args: IssueArgs, global: &Global) -> Result<(), Failure> {
    let cluster = session::open(global, 16, args.timeout, report::warnings(global)).await?;
    let declared = match &args.declared {
        Some(path) => certs::parse(&read(path)?, &format!("\"{}\"", path.display()))?,
        None => certs::declarations(&cluster.client(), &args.operator_namespace).await?,
    };
    let ensured = certs::issue(&cluster, &declared, &args.renew).await?;
    if args.declared.is_some() {
        certs::mark_exported(&cluster, &declared).await?;
    }
    match args.output.output {
        Output::Json => report::print_json(&ensured),
        Output::Text if global.quiet => Ok(()),
        Output::Text => report::print(&lines(&ensured)),
    }
}

fn lines(ensured: &[Ensured]) -> String {
    let line = |Ensured { secret, decision, written }: &Ensured| {
        let mark = if *written { "written" } else { "kept   " };
        format!("{mark}  {secret}  {decision}")
    };
    ensured.iter().map(line).collect::<Vec<_>>().join("\n")
}

#[expect(clippy::disallowed_methods, reason = "reads the file that it is given")]
fn read(path: &PathBuf) -> Result<String, Failure> {
    Ok(bko_runtime::file::read(path)
        .and_then(bko_base::text::of_file)
        .with_context(|| format!("cannot read \"{}\"", path.display()))?)
}

async fn rotate(args: RotateArgs, global: &Global) -> Result<(), Failure> {
    let cluster = session::open(global, 16, args.timeout, report::warnings(global)).await?;
    let step = match args.overlap {
        Some(overlap) => Step::ContinueAfter(overlap),
        None if args.abort => Step::Abort,
        None if args.go_on => Step::Continue,
        None => Step::Begin,
    };
    let listed = args.output.output == Output::Text && !global.quiet;
    let progress = |ensured: &[_]| if listed { report::print(&lines(ensured)) } else { Ok(()) };
    let (stage, ensured) =
        certs::rotate::rotate(&cluster, &args.operator_namespace, step, args.force, progress).await?;
    let (name, since) = match stage {
        Stage::Idle | Stage::Drop => ("none", None),
        Stage::Trust { since } => ("trust", Some(since)),
        Stage::Sign { since } => ("sign", Some(since)),
    };
    print::result(args.output, global, &json!({"stage": name, "since": since, "secrets": ensured}), &advice(stage))
}

fn advice(stage: Stage) -> String {
    let next = "bko-install certs rotate --continue";
    match stage {
        Stage::Idle | Stage::Drop => "no rotation is in progress".to_owned(),
        Stage::Trust { .. } => format!(
            "{stage}\ndistribute ca.pem to every client:  bko-install certs export --dir DIR\nthen let the new \
                 CA sign:           {next}\nor cancel the rotation:             bko-install certs rotate --abort"
        ),
        Stage::Sign { .. } => format!(
            "{stage}\ndistribute the new certificate to every client:  bko-install certs export --dir DIR\nthen \
                 retire the old CA:                          {next}"
        ),
    }
}
