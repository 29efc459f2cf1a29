//! The rows of memory, descriptors and start. Each figure is of a fresh process.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::poller::{self, PATIENCE};
use crate::process::{self, Process, within};
use crate::proxy::{self, Kind, Proxy};
use crate::table::Better::Lower;
use crate::table::{Table, counted};
use crate::{Bench, driver};

/// The gateway closes a silent socket after 5 s.
const SILENCE: Duration = Duration::from_millis(4500);

/// What connections cost, in MiB per 10,000.
#[derive(Clone, Copy)]
struct Cost {
    in_all: f64,
    more: f64,
    slab: f64,
    /// Of one connection.
    descriptors: f64,
}

pub(crate) fn memory(bench: &Bench) -> Result<String> {
    let (rounds, mut table) = (bench.options.few_rounds(), Table::new(&bench.proxies));
    let most = proxy::most_streams().min(if bench.options.quick { 1000 } else { usize::MAX });
    // Go holds two pipes beside the two sockets of a stream.
    let of_go = most.min(proxy::most_streams() * 3 / 8);
    for round in 0..rounds {
        eprintln!("memory: round {} of {rounds}", round + 1);
        for (silent, row) in [(false, "idle"), (true, "silent")] {
            let mut costs = vec![None; bench.proxies.len()];
            for (column, proxy) in bench.turns(round) {
                let count = if proxy.kind == Kind::Go && !silent { of_go } else { most };
                costs[column] = hold(bench, proxy, count, silent).with_context(|| format!("{}, {row}", proxy.name))?;
            }
            enter(&mut table, row, &costs, bench.direct()?);
        }
    }
    let go = bench.proxies.iter().any(|proxy| proxy.kind == Kind::Go && of_go < most);
    Ok(table.render(&format!(
        "**Memory**, in MiB. Idle streams came at once and have shaken hands; silent sockets have sent nothing.\n\
         Scaled to 10,000 from {most}{}. Slab is that of the whole machine. {}.",
        if go { format!(" (idle in Go: {of_go}, for want of descriptors)") } else { String::new() },
        counted(rounds, "round"),
    )))
}

fn enter(table: &mut Table<'_>, row: &str, costs: &[Option<Cost>], direct: usize) {
    for (column, cost) in costs.iter().enumerate().filter(|(column, _)| *column != direct) {
        let slab = cost.zip(costs[direct]).map(|(own, direct)| own.slab - direct.slab);
        table.put(&format!("10,000 {row}: resident in all"), Lower, column, cost.map(|cost| cost.in_all));
        table.put(&format!("10,000 {row}: more than with none"), Lower, column, cost.map(|cost| cost.more));
        table.put(&format!("10,000 {row}: slab above direct"), Lower, column, slab);
        table.put(&format!("{row}: descriptors each"), Lower, column, cost.map(|cost| cost.descriptors));
    }
}

/// None if the machine was too busy to have all silent sockets accepted in time.
fn hold(bench: &Bench, proxy: &Proxy, count: usize, silent: bool) -> Result<Option<Cost>> {
    let running = proxy.start()?;
    let process = running.process.as_ref().unwrap_or(&bench.sink);
    settle(&bench.sink)?;
    let (resident, descriptors, slab) = (process.memory()?.resident, process.descriptors()?, process::slab()?);
    let began = Instant::now();
    let _sockets = if silent {
        let sockets = (0..count).map(|_| poller::dial(running.port)).collect::<Result<Vec<_>>>()?;
        within(SILENCE.saturating_sub(began.elapsed()), || Ok(process.descriptors()? >= descriptors + count))?;
        sockets
    } else {
        driver::streams(running.port, count)?
    };
    sleep(Duration::from_millis(50));
    let (scale, held) = (1e4 / count as f64, process.descriptors()?.saturating_sub(descriptors));
    let more = (process.memory()?.resident - resident) * scale;
    let slab = (process::slab()? - slab) * scale;
    if silent && (held < count || began.elapsed() > SILENCE) {
        eprintln!("no figure: {} held {held} of {count} silent sockets after {:.1?}", proxy.name, began.elapsed());
        return Ok(None);
    }
    Ok(Some(Cost { in_all: resident + more, more, slab, descriptors: held as f64 / count as f64 }))
}

/// Waits until the sockets of the last measurement are freed: the kernel does that late.
fn settle(sink: &Process) -> Result<()> {
    within(PATIENCE, || Ok(sink.descriptors()? < 16))?;
    within(Duration::from_millis(600), || {
        let before = process::slab()?;
        sleep(Duration::from_millis(80));
        Ok(before - process::slab()? < 0.25)
    })
    .map(drop)
}

pub(crate) fn start(bench: &Bench) -> Result<String> {
    let (rounds, mut table) = (bench.options.few_rounds(), Table::new(&bench.proxies));
    for round in 0..rounds {
        for (column, proxy) in bench.turns(round) {
            let running = proxy.start()?;
            let Some(process) = &running.process else { continue };
            sleep(bench.options.span());
            let memory = process.memory()?;
            table.put("start → first relayed answer, ms", Lower, column, running.start.as_secs_f64() * 1e3);
            table.put("idle: resident, MiB", Lower, column, memory.resident);
            table.put("idle: of that anonymous, MiB", Lower, column, memory.anonymous);
        }
    }
    let (rounds, span) = (counted(rounds, "round"), bench.options.span());
    Ok(table.render(&format!("**Start**, and memory {span:?} after the first answer. {rounds}.")))
}
