//! The gateway beside HAProxy, nginx, a Go relay and the direct path: `bench-gateway --help`.
//!
//! This process is the driver. It shares one core with the sink, which plays the daemon, and gives the
//! other core to the proxy. Tables go to standard output, progress goes to standard error.

#![expect(
    clippy::disallowed_methods,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a benchmark reads clocks, files and the environment, and prints what it found"
)]

mod api;
mod bulk;
mod driver;
mod footprint;
mod namespace;
mod netem;
mod options;
mod poller;
mod process;
mod proxy;
mod sink;
mod speed;
mod syscalls;
mod table;
mod tls;
mod wire;

use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, Result};

use crate::options::{Options, Part};
use crate::process::Process;
use crate::proxy::{Kind, Proxy, Running};

/// The lines between which `--write` puts the report.
const MARKS: [&str; 2] = ["<!-- bench-gateway -->\n", "<!-- /bench-gateway -->"];

/// What every part needs.
struct Bench {
    options: Options,
    /// The columns.
    proxies: Vec<Proxy>,
    sink: Process,
    /// The system's congestion control.
    congestion: String,
}

impl Bench {
    fn start_all(&self) -> Result<Vec<Running>> {
        self.proxies.iter().map(Proxy::start_warm).collect()
    }

    /// Every column with its number. Another one is first in each round, so that drift favours none.
    fn turns(&self, round: usize) -> impl Iterator<Item = (usize, &Proxy)> {
        let count = self.proxies.len();
        self.proxies.iter().enumerate().cycle().skip(round % count).take(count)
    }

    fn direct(&self) -> Result<usize> {
        self.proxies.iter().position(|proxy| proxy.kind == Kind::Direct).context("the direct path is not measured")
    }
}

fn main() -> ExitCode {
    run().unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::FAILURE
    })
}

fn run() -> Result<ExitCode> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.split_first() {
        Some((first, _)) if first == sink::FLAG => sink::serve()?,
        Some((first, rest)) if first == namespace::FLAG => measure(Options::parse(rest)?)?,
        _ if arguments.iter().any(|argument| argument == "--help") => println!("{}", options::USAGE),
        _ => {
            // A mistake is told before the minutes of a run, not after them.
            if let Some(path) = Options::parse(&arguments)?.write {
                around_marks(&path)?;
            }
            return namespace::enter(&arguments);
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn measure(options: Options) -> Result<()> {
    let began = Instant::now();
    namespace::furnish()?;
    let (load, core) = namespace::cores()?;
    let proxies = Proxy::all(&options, core)?;
    namespace::pin(load)?;
    api::serve()?;
    let bench = Bench { options, proxies, sink: sink::start()?, congestion: namespace::congestion()? };
    let mut sections = Vec::new();
    let mut tell = |section: String| {
        println!("{section}\n");
        sections.push(section);
    };
    tell(setting(&bench, load == core)?);
    parts(&bench, &mut tell)?;
    let write = bench.options.write.clone();
    if bench.options.has(Part::Tls) {
        tell(tls::check(bench)?);
    }
    eprintln!("done in {} s", began.elapsed().as_secs());
    let Some(path) = write else { return Ok(()) };
    let (before, after) = around_marks(&path)?;
    let text = format!("{before}{}\n{}\n\n{}{after}", MARKS[0], sections.join("\n\n"), MARKS[1]);
    std::fs::write(&path, text).with_context(|| format!("write {path:?}"))
}

fn parts(bench: &Bench, tell: &mut impl FnMut(String)) -> Result<()> {
    let has = |part| bench.options.has(part);
    if has(Part::Connections) || has(Part::Bulk) {
        tell(speed::measure(bench, &bench.congestion)?);
        if bench.congestion != "reno" {
            tell(speed::measure(bench, "reno")?);
        }
    }
    if has(Part::Latency) {
        tell(speed::latency(bench)?);
    }
    if has(Part::Memory) {
        tell(footprint::memory(bench)?);
    }
    if has(Part::Start) {
        tell(footprint::start(bench)?);
    }
    if has(Part::Syscalls) {
        tell(syscalls::measure(bench)?);
    }
    if has(Part::Netem) {
        tell(netem::measure(bench)?);
    }
    Ok(())
}

/// What was measured, and on what.
fn setting(bench: &Bench, one_core: bool) -> Result<String> {
    let processors = std::fs::read_to_string("/proc/cpuinfo")?;
    let model = processors.lines().find_map(|line| Some(line.strip_prefix("model name")?.split_once(": ")?.1));
    let mut versions: Vec<String> = bench.proxies.iter().filter_map(Proxy::version).collect();
    versions.dedup();
    let cores = if one_core {
        "Proxy, driver and sink share one core: there is no other."
    } else {
        "The proxy has one core; driver and sink share another."
    };
    Ok(format!(
        "Linux {}, {}, loopback, congestion control {}.\n{}.\n{cores}\n\
         Cells are median (min–max) of interleaved rounds. In the last column, above 1 is better for conn/s and\n\
         Gbit/s, and below 1 for all else. CPU is that of the proxy, with the kernel's work in its threads.",
        rustix::system::uname().release().to_string_lossy(),
        model.unwrap_or("unknown processor"),
        bench.congestion,
        versions.join("; "),
    ))
}

/// The text of a file before the first mark and after the second.
fn around_marks(path: &Path) -> Result<(String, String)> {
    let text = std::fs::read_to_string(path).with_context(|| format!("read {path:?}"))?;
    let parts = text.split_once(MARKS[0]).and_then(|(before, rest)| Some((before, rest.split_once(MARKS[1])?.1)));
    let (before, after) =
        parts.with_context(|| format!("{path:?} lacks the lines {:?} and {:?}", MARKS[0].trim_end(), MARKS[1]))?;
    Ok((before.to_owned(), after.to_owned()))
}
