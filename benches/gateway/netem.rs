//! Ours with each congestion control towards daemons: on plain loopback, and with delay on the way to the sink.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::process::output;
use crate::proxy::{Kind, Proxy};
use crate::table::Better::{Higher, Lower};
use crate::table::{Table, counted};
use crate::wire::{SINK_PORT, UP};
use crate::{Bench, bulk};

const CONTROLS: [&str; 4] = ["system", "reno", "bbr", "cubic"];

/// Round trips in ms: to another zone, to another region.
const ROUND_TRIPS: [u32; 2] = [2, 20];

pub(crate) fn measure(bench: &Bench) -> Result<String> {
    let ours = bench.proxies.iter().find(|proxy| proxy.kind == Kind::Ours).context("netem needs the proxy \"ours\"")?;
    let columns = CONTROLS.map(|name| ours.with(name, format!("--congestion-control={name}")));
    let (mut table, span) = (Table::new(&columns), bench.options.span());
    link(bench, &columns, ("loopback", span * 2), &mut table)?;
    let mut lacking = "";
    for round_trip in ROUND_TRIPS {
        if let Err(error) = delay(round_trip) {
            eprintln!("no delay: {error:#}");
            lacking = "\nNo link with delay was measured: `tc netem` does not work on this kernel.";
            break;
        }
        // Longer, so that slow start is a small part of it.
        link(bench, &columns, (&format!("round trip of {round_trip} ms"), span * 6), &mut table)?;
    }
    // It fails where there is nothing to remove.
    let _ = tc("qdisc del dev lo root");
    let available = std::fs::read_to_string("/proc/sys/net/ipv4/tcp_available_congestion_control").unwrap_or_default();
    Ok(table.render(&format!(
        "**Congestion control towards daemons**, one stream up. {}. The client stays on the system's, {}.\n\
         The kernel has {}; any other falls back to the system's.{lacking}",
        counted(bench.options.rounds, "round"),
        bench.congestion,
        available.trim().replace(' ', ", "),
    )))
}

fn link(bench: &Bench, columns: &[Proxy], (row, time): (&str, Duration), table: &mut Table<'_>) -> Result<()> {
    for round in 0..bench.options.rounds {
        eprintln!("{row}: round {} of {}", round + 1, bench.options.rounds);
        for (column, proxy) in columns.iter().enumerate().cycle().skip(round).take(columns.len()) {
            let moved =
                bulk::measure(&proxy.start()?, UP, 1, time).with_context(|| format!("{}, {row}", proxy.name))?;
            table.put(&format!("{row}: Gbit/s"), Higher, column, moved.gbit_per_second);
            table.put(&format!("{row}: CPU s/GiB"), Lower, column, moved.cpu_per_gib);
        }
    }
    Ok(())
}

/// Delays what goes to the sink and what comes from it, and nothing else.
fn delay(round_trip: u32) -> Result<()> {
    let _ = tc("qdisc del dev lo root");
    tc(&format!("qdisc add dev lo root handle 1: prio bands 2 priomap{}", " 0".repeat(16)))?;
    tc(&format!("qdisc add dev lo parent 1:2 netem delay {}us limit 100000", round_trip * 500))?;
    for side in ["dport", "sport"] {
        tc(&format!("filter add dev lo parent 1: protocol ip u32 match ip {side} {SINK_PORT} 0xffff flowid 1:2"))?;
    }
    Ok(())
}

fn tc(arguments: &str) -> Result<()> {
    output(Command::new("tc").args(arguments.split(' '))).map(drop)
}
