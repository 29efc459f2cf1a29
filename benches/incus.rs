//! Daemons under Incus beside daemons as processes.

#![expect(clippy::disallowed_methods, reason = "a benchmark measures time")]

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use anyhow::ensure;
use bko_testkit::bench::report;
use bko_testkit::host::{Farm, Who, cached};
use bko_testkit::incus::{Incus, state_on_disk};
use bko_testkit::tools::Tools;

use bko_testkit::bench::report::{Table, each};

const REPO: &str = "github.com/acme/shop";

const ROWS: [&str; 4] = [
    "a wake, until the daemon serves",
    "the first cached build after it",
    "a cached build on the warm daemon",
    "a build whose one step runs",
];

struct Machine {
    tools: Arc<Tools>,
}

impl bko_testkit::Tier for Machine {
    const NAME: &'static str = "local";
    const PROGRAMS: &'static [&'static str] = &["buildkitd", "buildctl", "runc", "busybox", "registry", "skopeo"];

    async fn start(tools: Arc<Tools>) -> anyhow::Result<Self> {
        bko_testkit::host::furnish(&tools)?;
        Ok(Self { tools })
    }
}

/// The milliseconds of each row. The project is at zero before, and again afterwards.
async fn round(incus: &Incus, farm: &mut Farm, number: usize) -> anyhow::Result<Vec<f64>> {
    let begun = Instant::now();
    let routed = farm.route(REPO)?;
    let mut took = vec![begun.elapsed().as_secs_f64() * 1e3];
    let (same, new) = ("/bin/busybox true".to_owned(), format!("/bin/busybox true {number}"));
    for (step, is_cached) in [(&same, true), (&same, true), (&new, false)] {
        let mut build = tokio::process::Command::from(farm.buildctl_step(&routed.endpoint, "bench", step)?);
        let begun = Instant::now();
        let printed = bko_testkit::host::printed(build.output().await?)?;
        took.push(begun.elapsed().as_secs_f64() * 1e3);
        ensure!(number == 0 || cached(&printed) == is_cached, "{printed}");
    }
    farm.complete(&routed)?;
    farm.until("the daemon has gone", |farm| Ok(farm.daemons().is_empty() && incus.instances()?.is_empty())).await?;
    Ok(took)
}

async fn measure(tools: &Tools) -> anyhow::Result<()> {
    let flags = ["--idle-seconds=1", "--adaptive-idle-max-seconds=0", "--log=warn"];
    let incus = Incus::start(tools).await?;
    let mut farms = [incus.farm(tools, &flags)?, Farm::at(tools, Who::Root, &flags, state_on_disk()?)?];
    for farm in &mut farms {
        farm.start().await?;
        round(&incus, farm, 0).await?;
    }
    let mut number = 0;
    let side = async |side: usize| {
        number += 1;
        round(&incus, &mut farms[side], number).await
    };
    let mut table = Table::new("incus");
    table
        .compare(3, side, |table, [containers, processes]| {
            for (row, work) in ROWS.iter().enumerate() {
                let [ours, theirs] = [containers, processes].map(|rounds| each(rounds, |took| took[row]));
                table.row(work, "ms", &ours, "daemons as processes", &theirs)?;
            }
            Ok(())
        })
        .await?;
    table.print();
    for farm in &mut farms {
        farm.stop().await?;
    }
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter::<Machine>(|machine, runtime| report::exit(runtime.block_on(measure(&machine.tools))))
}
