//! `app metrics`. Shell.

use bko_apps_metrics::wire::{AppMetrics, Capacity, CpuAndMemory, MetricsQuery, NodeRoom, Traffic};
use bko_base::table;
use clap::Args;
use serde_json::json;

use crate::cli::session::{Cli, cell};
use crate::monitoring::api::{GET_APP_METRICS, GET_CAPACITY};
use crate::ops::Outcome;

/// Most letters of a sparkline.
const WIDTH: usize = 30;

#[derive(Args)]
pub(crate) struct MetricsArgs {
    #[command(flatten)]
    query: MetricsQuery,
    /// Show the capacity of the cluster's nodes instead. Requires an administrator
    #[arg(long, conflicts_with_all = ["range", "by", "mode"])]
    cluster: bool,
}

pub(crate) async fn run(cli: &Cli, args: MetricsArgs) -> Outcome {
    if args.cluster {
        let capacity = cli.connect().await?.call(GET_CAPACITY).send().await?;
        return cli.print(&capacity, &of_cluster(&capacity));
    }
    let metrics = cli.open().await?.call(GET_APP_METRICS, &[]).query(&args.query).send().await?;
    if metrics.usage.is_empty() {
        cli.say(
            "No instance has metrics yet. If one has been running for a minute, Prometheus cannot read its kubelet: \
             see prometheus.kubeletInsecureTls.",
        );
    }
    cli.print(&metrics, &of_app(&metrics))
}

/// A letter has the highest of its points. It is a dot where nothing was measured.
fn sparkline(values: impl Iterator<Item = Option<f64>>) -> String {
    const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let values = Vec::from_iter(values);
    let highest = |values: &[Option<f64>]| values.iter().flatten().copied().reduce(f64::max);
    let top = highest(&values).unwrap_or_default().max(f64::MIN_POSITIVE);
    let bar = |values| highest(values).map_or('·', |value| BARS[((value / top * 7.0).ceil() as usize).min(7)]);
    values.chunks(values.len().div_ceil(WIDTH).max(1)).map(bar).collect()
}

fn cpu(amounts: CpuAndMemory) -> String {
    cell(amounts.cpu_millis.map(|millis| format!("{millis:.0}m")))
}

fn memory(amounts: CpuAndMemory) -> String {
    cell(amounts.memory_bytes.map(|bytes| format!("{:.0}Mi", bytes / f64::from(1 << 20))))
}

fn of_app(metrics: &AppMetrics) -> String {
    let traffic = |name: &str, unit: &str, of: fn(&Traffic) -> Option<f64>| {
        let figure = of(&metrics.traffic).map_or("no data".into(), |value| format!("{value:.0}{unit}"));
        let shape = sparkline(metrics.points.iter().map(|point| of(&point.traffic)));
        [name.into(), "web".into(), figure, String::new(), shape]
    };
    let mut rows = vec![
        traffic("Requests", "", |it| it.requests.map(|count| count as f64)),
        traffic("Errors", "", |it| it.errors.map(|count| count as f64)),
        traffic("Latency p50", " ms", |it| it.p50_ms),
        traffic("Latency p95", " ms", |it| it.p95_ms),
        traffic("Latency p99", " ms", |it| it.p99_ms),
    ];
    for usage in &metrics.usage {
        let name = usage.instance.as_ref().unwrap_or(&usage.process);
        let limit = |each: String| if usage.instances > 1 { format!("{} × {each}", usage.instances) } else { each };
        let points = || usage.points.iter();
        let shape = sparkline(points().map(|it| it.cpu));
        rows.push(["CPU".into(), name.clone(), cpu(usage.used), limit(cpu(usage.limit)), shape]);
        let shape = sparkline(points().map(|it| it.memory));
        rows.push(["Memory".into(), name.clone(), memory(usage.used), limit(memory(usage.limit)), shape]);
    }
    let each = metrics.points.len().div_ceil(WIDTH).max(1);
    for release in &metrics.releases {
        let mark = format!("{}^", "·".repeat(release.point / each));
        let time = release.time.strftime("%m-%d %H:%M UTC").to_string();
        rows.push(["Release".into(), format!("v{}", release.number), time, String::new(), mark]);
    }
    let range = format!("LAST {}", json!(metrics.query.range).as_str().unwrap_or_default());
    table::plain(["METRIC", "OF", "VALUE", "LIMIT", &range], rows)
}

fn of_cluster(capacity: &Capacity) -> String {
    let row = |name: String, NodeRoom { allocatable, requested, used }| {
        [name, cpu(allocatable), cpu(requested), cpu(used), memory(allocatable), memory(requested), memory(used)]
    };
    let nodes = capacity.nodes.iter().map(|node| {
        row(format!("{}{}", node.name, if node.is_schedulable { "" } else { " (unschedulable)" }), node.room)
    });
    let head = ["NODE", "CPU", "REQUESTED", "USED", "MEMORY", "REQUESTED", "USED"];
    table::plain(head, nodes.chain([row("Total".into(), capacity.total)]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sparkline_tells_nothing_from_zero_and_hides_no_peak() {
        assert_eq!(sparkline([None, Some(0.0), Some(1.0), Some(100.0)].into_iter()), "·▁▂█");
        assert_eq!(sparkline([Some(0.0)].into_iter()), "▁");
        let long = sparkline((0..60).map(|index| Some(if index == 58 { 9.0 } else { 0.0 })));
        assert_eq!(long, format!("{}█", "▁".repeat(29)));
    }
}
