//! A promotion in a tree of 5,000 packages: `make bench`.
//!
//! The registry is on loopback, and the remote is a folder. Prints the wall time of nine runs as a table.

#![expect(clippy::disallowed_methods, reason = "a benchmark reads the clock and writes files")]
#![allow(clippy::print_stdout, reason = "speaks to a person")]

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context as _, Result};
use bko_testkit::executable::executable;
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::finish;

const PACKAGES: usize = 5000;
const RUNS: usize = 9;
const CELL: &str = "tree/gitops/envs/dev/cells/c0";

fn main() -> Result<()> {
    let (home, registry) = (tempfile::tempdir()?, Registry::start(Kind::Referrers)?);
    let home = home.path();
    prepare(home, &registry.prefix())?;
    println!("| Promotion among {PACKAGES} packages | Median | Slowest |\n|---|---|---|");
    let mut versions = ["1.0.0", "2.0.0"].into_iter().cycle();
    for (name, flag) in [("commit and push", "--git"), ("edit the folder", "")] {
        let mut seconds = Vec::new();
        for version in versions.by_ref().take(RUNS) {
            let begun = Instant::now();
            let said = sh(home, &format!("\"$BKO\" pkg promote sales/totals {version} --to dev --dir tree {flag}"))?;
            seconds.push(begun.elapsed().as_secs_f64());
            anyhow::ensure!(!said.contains("unchanged"), "{said}");
        }
        seconds.sort_by(f64::total_cmp);
        println!("| {name} | {:.3} s | {:.3} s |", seconds[RUNS / 2], seconds[RUNS - 1]);
    }
    Ok(())
}

fn prepare(home: &Path, registry: &str) -> Result<()> {
    let write = |path: &str, text: &str| -> Result<()> {
        std::fs::create_dir_all(home.join(path).parent().context("no folder")?)?;
        Ok(std::fs::write(home.join(path), text)?)
    };
    let object = |kind, metadata, spec| {
        format!("apiVersion: datakit.infoblox.dev/v1alpha1\nkind: {kind}\nmetadata: {{{metadata}}}\nspec: {{{spec}}}\n")
    };
    let spec = "runtime: generic-go, mode: semantic, inputs: [{dataset: orders}]";
    write("source/dk.yaml", &object("Transform", "name: totals, namespace: sales, version: 1.0.0", spec))?;
    write("source/dataset/orders.yaml", &object("DataSet", "name: orders", "store: warehouse, table: orders"))?;
    write("source/semantic/model.yaml", "cubes: []\n")?;
    for folder in ["source/store", &format!("{CELL}/stores")] {
        write(&format!("{folder}/warehouse.yaml"), &object("Store", "name: warehouse", "connector: postgres"))?;
    }
    sh(
        home,
        &format!("for v in 1 2; do \"$BKO\" pkg push source --registry {registry} --package-version $v.0.0; done"),
    )?;
    write(".gitconfig", "[user]\nname=bench\nemail=bench@example.com\n[gc]\nautoDetach=false\n")?;
    write("tree/gitops/environments.yaml", &format!("environments: [{{name: dev, registry: '{registry}'}}]\n"))?;
    for index in 1..PACKAGES {
        write(
            &format!("{CELL}/apps/p{index}/values.yaml"),
            &format!("appVersion: 1.0.0\ndigest: sha256:{index:064}\n"),
        )?;
    }
    sh(home, "cd tree; \"$BKO\" pkg export --env dev --render; git init -b main; git add .; git commit -qm begin")?;
    sh(home, "git clone --bare tree remote.git; git -C tree remote add origin ../remote.git").map(drop)
}

fn sh(home: &Path, script: &str) -> Result<String> {
    let mut command = Command::new("sh");
    command.current_dir(home).env("HOME", home).env("BKO", std::path::absolute(executable()?)?);
    finish(command.args(["-ec", script]))
}
