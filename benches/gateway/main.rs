//! The gateway beside HAProxy, nginx and a Go relay. It needs root, for a network namespace.
//!
//! This process is the driver. It shares one core with the sink, which plays the daemon, and gives the
//! other core to the proxy. Unlike the other benches it is optimised, since it must not be the limit.

#![expect(clippy::disallowed_methods, reason = "a benchmark reads clocks, files and the environment")]
#![allow(clippy::print_stderr, reason = "speaks to a person")]

mod api;
mod bulk;
mod driver;
mod namespace;
mod poller;
mod process;
mod proxy;
mod sink;
mod wire;

use std::path::Path;
use std::pin::pin;
use std::process::ExitCode;
use std::task::{Poll, Waker};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bko_testkit::bench::report;

use crate::proxy::Proxy;
use crate::wire::{DOWN, SINK_PORT, UP};
use bko_testkit::bench::report::{Table, each, median};

/// How long each load lasts.
const SPAN: Duration = Duration::from_millis(500);

/// Connections under way at once.
const WIDTH: usize = 32;

/// One proxy in one round. Memory is in MiB.
#[derive(Debug)]
struct Figures {
    up: f64,
    down: f64,
    connections: f64,
    memory: f64,
    /// Scaled to 10,000.
    memory_with_streams: f64,
}

fn round(proxy: &Proxy) -> Result<Figures> {
    let (process, port) = (proxy.start()?, proxy.port);
    sleep(SPAN);
    let memory = process.resident()?;
    let streams = driver::streams(port, proxy.streams / report::divisor() as usize)?;
    let memory_with_streams = memory + (process.resident()? - memory) * 1e4 / streams.len() as f64;
    drop((process, streams));
    let _fresh = proxy.start()?;
    // The kernel frees sockets late, and the first connections cause page faults.
    sleep(SPAN);
    driver::for_count(port, WIDTH, 128)?;
    let connections = driver::for_time(port, WIDTH, SPAN)?;
    let (up, down) = (bulk::measure(port, UP, SPAN)?, bulk::measure(port, DOWN, SPAN)?);
    Ok(Figures { up, down, connections, memory, memory_with_streams })
}

fn measure() -> Result<()> {
    let executable = std::env::var_os("BKO_EXECUTABLE").context("BKO_EXECUTABLE names no executable")?;
    namespace::furnish()?;
    let (load, core) = namespace::cores()?;
    let proxies = Proxy::all(Path::new(&executable), core)?;
    namespace::pin(load)?;
    api::serve()?;
    let _sink = sink::start()?;
    let (connections, up) = (driver::for_time(SINK_PORT, WIDTH, SPAN)?, bulk::measure(SINK_PORT, UP, SPAN)?);
    eprintln!("without a proxy: {connections:.0} connections a second, {up:.1} Gbit/s");
    let side = async |side: usize| round(&proxies[side]).context(proxies[side].name);
    let rows = |table: &mut Table, [ours, peers @ ..]: &[Vec<Figures>; 5]| -> Result<()> {
        let mut row = |work, unit, more_is_better: bool, figure: fn(&Figures) -> f64| {
            let rank = |figures: &[f64]| if more_is_better { -median(figures) } else { median(figures) };
            let peers = proxies[1..].iter().zip(peers).map(|(proxy, rounds)| (proxy.name, each(rounds, figure)));
            let (peer, theirs) = peers.min_by(|a, b| rank(&a.1).total_cmp(&rank(&b.1))).context("no peer")?;
            table.row(work, unit, &each(ours, figure), peer, &theirs)
        };
        row("one stream to a daemon", "Gbit/s", true, |it| it.up)?;
        row("one stream from a daemon", "Gbit/s", true, |it| it.down)?;
        row("new connections a second, 32 at once", "", true, |it| it.connections)?;
        row("memory without a stream", "MiB", false, |it| it.memory)?;
        row("memory with 10,000 idle streams", "MiB", false, |it| it.memory_with_streams)
    };
    let mut table = Table::new("gateway");
    blocking(table.compare(5, side, rows))?;
    table.print();
    Ok(())
}

/// This program has no runtime, and its futures block until they are done.
fn blocking<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    match pin!(work).poll(&mut std::task::Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => bail!("a measurement waits for a runtime"),
    }
}

fn main() -> ExitCode {
    report::exit(match std::env::args().nth(1).as_deref() {
        Some(sink::FLAG) => sink::serve(),
        Some(namespace::FLAG) => measure(),
        _ => namespace::enter(),
    })
}
