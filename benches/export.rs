//! `export` of many objects, beside that of a tenth as many. A ratio of ten is linear growth.

#![expect(clippy::disallowed_methods, reason = "a benchmark reads the clock and writes files")]

use std::process::{Command, ExitCode};
use std::time::Instant;

use anyhow::Result;
use bko_testkit::bench::report;
use bko_testkit::executable::executable;
use bko_testkit::service::finish;

use bko_testkit::bench::report::Table;

/// A profile that has so many of something, and the manifests of its own component.
type Input = fn(u64) -> (String, String);

const WORK: [(&str, u64, Input); 2] =
    [("client namespaces", 2000, client_namespaces), ("objects of an own component", 10_000, own_objects)];

fn main() -> ExitCode {
    report::exit(futures::executor::block_on(measure()))
}

async fn measure() -> Result<()> {
    let mut table = Table::new("export");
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

/// Each namespace gets a certificate, two Roles and two RoleBindings.
fn client_namespaces(count: u64) -> (String, String) {
    let names: Vec<String> = (0..count).map(|number| format!("team-{number}")).collect();
    (format!("values: {{certs: {{extraClientNamespaces: [{}]}}}}", names.join(", ")), String::new())
}

fn own_objects(count: u64) -> (String, String) {
    let object =
        |number| format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: map-{number}}}\ndata: {{a: b}}\n");
    let objects: Vec<String> = (0..count).map(object).collect();
    let component = "{name: maps, path: ./objects.yaml, runlevel: rc2, namespace: default}";
    (format!("components: [{component}]"), objects.join("---\n"))
}

/// The time of a whole process that exports into an empty folder.
fn seconds((profile, objects): (String, String)) -> Result<f64> {
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("profile.yaml"), format!("description: Bench\nextends: default\n{profile}\n"))?;
    std::fs::write(folder.path().join("objects.yaml"), objects)?;
    let mut command = Command::new(executable()?);
    command.args(["export", "--format=flux", "--image=registry.example/bko-install:1", "--profile"]);
    command.arg(folder.path().join("profile.yaml")).arg("--dir").arg(folder.path().join("export"));
    let begun = Instant::now();
    finish(&mut command)?;
    Ok(begun.elapsed().as_secs_f64())
}
