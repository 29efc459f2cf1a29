//! The row of system calls: by `perf`, which disturbs nothing, else by `strace`, which slows the proxy.

use std::io::Read;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};

use crate::namespace::SCRATCH;
use crate::poller::PATIENCE;
use crate::process::{Process, output, within};
use crate::table::Better::Lower;
use crate::table::{Table, counted};
use crate::{Bench, driver};

const EVENT: &str = "raw_syscalls:sys_enter";

/// Counts the calls of a process while a load runs.
type Counter = fn(&Process, &dyn Fn() -> Result<()>) -> Result<f64>;

pub(crate) fn measure(bench: &Bench) -> Result<String> {
    let (tool, counter): (_, Counter) = if output(Command::new("perf").args(["stat", "-e", EVENT, "true"])).is_ok() {
        ("perf", perf)
    } else if output(Command::new("strace").args(["-c", "true"])).is_ok() {
        ("strace", strace)
    } else {
        return Ok("**System calls** were not counted: neither perf nor strace works here.".to_owned());
    };
    let (rounds, mut table) = (bench.options.few_rounds(), Table::new(&bench.proxies));
    let (running, count) = (bench.start_all()?, if bench.options.quick { 100 } else { 500 });
    for round in 0..rounds {
        for (width, row) in [(1, "one by one"), (32, "32 at once")] {
            for (column, proxy) in bench.turns(round) {
                let Some(process) = &running[column].process else { continue };
                let calls = counter(process, &|| driver::for_count(running[column].port, width, count).map(drop));
                let calls = calls.with_context(|| format!("count the system calls of {}", proxy.name))?;
                table.put(row, Lower, column, calls / count as f64);
            }
        }
    }
    let rounds = counted(rounds, "round");
    Ok(table.render(&format!("**System calls** per connection, by {tool}. {rounds} of {count} connections.")))
}

fn perf(proxy: &Process, load: &dyn Fn() -> Result<()>) -> Result<f64> {
    let (file, pid) = (format!("{SCRATCH}/calls"), proxy.0.id().to_string());
    // It counts from the shell's first byte to the end of the shell's input.
    let mut command = Command::new("perf");
    command.args(["stat", "-x,", "-e", EVENT, "-o", &file, "-p", &pid, "--", "sh", "-c", "echo; read -r line; true"]);
    let mut perf = Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
    perf.0.stdout.as_mut().context("no pipe")?.read_exact(&mut [0]).context("perf did not start")?;
    load()?;
    perf.0.wait()?;
    let text = std::fs::read_to_string(file)?;
    let count = text.lines().find(|line| line.contains(EVENT)).and_then(|line| line.split(',').next()?.parse().ok());
    count.with_context(|| format!("perf tells no count: {text:?}"))
}

fn strace(proxy: &Process, load: &dyn Fn() -> Result<()>) -> Result<f64> {
    let (file, pid) = (format!("{SCRATCH}/calls"), proxy.0.id().to_string());
    let mut strace = Process::spawn(Command::new("strace").args(["-qfc", "-U", "calls", "-o", &file, "-p", &pid]))?;
    let traced = || Ok(proxy.of_threads("status")?.values().all(|status| !status.contains("TracerPid:\t0\n")));
    ensure!(within(PATIENCE, traced)?, "strace did not attach");
    load()?;
    kill_process(Pid::from_child(&strace.0), Signal::TERM)?;
    strace.0.wait()?;
    let text = std::fs::read_to_string(file)?;
    let count = text.lines().find_map(|line| line.strip_suffix("total")?.trim().parse().ok());
    count.with_context(|| format!("strace tells no count: {text:?}"))
}
