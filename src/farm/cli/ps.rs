//! `bko-install ps`: what runs where, from the routing API or from the cluster.
//!
//! In: the command's options. Out: a table, or one line per change. IO: the routing API, the
//! control socket or the API server, and the terminal.
#![expect(clippy::disallowed_methods, reason = "shell: ages are told at the time of asking")]

pub(super) mod changes;
pub(super) mod table;
mod worth;

use std::io::{IsTerminal as _, Write as _};
use std::pin::pin;

use bko_base::names::dns_label;
use bko_base::printable;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Examples as _, Global, Output, OutputArgs, block_on, report};
use bko_farm_core::install::caches;
use bko_farm_core::names::BUILDS_NAMESPACE;
use bko_farm_core::provisioner::project::{Phase, Summary};
use clap::Args;
use futures::StreamExt as _;
use jiff::Timestamp;

use super::access::ApiArgs;
use super::host;
use crate::host::args::StateArgs;
use crate::host::disk;
use crate::ops::projects::Source;
use changes::Changes;
use table::Look;

/// The width used when output is not a terminal: nothing is truncated for programs.
const UNSEEN: u16 = u16::MAX;

/// List daemons, their builds, and when they scale to zero.
#[derive(Debug, Args)]
#[command(
    after_long_help = "Queries the routing API if its address is given, otherwise the farm on this host, otherwise the cluster of \
         the kubeconfig. The cluster knows which builds were routed and which finished; only the routing API \
         reports which are running, and at which step.\n\nCACHED is the number of cached steps in the last build, \
         out of all its steps. For a build whose details were not recorded, these are BuildKit's own counts, which \
         include reading the Dockerfile and every export.\n\nIn a cluster, CACHE is the size of the cache. Until that is \
         measured, it is the used and total space of the cache's disk, such as 0.2/17Gi, which includes other data if \
         the disk is shared."
)]
#[command(mut_arg("output", |it| it.alias("format").long_help(
    "How to print results; with --watch, json is one line for each change\n\n--format means the same, and its `table` is text."
)))]
#[command(examples = [
    "ps --watch  # Follow the daemons and their builds",
    "ps --all --json  # All projects, for a program",
])]
pub struct PsArgs {
    /// Keep watching: redraw on a terminal, otherwise print changes; Ctrl-C exits
    #[arg(long, short)]
    watch: bool,
    #[command(flatten)]
    output: OutputArgs,
    /// Also show projects that are scaled to zero
    #[arg(long, short)]
    all: bool,
    #[command(flatten)]
    access: ApiArgs,
    /// A farm on this host.
    #[command(flatten)]
    state: StateArgs,
    /// Skip the farm on this host, and query the routing API if its address is given, otherwise the cluster
    #[arg(long, help_heading = "Access")]
    cluster: bool,
    /// Namespace of the daemons, when querying the cluster
    #[arg(long, value_name = "NAMESPACE", default_value = BUILDS_NAMESPACE, value_parser = dns_label, help_heading = "Access")]
    namespace: String,
    /// Never use colour, whatever its value (see <https://no-color.org>)
    #[arg(long, env = "NO_COLOR", hide = true, default_value = "")]
    no_color_by_environment: String,
}

/// Runs the command.
///
/// # Errors
/// The farm cannot be asked.
pub fn run(args: PsArgs, global: &Global) -> Result<(), Failure> {
    block_on(async {
        let source = source(&args, global).await?;
        let screen = std::io::stdout().is_terminal();
        let plain = global.no_color || !args.no_color_by_environment.is_empty();
        match (args.watch, args.output.output) {
            (false, _) => once(&args, &source, screen && !plain).await,
            (true, Output::Text) if screen => {
                let watched = tokio::select! {
                    watched = redraw(&args, source, !plain) => watched,
                    _ = tokio::signal::ctrl_c() => Ok(()),
                };
                // The cursor was hidden.
                let _ = write!(report::stdout(), "\x1b[?25h").and_then(|()| report::stdout().flush());
                watched
            }
            (true, _) => tokio::select! {
                watched = follow(&args, source) => watched,
                _ = tokio::signal::ctrl_c() => Ok(()),
            },
        }
    })
}

