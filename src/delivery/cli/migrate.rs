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
    /// Show which migrations are applied and by whom, and why the others are not
    #[command(examples = [
        "migrate status --cell c0  # The migrations of one cell",
        "migrate status -n dk-c0 --refresh  # Read the databases' ledgers first",
    ])]
    Status(ViewArgs),
    /// Print the statements that are left to run; exit with 3 if there are any
    Plan(ViewArgs),
    /// Record an edited or renamed migration as applied, without running it
    Accept {
        /// Name of the migration's object
        #[arg(value_parser = object_name)]
        name: String,
        /// Where it is, and why
        #[command(flatten)]
        args: DecisionArgs,
    },
    /// Record the outcome of a statement that the controller cannot determine
    #[command(group = clap::ArgGroup::new("outcome").required(true))]
    Resolve {
        /// Name of the migration's object
        #[arg(value_parser = object_name)]
        name: String,
        /// The statement took effect: continue after it
        #[arg(long, group = "outcome")]
        applied: bool,
        /// The statement changed nothing: run it again
        #[arg(long, group = "outcome")]
        failed: bool,
        /// Where it is, and why
        #[command(flatten)]
        args: DecisionArgs,
    },
    /// Record all migrations up to an order number as applied, for a database that already has their schema
    #[command(mut_arg("reason", |it| it.required(false).required_unless_present("dry_run").default_value_if("dry_run", "true", "")))]
    Baseline {
        /// The highest order number that the database already has
        #[arg(required_unless_present_any = ["from", "none"], conflicts_with_all = ["from", "table", "dry_run"])]
        order: Option<i64>,
        /// The database has none of these migrations: run them all, although another tool's table has rows
        #[arg(long, conflicts_with_all = ["order", "from", "table", "dry_run"])]
        none: bool,
        /// Options for reading the order number from another tool's table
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
    /// Make the controller read the ledgers and compare the hosts first; it applies the migrations that are missing
    /// from a ledger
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
    /// Reason for the decision; recorded in the ledger with your name
    #[arg(long)]
    reason: String,
    #[command(flatten)]
    common: Common,
}

/// Options of `migrate baseline` that stand for an order.
#[derive(Debug, Args)]
pub struct TakeoverArgs {
    /// Read the order number from the table of the tool that has migrated the database so far
    #[arg(long, value_name = "TOOL", value_parser = PossibleValuesParser::new(Tool::ALL.map(Tool::name)).try_map(tool))]
    from: Option<Tool>,
    /// Name of that tool's table, if it is not the default
    #[arg(long, value_name = "[SCHEMA.]TABLE", requires = "from")]
    table: Option<String>,
    /// Show what would be recorded as applied, without recording it
    #[arg(long, requires = "from")]
    dry_run: bool,
}

fn tool(name: String) -> Result<Tool, &'static str> {
    Tool::ALL.into_iter().find(|tool| tool.name() == name).ok_or("unknown migration tool")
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
    /// How long to wait for the controller to respond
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
        let text = format!("your decision is recorded in the ledger; {} is {}", step.name(), step.state().0);
        common.print(&[Row::of(&step)], &printable::printable(&text))
    })
}

async fn run_all(client: &Client, args: &DecisionArgs) -> Result<(), Failure> {
    let DecisionArgs { namespace, reason, common } = args;
    let first = migrations::run_all(client, common.filter(namespace.as_deref()), reason, common.timeout).await?;
    let text = format!(
        "the controller has received your decision, and starts with {}, which is {}",
        first.name(),
        first.state().0
    );
    common.print(&[Row::of(&first)], &printable::printable(&text))
}

async fn take_over(client: &Client, own: &TakeoverArgs, args: &DecisionArgs, global: &Global) -> Result<(), Failure> {
    let DecisionArgs { namespace, reason, common } = args;
    let tool = own.from.ok_or_else(|| usage("pass an order number, or --from"))?;
    let (filter, asked) = (common.filter(namespace.as_deref()), Survey { tool, table: own.table.clone() });
    let reason = (!own.dry_run).then_some(reason.as_str());
    let Takeover { taken, left, changed } =
        migrations::take_over(client, filter, &asked, reason, common.timeout, &notifier(global)).await?;
    let mut text: String =
        taken.iter().map(|step| format!("applied by {}: {}\n", tool.name(), survey::path(step))).collect();
    let count = taken.len();
    text += &match changed {
        true => format!(
            "your decision is recorded in the ledger; {count} are recorded as applied, and {left} are left to run"
        ),
        false if own.dry_run => {
            format!("dry run: {count} would be recorded as applied, and {left} would be left to run")
        }
        false => "the ledger already has all of these migrations".to_owned(),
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
