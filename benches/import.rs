//! `app init` of a large Compose project, beside that of a tenth of it. A ratio of ten is linear growth.

#![expect(clippy::disallowed_methods, reason = "a benchmark reads the clock and writes files")]

use std::process::{Command, ExitCode};
use std::time::Instant;

use anyhow::Result;
use bko_testkit::bench::report::{self, Table};
use bko_testkit::executable::executable;
use bko_testkit::service::finish;

/// The names and the texts of the files of a project that has so many of something.
type Input = fn(u64) -> Vec<(String, String)>;

const WORK: [(&str, u64, Input); 4] = [
    ("services with 20 variables each", 60, services),
    ("included projects", 60, included),
    ("variables of an env file", 1000, env_file),
    ("secrets of an env file", 1000, secrets),
];

fn main() -> ExitCode {
    report::exit(futures::executor::block_on(measure()))
}

async fn measure() -> Result<()> {
    let mut table = Table::new("import");
    for (work, count, input) in WORK {
        let few = (count / 10 / report::divisor()).max(1);
        let counts = [few * 10, few];
        let side = async |side: usize| seconds(input(counts[side]));
        let (work, peer) = (format!("{} {work}", counts[0]), format!("{few} of them"));
        table.compare(5, side, |table, [large, small]| table.row(&work, "s", large, &peer, small)).await?;
    }
    table.print();
    Ok(())
}

/// It has a volume, and the addresses of other services.
fn service(number: u64, count: u64) -> String {
    let variables = String::from_iter((0..20).map(|at| format!("      V{at}: http://s{}:80\n", at % count)));
    format!("  s{number}:\n    image: s{number}\n    volumes: [./d{number}:/data]\n    environment:\n{variables}")
}

fn services(count: u64) -> Vec<(String, String)> {
    let all = String::from_iter((0..count).map(|number| service(number, count)));
    vec![("compose.yaml".into(), format!("services:\n{all}"))]
}

fn included(count: u64) -> Vec<(String, String)> {
    let file = |number| (format!("{number}.yaml"), format!("services:\n{}", service(number, count)));
    let entries = String::from_iter((0..count).map(|number| format!("  - {number}.yaml\n")));
    (0..count).map(file).chain([("compose.yaml".into(), format!("include:\n{entries}"))]).collect()
}

fn with_env_file(lines: String) -> Vec<(String, String)> {
    let compose = "services: {app: {image: app, env_file: app.env}}";
    vec![("compose.yaml".into(), compose.into()), ("app.env".into(), lines)]
}

fn env_file(count: u64) -> Vec<(String, String)> {
    with_env_file((0..count).map(|number| format!("V{number}=v{number}\n")).collect())
}

fn secrets(count: u64) -> Vec<(String, String)> {
    with_env_file((0..count).map(|number| format!("V{number}_PASSWORD=Secret-{number}\n")).collect())
}

/// The time of a whole process that writes `shpyrd.yaml`.
fn seconds(files: Vec<(String, String)>) -> Result<f64> {
    let folder = tempfile::tempdir()?;
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text)?;
    }
    let mut command = Command::new(executable()?);
    command.args(["app", "init", "shop"]).current_dir(folder.path());
    let begun = Instant::now();
    finish(&mut command)?;
    Ok(begun.elapsed().as_secs_f64())
}