async fn source(args: &PsArgs, global: &Global) -> Result<Source, Failure> {
    if let Some(base) = args.access.base()? {
        return Ok(Source::Remote(Box::new(args.access.api(base)?)));
    }
    if let Some((layout, info)) = host::unless_cluster(args.cluster, &args.state, global).await? {
        if let Some(warning) = disk::warning(layout.root(), &info.state_flag()) {
            report::complain(&format!("warning: {warning}"));
        }
        return Ok(Source::Host(layout));
    }
    let what = if args.cluster {
        "no build farm found: no routing API address is set, and no cluster is reachable"
    } else {
        "no build farm found: none is running on this host, no routing API address is set, and no cluster is reachable"
    };
    let other_way = "for a remote farm, set BUILDKIT_OPERATOR_BUILDD_URL to its routing API; ";
    Ok(Source::Cluster(host::cluster_instead(global, what, other_way).await?, args.namespace.clone()))
}

impl PsArgs {
    fn shows(&self, project: &Summary) -> bool {
        self.all || project.phase != Phase::Idle || project.discard.is_some()
    }

    fn shown(&self, mut projects: Vec<Summary>) -> Vec<Summary> {
        projects.retain(|project| self.shows(project));
        projects
    }

    fn page(&self, projects: &[Summary], look: Look) -> String {
        match self.all && projects.is_empty() {
            true => "there are no projects yet\n".to_owned(),
            false => table::table(projects, Timestamp::now(), look),
        }
    }
}

async fn once(args: &PsArgs, source: &Source, colour: bool) -> Result<(), Failure> {
    let projects = args.shown(source.list().await?);
    // The caches of this host share one disk, which has its own warning.
    if !matches!(source, Source::Host(_)) {
        let warning = |project: &Summary| caches::warning(&project.key.parse().ok()?, project.cache?, &args.namespace);
        projects.iter().filter_map(warning).for_each(|warning| report::complain(&format!("warning: {warning}")));
    }
    match args.output.output {
        Output::Json => report::print(&printable::json(&serde_json::to_string_pretty(&projects)?)),
        Output::Text => {
            let (width, _) = size();
            report::print(&args.page(&projects, Look { width, colour }))
        }
    }
}

/// Draws over what was drawn before, line by line and in one write, so that
/// nothing flickers.
async fn redraw(args: &PsArgs, source: Source, colour: bool) -> Result<(), Failure> {
    let mut lists = pin!(source.follow());
    // The last good page stays on screen, above the error.
    let mut kept = String::new();
    let mut first = true;
    while let Some(list) = lists.next().await {
        let (width, height) = size();
        let text = match list {
            Ok(projects) => {
                kept = args.page(&args.shown(projects), Look { width, colour });
                kept.clone()
            }
            // Fail if the first poll fails. After a successful poll, keep trying.
            Err(failure) if first => return Err(failure),
            Err(failure) => {
                let why = table::wrapped(&printable::line(&format!("trying again: {}", why(failure)), 1000), width);
                format!("{}\n{why}", kept.trim_end())
            }
        };
        let mut out = report::stdout();
        write!(out, "{}", table::frame(&text, height, first))?;
        out.flush()?;
        first = false;
    }
    Ok(())
}

async fn follow(args: &PsArgs, source: Source) -> Result<(), Failure> {
    let (mut lists, mut changes, mut failing) = (pin!(source.follow()), Changes::default(), false);
    let mut first = true;
    while let Some(list) = lists.next().await {
        match list {
            Ok(mut projects) => {
                // Keep projects that were shown as warm, so that their scaling to zero is reported.
                projects.retain(|project| args.shows(project) || changes.knows(&project.key));
                let now = Timestamp::now();
                let lines: Vec<String> = match args.output.output {
                    Output::Text => {
                        changes.lines(projects, now).iter().map(|line| printable::line(line, 1000)).collect()
                    }
                    Output::Json => changes.documents(projects)?.iter().map(|line| printable::json(line)).collect(),
                };
                let mut out = report::stdout();
                lines.iter().try_for_each(|line| writeln!(out, "{line}"))?;
                out.flush()?;
                failing = false;
            }
            Err(failure) if first => return Err(failure),
            Err(failure) if !failing => {
                report::complain(&format!("trying again: {}", why(failure)));
                failing = true;
            }
            Err(_) => {}
        }
        first = false;
    }
    Ok(())
}

fn why(failure: Failure) -> String {
    failure.error.map_or_else(String::new, |error| format!("{error:#}"))
}

/// Columns and rows of the terminal.
fn size() -> (u16, u16) {
    match rustix::termios::tcgetwinsize(std::io::stdout()) {
        Ok(size) if size.ws_col > 0 => (size.ws_col, size.ws_row.max(2)),
        _ => (UNSEEN, u16::MAX),
    }
}
