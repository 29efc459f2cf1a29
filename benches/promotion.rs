//! A promotion with a Git push in a tree of 5,000 packages, beside one of 10 and beside Git by hand.
//!
//! The registry is on loopback, and the remote is a folder.

#![expect(clippy::disallowed_methods, reason = "a benchmark reads the clock and writes files")]

use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::bench::report;
use bko_testkit::executable::executable;
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::finish;

use bko_testkit::bench::report::Table;

const FEW: u64 = 10;
const CELL: &str = "gitops/envs/dev/cells/c0";

fn main() -> ExitCode {
    report::exit(futures::executor::block_on(measure()))
}

async fn measure() -> Result<()> {
    let (home, registry) = (tempfile::tempdir()?, Registry::start(Kind::Referrers)?);
    let (home, many) = (home.path(), 5000 / report::divisor());
    push(home, &registry.prefix())?;
    tree(home, "large", many, &registry.prefix())?;
    tree(home, "small", FEW, &registry.prefix())?;
    let mut turns = [0; 3];
    let side = async |side: usize| {
        turns[side] += 1;
        let version = format!("{}.0.0", turns[side] % 2 + 1);
        let promote = |tree| format!("\"$BKO\" pkg promote sales/totals {version} --to dev --dir {tree} --git");
        let by_hand = format!(
            "cd large; git pull -q --ff-only origin main; sed -i '1s/ .*/ {version}/' {CELL}/apps/p1/values.yaml
             git commit -qam promote; git push -q origin main"
        );
        let (script, begun) = (&[promote("large"), promote("small"), by_hand][side], Instant::now());
        let said = sh(home, script)?;
        ensure!(!said.contains("unchanged"), "{said}");
        anyhow::Ok(begun.elapsed().as_secs_f64())
    };
    let (mut table, work) = (Table::new("promotion"), format!("promote one of {many} packages"));
    table
        .compare(9, side, |table, [large, small, by_hand]| {
            table.row(&work, "s", large, &format!("one of {FEW}"), small)?;
            table.row(&work, "s", large, "pull, edit, commit and push by hand", by_hand)
        })
        .await?;
    table.print();
    Ok(())
}

fn write(path: &Path, text: &str) -> Result<()> {
    std::fs::create_dir_all(path.parent().context("no folder")?)?;
    Ok(std::fs::write(path, text)?)
}

fn object(kind: &str, metadata: &str, spec: &str) -> String {
    format!("apiVersion: datakit.infoblox.dev/v1alpha1\nkind: {kind}\nmetadata: {{{metadata}}}\nspec: {{{spec}}}\n")
}

fn store() -> String {
    object("Store", "name: warehouse", "connector: postgres")
}

/// Two versions of the package that is promoted.
fn push(home: &Path, registry: &str) -> Result<()> {
    let (source, spec) = (home.join("source"), "runtime: generic-go, mode: semantic, inputs: [{dataset: orders}]");
    write(&source.join("dk.yaml"), &object("Transform", "name: totals, namespace: sales, version: 1.0.0", spec))?;
    write(&source.join("dataset/orders.yaml"), &object("DataSet", "name: orders", "store: warehouse, table: orders"))?;
    write(&source.join("semantic/model.yaml"), "cubes: []\n")?;
    write(&source.join("store/warehouse.yaml"), &store())?;
    sh(home, &format!("for v in 1 2; do \"$BKO\" pkg push source --registry {registry} --package-version $v.0.0; done"))
        .map(drop)
}

/// A clone with all packages but that one, and its remote.
fn tree(home: &Path, name: &str, packages: u64, registry: &str) -> Result<()> {
    let (tree, cell) = (home.join(name), home.join(name).join(CELL));
    write(&home.join(".gitconfig"), "[user]\nname=bench\nemail=bench@example.com\n[gc]\nauto=0\n")?;
    write(&tree.join("gitops/environments.yaml"), &format!("environments: [{{name: dev, registry: '{registry}'}}]\n"))?;
    write(&cell.join("stores/warehouse.yaml"), &store())?;
    for index in 1..packages {
        let values = format!("appVersion: 1.0.0\ndigest: sha256:{index:064}\n");
        write(&cell.join(format!("apps/p{index}/values.yaml")), &values)?;
    }
    let script = format!(
        "cd {name}; \"$BKO\" pkg export --env dev --render; git init -b main; git add .; git commit -qm begin; git gc -q
         git clone --bare . ../{name}.git; git remote add origin ../{name}.git"
    );
    sh(home, &script).map(drop)
}

fn sh(home: &Path, script: &str) -> Result<String> {
    let mut command = Command::new("sh");
    command.current_dir(home).env("HOME", home).env("BKO", std::path::absolute(executable()?)?);
    finish(command.args(["-ec", script]))
}
