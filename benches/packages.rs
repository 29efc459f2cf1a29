//! Build, push, pull and copy of a package of 2,000 files and 200 MB, beside `oras`.
//!
//! Half of the files are random bytes and half are text. Each turn has new registries, so no blob is there before.

#![expect(clippy::disallowed_methods, reason = "a benchmark reads the clock and writes files")]

use std::fmt::Write as _;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Instant;

use anyhow::Result;
use bko_testkit::bench::report;
use bko_testkit::executable::executable;
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::{finish, program};

use bko_testkit::bench::report::{Table, each};

const FILES: u64 = 2000;
const FILE_SIZE: usize = 100_000;

/// Our arguments and those of oras. A pull ends with unpacked files, so each tool pushes what it has built.
const STEPS: [(&str, [&str; 2]); 4] = [
    ("build a package", ["pkg build source --layout layout", "push --oci-layout layout:1.0.0 source"]),
    ("push it", ["pkg push layout --registry FIRST", "cp --from-oci-layout layout:1.0.0 FIRST/NAME"]),
    ("pull and unpack it", ["pkg pull FIRST/NAME pulled", "pull FIRST/NAME --output pulled"]),
    (
        "copy it to another registry",
        [
            "pkg copy FIRST/NAME SECOND/NAME --plain-http SECOND",
            "cp --recursive --to-plain-http FIRST/NAME SECOND/NAME",
        ],
    ),
];

/// All steps of one tool.
#[derive(Debug, Default)]
struct Turn {
    seconds: Vec<f64>,
    /// The peak of any step.
    mebibytes: f64,
    /// Of what it has built.
    megabytes: f64,
}

fn main() -> ExitCode {
    report::exit(futures::executor::block_on(measure()))
}

async fn measure() -> Result<()> {
    let (work, mut table) = (tempfile::tempdir()?, Table::new("packages"));
    source(&work.path().join("source"), FILES / report::divisor())?;
    let side = async |side: usize| turn(side, work.path());
    table
        .compare(3, side, |table, [ours, theirs]| {
            let mut row = |work: &str, unit: &str, figure: &dyn Fn(&Turn) -> f64| {
                table.row(work, unit, &each(ours, figure), "oras", &each(theirs, figure))
            };
            for (step, (work, _)) in STEPS.iter().enumerate() {
                row(work, "s", &|turn| turn.seconds[step])?;
            }
            row("its size", "MB", &|turn| turn.megabytes)?;
            row("the peak of memory in these steps", "MiB", &|turn| turn.mebibytes)
        })
        .await?;
    table.print();
    Ok(())
}

fn turn(side: usize, work: &Path) -> Result<Turn> {
    let tool = if side == 0 { executable()? } else { program("oras").get_program().into() }.canonicalize()?;
    let (first, second) = (Registry::start(Kind::Distribution2)?, Registry::start(Kind::Referrers)?);
    let (folder, mut turn) = (tempfile::tempdir_in(work)?, Turn::default());
    finish(Command::new("cp").args(["-al", "../source", "."]).current_dir(&folder))?;
    for (_, lines) in STEPS {
        let line = lines[side].replace("FIRST", &first.prefix()).replace("SECOND", &second.host());
        let mut timed = program("time");
        timed.args(["--format=%M", "--output=peak"]).arg(&tool);
        timed.args(line.replace("NAME", "bench/large:1.0.0").split(' '));
        let begun = Instant::now();
        finish(timed.current_dir(&folder).envs(first.environment()))?;
        turn.seconds.push(begun.elapsed().as_secs_f64());
        let kibibytes: f64 = std::fs::read_to_string(folder.path().join("peak"))?.trim().parse()?;
        turn.mebibytes = turn.mebibytes.max(kibibytes / 1024.0);
    }
    for blob in std::fs::read_dir(folder.path().join("layout/blobs/sha256"))? {
        turn.megabytes += blob?.metadata()?.len() as f64 / 1e6;
    }
    Ok(turn)
}

fn source(folder: &Path, files: u64) -> Result<()> {
    let manifest = "apiVersion: datakit.infoblox.dev/v1alpha1\nkind: Transform\n\
        metadata: {name: large, namespace: bench, version: 1.0.0}\nspec: {runtime: generic-go, mode: semantic}\n";
    std::fs::create_dir_all(folder.join("semantic"))?;
    std::fs::create_dir_all(folder.join("data"))?;
    std::fs::write(folder.join("dk.yaml"), manifest)?;
    std::fs::write(folder.join("semantic/model.yaml"), "cubes: []\n")?;
    let mut random = fastrand::Rng::with_seed(1);
    for number in 2..files {
        let (mut bytes, mut text) = (vec![0; FILE_SIZE], String::new());
        if number % 2 == 0 {
            random.fill(&mut bytes);
        } else {
            while text.len() < FILE_SIZE {
                writeln!(text, "order-{},customer-{},shipped,EUR", random.u32(..), random.u16(..))?;
            }
            bytes = text.into_bytes();
        }
        std::fs::write(folder.join(format!("data/{number:04}")), bytes)?;
    }
    Ok(())
}
