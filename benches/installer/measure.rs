//! One process: how long it takes, and what it asks.

use std::process::Command;
use std::time::{Duration, Instant};

use bko_testkit::{Cluster, process};
use jiff::Timestamp;

/// What a run took.
#[derive(Debug)]
pub(crate) struct Measured {
    pub(crate) seconds: f64,
    pub(crate) requests: usize,
}

impl Measured {
    /// Runs a command whose user agent begins with `agent`, once the control plane is idle.
    pub(crate) async fn of(cluster: &Cluster, command: Command, agent: &str) -> anyhow::Result<Self> {
        settle().await?;
        let (since, begun) = (Timestamp::now(), Instant::now());
        process::output(command).await?;
        let seconds = begun.elapsed().as_secs_f64();
        Ok(Self { seconds, requests: cluster.audit().requests_by(agent, since).await?.into_values().sum() })
    }
}

/// Waits until the control plane has nothing to do any more, for a minute at most.
async fn settle() -> anyhow::Result<()> {
    let mut before = spent()?;
    for _ in 0..120 {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let now = spent()?;
        // Hundredths of a second of half a second.
        if now.saturating_sub(before) <= 5 {
            break;
        }
        before = now;
    }
    Ok(())
}

/// Processor time of the control plane, in ticks of the kernel.
fn spent() -> anyhow::Result<u64> {
    let mut all = 0;
    for entry in std::fs::read_dir("/proc")?.flatten() {
        let Some((name, ticks)) = ticks(&entry.file_name().to_string_lossy()) else { continue };
        if ["kube-apiserver", "kube-controller", "etcd"].iter().any(|part| name.starts_with(part)) {
            all += ticks;
        }
    }
    Ok(all)
}

/// Name and processor time of a process.
fn ticks(pid: &str) -> Option<(String, u64)> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (head, rest) = stat.rsplit_once(") ")?;
    let fields = rest.split_whitespace().skip(11).take(2);
    Some((head.split_once('(')?.1.to_owned(), fields.filter_map(|field| field.parse::<u64>().ok()).sum()))
}
