//! The rows of connections, bulk and added latency.

use std::num::NonZeroU64;

use anyhow::{Context, Result};

use crate::options::Part;
use crate::proxy::Running;
use crate::table::Better::{Higher, Lower};
use crate::table::{Table, counted};
use crate::wire::{DOWN, UP};
use crate::{Bench, bulk, driver, namespace};

/// Shares of the highest rate, in percent.
const LOADS: [f64; 3] = [20.0, 50.0, 80.0];

/// Connections and bulk, with every socket on this congestion control.
pub(crate) fn measure(bench: &Bench, congestion: &str) -> Result<String> {
    let (options, mut table) = (&bench.options, Table::new(&bench.proxies));
    namespace::set_congestion(congestion)?;
    for round in 0..options.rounds {
        eprintln!("on {congestion}: round {} of {}", round + 1, options.rounds);
        let running = bench.start_all()?;
        if options.has(Part::Connections) {
            connections(bench, &running, round, &mut table)?;
        }
        if options.has(Part::Bulk) {
            bytes(bench, &running, round, &mut table)?;
        }
    }
    namespace::set_congestion(&bench.congestion)?;
    Ok(table.render(&format!(
        "**All on {congestion}{}.** {} of {:?} a figure. A connection is connect, hello, answer and an\n\
         orderly close; its latency ends with the answer. Bulk counts until the last byte has arrived.",
        if congestion == bench.congestion { ", the system's" } else { "" },
        counted(options.rounds, "round"),
        options.span(),
    )))
}

fn connections(bench: &Bench, running: &[Running], round: usize, table: &mut Table<'_>) -> Result<()> {
    for (width, row) in [(1, "one by one"), (32, "32 at once")] {
        for (column, proxy) in bench.turns(round) {
            let load = || driver::for_time(running[column].port, width, bench.options.span());
            let (served, cpu) = running[column].timed(load).with_context(|| format!("{}, {row}", proxy.name))?;
            table.put(&format!("{row}: conn/s"), Higher, column, served.rate());
            table.put(&format!("{row}: p50, µs"), Lower, column, served.percentile(50));
            table.put(&format!("{row}: p99, µs"), Lower, column, served.percentile(99));
            table.put(&format!("{row}: CPU µs/conn"), Lower, column, cpu.map(|cpu| cpu * 1e6 / served.count()));
        }
    }
    Ok(())
}

fn bytes(bench: &Bench, running: &[Running], round: usize, table: &mut Table<'_>) -> Result<()> {
    for count in [1, 8, 64] {
        for (direction, word) in [(UP, "up"), (DOWN, "down")] {
            let row = format!("{} {word}", counted(count, "stream"));
            // Many streams fill many buffers, which take the rest of the time to drain.
            let time = bench.options.span().mul_f64(if count == 64 { 0.5 } else { 0.85 });
            for (column, proxy) in bench.turns(round) {
                let moved = bulk::measure(&running[column], direction, count, time);
                let moved = moved.with_context(|| format!("{}, {row}", proxy.name))?;
                table.put(&format!("{row}: Gbit/s"), Higher, column, moved.gbit_per_second);
                table.put(&format!("{row}: CPU s/GiB"), Lower, column, moved.cpu_per_gib);
            }
        }
    }
    Ok(())
}

/// Every proxy gets the same rates: shares of its own highest would punish a fast one.
pub(crate) fn latency(bench: &Bench) -> Result<String> {
    let (options, direct, mut table) = (&bench.options, bench.direct()?, Table::new(&bench.proxies));
    let running = bench.start_all()?;
    let mut highest = f64::INFINITY;
    for (column, proxy) in bench.turns(0) {
        let served = driver::for_time(running[column].port, 32, options.span()).context(proxy.name.clone())?;
        highest = highest.min(served.rate());
    }
    // The usual slack of 50 µs would bunch the connections. Children would inherit this one, so it ends here.
    rustix::thread::set_current_timer_slack(NonZeroU64::new(1))?;
    for round in 0..options.rounds {
        eprintln!("latency: round {} of {}", round + 1, options.rounds);
        for load in LOADS {
            let mut percentiles = vec![[0.0; 2]; running.len()];
            for (column, proxy) in bench.turns(round) {
                let served = driver::at_rate(running[column].port, highest * load / 100.0, options.span());
                let served = served.with_context(|| format!("{}, at {load}%", proxy.name))?;
                percentiles[column] = [served.percentile(50), served.percentile(99)];
            }
            for (column, own) in percentiles.iter().enumerate() {
                for (number, name) in ["p50", "p99"].into_iter().enumerate() {
                    let base = if column == direct { 0.0 } else { percentiles[direct][number] };
                    table.put(&format!("at {load}%: {name}, µs"), Lower, column, own[number] - base);
                }
            }
        }
    }
    rustix::thread::set_current_timer_slack(None)?;
    Ok(table.render(&format!(
        "**Added latency** of a new connection, above that of the direct path, whose column shows its own. All get\n\
         the same evenly spaced load: shares of {highest:.0} conn/s, the highest rate of the slowest. {} of {:?}.",
        counted(options.rounds, "round"),
        options.span(),
    )))
}
