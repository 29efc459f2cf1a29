//! Build, push, pull and copy of a package of 2,000 files and 200 MB, beside `oras` and `skopeo`: `make bench`.
//!
//! Half of the files are random bytes and half are text. Each tool gets fresh registries, so no blob is there
//! before. Prints the medians of `BKO_RUNS` runs (3) as a table; `BKO_FILES` sets another number of files.

#![expect(clippy::disallowed_methods, reason = "a benchmark reads files and the environment")]
#![allow(clippy::print_stdout, reason = "speaks to a person")]

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};
use bko_testkit::executable::executable;
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::{finish, program};

const FILE_SIZE: usize = 100_000;
const TOOLS: [&str; 3] = ["bko-install", "oras", "skopeo"];

/// Each step's arguments for each tool; empty where a tool cannot do it. A pull ends with unpacked files, so each
/// tool pushes what it has built. skopeo neither packs nor unpacks: it pushes our layout.
const STEPS: [(&str, [&str; 3]); 5] = [
    ("build", ["pkg build source --layout layout", "push --oci-layout layout:1.0.0 source", ""]),
    (
        "push",
        [
            "pkg push layout --registry FIRST",
            "cp --from-oci-layout layout:1.0.0 FIRST/NAME",
            "copy oci:../bko-install/layout docker://FIRST/NAME",
        ],
    ),
    ("pull and unpack", ["pkg pull FIRST/NAME pulled", "pull FIRST/NAME --output pulled", ""]),
    ("pull to a layout", ["", "cp --to-oci-layout FIRST/NAME fetched", "copy docker://FIRST/NAME oci:fetched"]),
    (
        "copy",
        [
            "pkg copy FIRST/NAME SECOND/NAME --plain-http SECOND",
            "cp --recursive --to-plain-http FIRST/NAME SECOND/NAME",
            "copy --dest-tls-verify=false docker://FIRST/NAME docker://SECOND/NAME",
        ],
    ),
];

/// Wall and processor time in seconds, and peak memory in MiB.
type Sample = [f64; 3];

fn main() -> Result<()> {
    let number = |name, default| std::env::var(name).map_or(Ok(default), |text| text.parse::<usize>()).context(name);
    let mut samples: [[Vec<Sample>; 3]; 5] = Default::default();
    for _ in 0..number("BKO_RUNS", 3)? {
        let work = tempfile::tempdir()?;
        source(&work.path().join("source"), number("BKO_FILES", 2000)?)?;
        for (tool, name) in TOOLS.into_iter().enumerate() {
            let (first, second) = (Registry::start(Kind::Distribution2)?, Registry::start(Kind::Referrers)?);
            let folder = work.path().join(name);
            std::fs::create_dir(&folder)?;
            finish(Command::new("cp").args(["-al", "../source", "."]).current_dir(&folder))?;
            for (step, (_, lines)) in STEPS.iter().enumerate().filter(|(_, (_, lines))| !lines[tool].is_empty()) {
                let line = lines[tool].replace("FIRST", &first.prefix()).replace("SECOND", &second.host());
                samples[step][tool].push(measure(name, &line.replace("NAME", "bench/large:1.0.0"), &folder, &first)?);
            }
        }
    }
    println!("| Step | Tool | Wall, s | CPU, s | Peak memory, MiB |\n|---|---|---|---|---|");
    for ((step, _), tools) in STEPS.iter().zip(&samples) {
        for (tool, runs) in TOOLS.iter().zip(tools).filter(|(_, runs)| !runs.is_empty()) {
            println!("| {step} | {tool} | {:.2} | {:.2} | {:.0} |", median(runs, 0), median(runs, 1), median(runs, 2));
        }
    }
    Ok(())
}

fn source(folder: &Path, files: usize) -> Result<()> {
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

fn measure(tool: &str, arguments: &str, folder: &Path, registry: &Registry) -> Result<Sample> {
    let path = if tool == TOOLS[0] { executable()? } else { program(tool).get_program().into() };
    let mut timed = program("time");
    timed.args(["--format=%e %U %S %M", "--output=time"]).arg(path.canonicalize()?).args(arguments.split(' '));
    finish(timed.current_dir(folder).envs(registry.environment()))?;
    let said = std::fs::read_to_string(folder.join("time"))?;
    let numbers: Vec<f64> = said.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
    let [wall, user, system, kibibytes] = numbers[..] else { anyhow::bail!("time said {said:?}") };
    Ok([wall, user + system, kibibytes / 1024.0])
}

fn median(runs: &[Sample], column: usize) -> f64 {
    let mut values: Vec<f64> = runs.iter().map(|run| run[column]).collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
