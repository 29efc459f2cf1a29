//! `cluster usage`. Shell.

use bko_base::quantity::size;
use bko_base::{printable, table};
use bko_engine::cli::{Global, Output, OutputArgs, block_on, connect, report};
use clap::Args;

use crate::api::Connection;
use crate::monitoring::api::GET_CLUSTER_USAGE;
use crate::monitoring::ops::usage_report::{ClusterUsage, UsageAmounts, UsageTotal};
use crate::ops::{Outcome, settings};

#[derive(Args)]
pub(crate) struct UsageArgs {
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(args: &UsageArgs, global: &Global) -> Outcome {
    let usage = block_on(read(global))?;
    if args.output.output == Output::Json { report::print_json(&usage) } else { report::print(&tables(&usage)) }
}

async fn read(global: &Global) -> Outcome<ClusterUsage> {
    let client = connect::connect(global).await?;
    // This gives a clear error in a cluster without apps.
    settings(client.clone()).await?;
    Connection::Cluster(client).call(GET_CLUSTER_USAGE).send().await
}

fn cells(amounts: UsageAmounts) -> [String; 3] {
    let all = [amounts.disk_bytes, amounts.memory_bytes, amounts.reserved_memory_bytes];
    all.map(|bytes| bytes.map_or_else(|| "-".into(), size))
}

fn totals(head: &str, all: &[UsageTotal]) -> String {
    let rows = all.iter().map(|total| {
        let [disk, memory, reserved] = cells(total.amounts);
        [total.name.clone(), disk, memory, reserved]
    });
    table::plain([head, "DISK", "MEMORY", "RESERVED MEMORY"], rows)
}

fn tables(usage: &ClusterUsage) -> String {
    let disks = usage.disks.iter().map(|disk| {
        let percent = disk.used_bytes.saturating_mul(100) / disk.capacity_bytes.max(1);
        [disk.node.clone(), size(disk.capacity_bytes), format!("{} ({percent}%)", size(disk.used_bytes))]
    });
    let items = usage.items.iter().map(|item| {
        let [disk, memory, reserved] = cells(item.amounts);
        let [project, command] = [&item.project, &item.command].map(|text| text.as_deref().unwrap_or("-").to_owned());
        [item.kind.clone(), project, item.name.clone(), disk, memory, reserved, command]
    });
    let notes = usage.notes.iter().map(|note| format!("Note: {}\n", printable::line(note, 500)));
    let parts = [
        table::plain(["NODE", "DISK", "USED"], disks),
        totals("KIND", &usage.kinds),
        totals("PROJECT", &usage.projects),
        table::plain(["KIND", "PROJECT", "NAME", "DISK", "MEMORY", "RESERVED", "TO FREE IT"], items),
        String::from_iter(notes),
    ];
    parts.join("\n\n")
}
