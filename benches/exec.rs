//! What `bko-install exec` costs: `docker build` through it, beside the same build by `bko-install build`.

#![expect(clippy::disallowed_methods, reason = "a benchmark measures time")]

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Result, ensure};
use bko_testkit::bench::report;
use bko_testkit::host::{self, Farm, PROGRAMS, ROOM, Who, cached};
use bko_testkit::process::combined_output;
use bko_testkit::tools::Tools;

use bko_testkit::bench::report::{Table, in_turn};
use bko_testkit::workstation::Workstation;

/// The verb of each side, and what follows its routing options.
const SIDES: [(&str, &[&str]); 2] = [("exec", &["--", "docker", "build"]), ("build", &["--load"])];

struct Machine {
    tools: Arc<Tools>,
}

impl bko_testkit::Tier for Machine {
    const NAME: &'static str = "local";
    const PROGRAMS: &'static [&'static str] =
        &["buildkitd", "buildctl", "buildx", "rootlesskit", "runc", "busybox", "python3"];

    async fn start(tools: Arc<Tools>) -> Result<Self> {
        host::furnish(&tools)?;
        Ok(Self { tools })
    }
}

/// Builds and loads the image, whose step runs again for each new `word`. Returns the milliseconds and the output.
async fn build(farm: &Farm, user: &Workstation, side: usize, word: usize) -> Result<(f64, String)> {
    let (verb, arguments) = SIDES[side];
    let mut command = user.command(&Path::new(PROGRAMS).join("bko-install"));
    command.args([verb, "--repo=github.com/acme/shop", "--state-dir"]).arg(&farm.state).args(arguments);
    command.arg(format!("--build-arg=WORD={word}")).args(["--tag=shop:1", "."]);
    let begun = Instant::now();
    let said = combined_output(command).await?;
    let took = begun.elapsed().as_secs_f64() * 1e3;
    ensure!(user.take_loaded()? == "shop:1\n", "{verb} loaded no image:\n{said}");
    Ok((took, said))
}

async fn measure(tools: &Tools) -> Result<()> {
    let mut farm = Farm::up(tools, Who::Root, &["--log=warn"]).await?;
    let user = Workstation::new(tools, Path::new(ROOM).join("user")).await?;
    // This round starts the daemon, and sends it the context of each side.
    in_turn::<2, _>(1, async |side| Ok(build(&farm, &user, side, 0).await?.0)).await?;
    let (mut table, mut word) = (Table::new("exec"), 0);
    for (work, is_cached) in [("a cached build", true), ("a build with a changed step", false)] {
        let side = async |side: usize| {
            word += usize::from(!is_cached);
            let (took, said) = build(&farm, &user, side, word).await?;
            ensure!(cached(&said) == is_cached, "{work}:\n{said}");
            anyhow::Ok(took)
        };
        let peer = "`bko-install build --load`";
        table
            .compare(9, side, |table, [through_exec, direct]| table.row(work, "ms", through_exec, peer, direct))
            .await?;
    }
    table.print();
    farm.stop().await
}

fn main() -> ExitCode {
    bko_testkit::enter::<Machine>(|machine, runtime| report::exit(runtime.block_on(measure(&machine.tools))))
}
