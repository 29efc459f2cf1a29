//! `make demo`: `bko-install` installs the platform on a real node, builds for a CI job, and deploys an app.
//!
//! In: `--stay` or `--screenshot FILE`. Out: each command with its output, and a table of times. The exit code is 1 if
//! the node did not start, and 2 for any other failure. IO: a sandbox, and three ports of the host's 127.0.0.1.

#![expect(clippy::disallowed_methods, reason = "the demo measures time and writes files")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "speaks to a person")]

mod dashboard;
mod ports;
mod shell;
mod steps;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Result;
use bko_testkit::{Node, sandbox};

use crate::ports::Addresses;

/// Tells `run.sh` that the machine is not at fault.
const DEMO_FAILED: u8 = 2;

/// What happens after the table of times.
enum Ending {
    Exit,
    Stay,
    Screenshot(String),
}

fn main() -> ExitCode {
    let begun = Instant::now();
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let ending = match arguments.as_slice() {
        [] => Ending::Exit,
        [flag] if flag == "--stay" => Ending::Stay,
        [flag, file] if flag == "--screenshot" => Ending::Screenshot(file.clone()),
        _ => {
            eprintln!("usage: demo [--stay | --screenshot FILE]");
            return ExitCode::from(DEMO_FAILED);
        }
    };
    sandbox::allow_listening_on_host();
    bko_testkit::enter::<Node>(|node, runtime| match runtime.block_on(run(&node, begun, ending)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(DEMO_FAILED)
        }
    })
}

async fn run(node: &Node, begun: Instant, ending: Ending) -> Result<()> {
    let addresses = Addresses::forward().await?;
    steps::prepare(node, &addresses).await?;
    let mut times = Times(vec![("start a node, and load its images", begun.elapsed())]);

    times.measure("install the platform", steps::install()).await?;
    times.measure("first CI build: a new daemon and cache", steps::first_build(node)).await?;
    times.measure("second CI build: from the cache", steps::second_build(node)).await?;
    times.measure("first deploy of an app", steps::deploy(&addresses)).await?;
    times.measure("deploy of a changed line", steps::change(&addresses)).await?;
    times.measure("rollback", steps::roll_back(&addresses)).await?;

    times.print();
    println!("\nNext: docs/apps/start.md and docs/farm/start.md take the same steps on a cluster of yours.");
    match ending {
        Ending::Exit => Ok(()),
        Ending::Stay => stay(&addresses).await,
        Ending::Screenshot(file) => dashboard::screenshot(&addresses.dashboard(), &file).await,
    }
}

/// Never returns, except with an error. The sandbox handles Ctrl-C.
async fn stay(addresses: &Addresses) -> Result<()> {
    let link = dashboard::serve_link(addresses.dashboard()).await?;
    println!("\nOpen these in a browser on this machine:\n");
    println!("  dashboard  {link}");
    println!("  app        {}", addresses.app());
    println!("\nThe first link signs you in as the administrator, so keep it to yourself. At the second, your browser");
    println!("warns of the certificate, because the platform's own authority has signed it.");
    println!("\nPress Ctrl-C to stop the node and remove it.");
    std::future::pending().await
}

/// How long each step took.
struct Times(Vec<(&'static str, Duration)>);

impl Times {
    async fn measure(&mut self, what: &'static str, step: impl Future<Output = Result<()>>) -> Result<()> {
        let begun = Instant::now();
        step.await?;
        self.0.push((what, begun.elapsed()));
        Ok(())
    }

    fn print(&self) {
        println!("\n{:<42}{:>8}", "what happened", "seconds");
        for (what, took) in &self.0 {
            println!("{what:<42}{:>8.1}", took.as_secs_f64());
        }
    }
}
