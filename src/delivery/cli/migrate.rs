//! `bko-install migrate`.

use std::time::Duration;

use bko_base::names::{dns_label, object_name};
use bko_base::printable;
use bko_delivery_core::migrations::survey::{self, Survey};
use bko_delivery_core::migrations::view::{self, Row};
use bko_engine::cli::connect::connect;
use bko_engine::cli::{Examples as _, Global, Output, OutputArgs, report};
use bko_sql_core::history::Tool;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use clap::{Args, Subcommand};
use kube::Client;

use super::cell::inspect::cell_name;
use super::{block_on, notifier, warn_of_none, width};
use crate::ops::migrations::{self, Decision, Filter, Takeover};
use crate::ops::{Code, Failure, cells, usage};

/// The verbs.
#[derive(Debug, Subcommand)]
pub enum MigrateCommand {
    /// Show what is applied, by whom, and why the rest is not
    #[command(examples = [
        "migrate status --cell c0  # The migrations of one cell",
        "migrate status -n dk-c0 --refresh  # Have the ledgers read first",
    ])]
    Status(ViewArgs),
    /// Print the statements that are left to run; exit with 3 if there are any
    Plan(ViewArgs),
    /// Record an edited or renamed migration as the one that ran, without running it
    Accept {
        /// Name of the migration's object
        #[arg(value_parser = object_name)]
        name: String,
        /// Where it is, and why
        #[command(flatten)]
        args: DecisionArgs,
    },
    /// Tell the outcome of a statement that the controller cannot find out
    #[command(group = clap::ArgGroup::new("outcome").required(true))]
    Resolve {
        /// Name of the migration's object
        #[arg(value_parser = object_name)]
        name: String,
        /// The statement took effect: go on after it
        #[arg(long, group = "outcome")]
        applied: bool,
        /// The statement left nothing behind: run it again
        #[arg(long, group = "outcome")]
        failed: bool,
        /// Where it is, and why
        #[command(flatten)]
        args: DecisionArgs,
    },
    /// Record all migrations up to an order as applied, for a database that has their schema
    #[command(mut_arg("reason", |it| it.required(false).required_unless_present("dry_run").default_value_if("dry_run", "true", "")))]
    Baseline {
        /// The highest order that the database has
        #[arg(required_unless_present_any = ["from", "none"], conflicts_with_all = ["from", "table", "dry_run"])]
        order: Option<i64>,
        /// The database has none of these migrations: run them all, although another tool's table has rows
        #[arg(long, conflicts_with_all = ["order", "from", "table", "dry_run"])]
        none: bool,
        /// Another tool's table, which tells the order
        #[command(flatten)]
        takeover: TakeoverArgs,
        /// Where it is, and why
        #[command(flatten)]
        args: DecisionArgs,
    },
}

/// Options of `migrate status` and `migrate plan`.
#[derive(Debug, Args)]
pub struct ViewArgs {
    /// Only this namespace [default: all]
    #[arg(long, short, value_parser = dns_label)]
    namespace: Option<String>,
    /// Have the controller read the ledgers and compare the hosts first; it applies what a ledger lacks
    #[arg(long)]
    refresh: bool,
    #[command(flatten)]
    common: Common,
}

/// Options of a decision.
#[derive(Debug, Args)]
pub struct DecisionArgs {
    /// Namespace of the migration [default: the context's]
    #[arg(long, short, value_parser = dns_label)]
    namespace: Option<String>,
    /// Why; the ledger keeps it with your name
    #[arg(long)]
    reason: String,
    #[command(flatten)]
    common: Common,
}

/// Options of `migrate baseline` that stand for an order.
#[derive(Debug, Args)]
pub struct TakeoverArgs {
    /// Take the order from the table of the tool that has migrated the database so far
    #[arg(long, value_name = "TOOL", value_parser = PossibleValuesParser::new(Tool::ALL.map(Tool::name)).try_map(tool))]
    from: Option<Tool>,
    /// That table, if it has another name than usual
    #[arg(long, value_name = "[SCHEMA.]TABLE", requires = "from")]
    table: Option<String>,
    /// Show what would be taken as applied, and record nothing
    #[arg(long, requires = "from")]
    dry_run: bool,
}

fn tool(name: String) -> Result<Tool, &'static str> {
    Tool::ALL.into_iter().find(|tool| tool.name() == name).ok_or("it is no known tool")
}

#[derive(Debug, Args)]
struct Common {
    /// Use the namespace of this Cell
    #[arg(long, conflicts_with = "namespace", value_parser = cell_name)]
    cell: Option<String>,
    /// Only migrations of this Store
    #[arg(long)]
    store: Option<String>,
    /// Only migrations of this database
    #[arg(long)]
    database: Option<String>,
    /// How long to wait for the controller's answer
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = humantime::parse_duration)]
    timeout: Duration,
    #[command(flatten)]
    output: OutputArgs,
}

