//! `bko-install pkg status`: what is wanted where, what runs, and why not. IO: the terminal.

#![expect(clippy::disallowed_methods, reason = "tells ages at the time of asking")]

use std::path::PathBuf;
use std::time::Duration;

use bko_base::names::{INSTALLER_MANAGER, dns_label};
use bko_base::printable;
use bko_delivery_core::overview::{self, Row, text};
use bko_engine::cli::screen::{self, Screen, TerminalArgs};
use bko_engine::cli::{Global, Output, OutputArgs, report};
use clap::Args;
use jiff::Timestamp;

use crate::cli::kubeconfig::Kubeconfig;
use crate::cli::{block_on, warn_of_none, width};
use crate::ops::cluster::Clusters;
use crate::ops::status::{self, Filter};
use crate::ops::{Failure, failed, reason};

const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// Options of `pkg status`.
#[derive(Debug, Args)]
pub struct StatusArgs {
    /// Only this package or PackageDeployment
    package: Option<String>,
    /// Compare the tree in DIR/gitops with the cluster of each environment [default: only read the current cluster]
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Only this environment of the tree
    #[arg(long, requires = "dir")]
    env: Option<String>,
    /// Only this cell
    #[arg(long)]
    cell: Option<String>,
    /// Only this namespace [default: all]
    #[arg(long, short, value_parser = dns_label, conflicts_with = "dir")]
    namespace: Option<String>,
    /// Refresh every two seconds: redraw on a terminal, otherwise print changes
    #[arg(long, short)]
    watch: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    terminal: TerminalArgs,
}

pub(super) fn run(args: StatusArgs, global: &Global) -> Result<(), Failure> {
    block_on(async {
        let (clusters, mut unread) = (Kubeconfig::new(INSTALLER_MANAGER, global).cached(), Vec::new());
        let rows = look(&args, &clusters, &mut unread).await?;
        if rows.is_empty() && unread.is_empty() {
            let asked = [("name", &args.package), ("cell", &args.cell), ("namespace", &args.namespace)];
            warn_of_none(global, "package", &asked.map(|(filter, name)| (filter, name.as_deref())));
        }
        match args.output.output {
            _ if args.watch => return watch(&args, &clusters, rows, unread, global).await,
            Output::Json => report::print(&printable::json(&serde_json::to_string(&rows)?))?,
            Output::Text => report::print(&page(&rows))?,
        }
        if unread.is_empty() { Ok(()) } else { Err(failed(unread.join("\n"))) }
    })
}

async fn look(args: &StatusArgs, clusters: &dyn Clusters, unread: &mut Vec<String>) -> Result<Vec<Row>, Failure> {
    let filter = Filter { package: args.package.as_deref(), cell: args.cell.as_deref() };
    match &args.dir {
        Some(root) => status::of_tree(clusters, root, args.env.as_deref(), filter, unread).await,
        None => status::of_cluster(&clusters.connect(clusters.named()).await?, args.namespace.as_deref(), filter).await,
    }
}

fn page(rows: &[Row]) -> String {
    if rows.is_empty() { "no package was found".to_owned() } else { text::page(rows, Timestamp::now(), width()) }
}

async fn watch(
    args: &StatusArgs,
    clusters: &dyn Clusters,
    mut rows: Vec<Row>,
    mut unread: Vec<String>,
    global: &Global,
) -> Result<(), Failure> {
    let screen = args.terminal.screen(global).filter(|_| args.output.output == Output::Text);
    let (mut shown, mut said) = (Vec::new(), Vec::new());
    loop {
        for trouble in unread.iter().filter(|trouble| !said.contains(*trouble)) {
            let text = printable::printable(&format!("trying again: {trouble}"));
            screen.as_ref().map_or_else(|| report::complain(&text), |screen| screen.say(&text));
        }
        match &screen {
            Some(screen) => draw(screen, &rows),
            None => tell(&overview::changes(&shown, &rows), args.output.output)?,
        }
        (shown, said) = (rows.clone(), std::mem::take(&mut unread));
        tokio::time::sleep(WATCH_INTERVAL).await;
        match look(args, clusters, &mut unread).await {
            Ok(fresh) => rows = fresh,
            Err(failure) => unread.push(reason(&failure)),
        }
    }
}

fn draw(screen: &Screen, rows: &[Row]) {
    let mut lines: Vec<String> = page(rows).lines().map(str::to_owned).collect();
    let room = usize::from(screen::size().rows) - 1;
    if lines.len() > room {
        let more = lines.split_off(room - 1).len();
        lines.push(format!("… and {more} more lines"));
    }
    screen.show(lines);
}

fn tell(changed: &[Row], output: Output) -> Result<(), Failure> {
    match output {
        Output::Text if changed.is_empty() => Ok(()),
        Output::Text => report::print(&page(changed)),
        Output::Json => {
            changed.iter().try_for_each(|row| report::print(&printable::json(&serde_json::to_string(row)?)))
        }
    }
}