impl Common {
    fn filter<'a>(&'a self, namespace: Option<&'a str>) -> Filter<'a> {
        Filter { namespace, store: self.store.as_deref(), database: self.database.as_deref() }
    }

    fn print(&self, rows: &[Row<'_>], text: &str) -> Result<(), Failure> {
        match self.output.output {
            Output::Json => report::print(&printable::json(&serde_json::to_string(rows)?)),
            Output::Text => report::print(text),
        }
    }
}

impl MigrateCommand {
    /// Makes the namespace that of `--cell`, if that is given.
    async fn locate(&mut self, client: &Client) -> Result<(), Failure> {
        let (namespace, common) = match self {
            Self::Status(args) | Self::Plan(args) => (&mut args.namespace, &args.common),
            Self::Accept { args, .. } | Self::Resolve { args, .. } | Self::Baseline { args, .. } => {
                (&mut args.namespace, &args.common)
            }
        };
        if let Some(cell) = &common.cell {
            *namespace = Some(cells::locate(client, Some(cell), None).await?);
        }
        Ok(())
    }
}

pub(super) fn run(mut command: MigrateCommand, global: &Global) -> Result<(), Failure> {
    block_on(async {
        let client = connect(global).await?;
        command.locate(&client).await?;
        let (decision, DecisionArgs { namespace, reason, common }) = match &command {
            MigrateCommand::Status(args) => return show(&client, args, false, global).await,
            MigrateCommand::Plan(args) => return show(&client, args, true, global).await,
            MigrateCommand::Accept { name, args } => (Decision::Accept(name), args),
            MigrateCommand::Resolve { name, applied, failed, args } => {
                (Decision::Resolve(name, *applied && !failed), args)
            }
            MigrateCommand::Baseline { order: Some(order), args, .. } => (Decision::Baseline(*order), args),
            MigrateCommand::Baseline { none: true, args, .. } => return run_all(&client, args).await,
            MigrateCommand::Baseline { takeover, args, .. } => return take_over(&client, takeover, args, global).await,
        };
        let filter = common.filter(namespace.as_deref());
        let step = migrations::decide(&client, filter, decision, reason, common.timeout).await?;
        let text = format!("the ledger has your decision; {} is {}", step.name(), step.state().0);
        common.print(&[Row::of(&step)], &printable::printable(&text))
    })
}

async fn run_all(client: &Client, args: &DecisionArgs) -> Result<(), Failure> {
    let DecisionArgs { namespace, reason, common } = args;
    let first = migrations::run_all(client, common.filter(namespace.as_deref()), reason, common.timeout).await?;
    let text =
        format!("the controller has your decision, and begins with {}, which is {}", first.name(), first.state().0);
    common.print(&[Row::of(&first)], &printable::printable(&text))
}

async fn take_over(client: &Client, own: &TakeoverArgs, args: &DecisionArgs, global: &Global) -> Result<(), Failure> {
    let DecisionArgs { namespace, reason, common } = args;
    let tool = own.from.ok_or_else(|| usage("give an order, or --from"))?;
    let (filter, asked) = (common.filter(namespace.as_deref()), Survey { tool, table: own.table.clone() });
    let reason = (!own.dry_run).then_some(reason.as_str());
    let Takeover { taken, left, changed } =
        migrations::take_over(client, filter, &asked, reason, common.timeout, &notifier(global)).await?;
    let mut text: String =
        taken.iter().map(|step| format!("applied by {}: {}\n", tool.name(), survey::path(step))).collect();
    let count = taken.len();
    text += &match changed {
        true => format!("the ledger has your decision; {count} are recorded as applied, and {left} are left to run"),
        false if own.dry_run => {
            format!("dry run: {count} would be recorded as applied, and {left} would be left to run")
        }
        false => "the ledger has all of these already".to_owned(),
    };
    common.print(&taken.iter().map(Row::of).collect::<Vec<_>>(), &printable::printable(&text))
}

async fn show(client: &Client, args: &ViewArgs, is_plan: bool, global: &Global) -> Result<(), Failure> {
    let ViewArgs { namespace, refresh, common } = args;
    let filter = common.filter(namespace.as_deref());
    if *refresh {
        migrations::refresh(client, &migrations::list(client, filter).await?, common.timeout).await?;
    }
    let steps = migrations::list(client, filter).await?;
    if steps.is_empty() {
        let asked = [("namespace", filter.namespace), ("store", filter.store), ("database", filter.database)];
        warn_of_none(global, "migration", &asked);
    }
    if !is_plan {
        let rows: Vec<_> = steps.iter().map(Row::of).collect();
        return common.print(&rows, &view::table(&rows, width()));
    }
    let rows: Vec<_> = steps.iter().filter(|step| !step.is_ready()).map(Row::planned).collect();
    common.print(&rows, &view::plan(&rows))?;
    if rows.is_empty() { Ok(()) } else { Err(Failure::silent(Code::ChangesPending)) }
}
