//! Which tiers run, and which of them at the same time.

use std::time::Duration;

use anyhow::{Result, bail};

use crate::artifacts::UNIT;

/// Deadlines are there for a tier that hangs, so they lie far beyond what one takes on a busy machine.
const DEADLINE: Duration = Duration::from_mins(60);
const SANDBOX_DEADLINE: Duration = Duration::from_mins(15);
const PART_DEADLINE: Duration = Duration::from_mins(120);

/// One run of a test program.
#[derive(Clone, Debug)]
pub(crate) struct Tier {
    pub(crate) name: &'static str,
    /// The name that cargo knows the program by.
    pub(crate) target: &'static str,
    pub(crate) harness: Harness,
    pub(crate) arguments: Vec<&'static str>,
    pub(crate) environment: Vec<(&'static str, &'static str)>,
    /// It only computes, so it gives way to the tiers that have deadlines.
    pub(crate) gives_way: bool,
    /// After this time the runner stops it.
    pub(crate) deadline: Duration,
}

/// What runs the tests of a program, and so how their times are known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Harness {
    /// Rust's own, which tells them when asked.
    Libtest,
    /// `bko_testkit::run`, which writes a record for each.
    Testkit,
    /// One test after the other.
    Sequential,
}

/// Lanes run beside each other, and the tiers of a lane in a row.
pub(crate) type Stage = Vec<Vec<Tier>>;

fn tier(target: &'static str) -> Tier {
    let harness = match target {
        UNIT | "it" | "packages" | "apps_builder" | "apps_registry" | "migrations_simulation" => Harness::Libtest,
        "simulation" | "mutants" | "delivery_simulation" | "apps_simulation" | "sandbox" => Harness::Sequential,
        _ => Harness::Testkit,
    };
    let gives_way = target.ends_with("simulation") || target == "mutants";
    // Its tests mostly wait for sockets.
    let arguments = Vec::from_iter((target == "it").then_some("--test-threads=6"));
    let deadline = if target == "sandbox" { SANDBOX_DEADLINE } else { DEADLINE };
    Tier { name: target, target, harness, arguments, environment: Vec::new(), gives_way, deadline }
}

fn lane<const N: usize>(targets: [&'static str; N]) -> Vec<Tier> {
    targets.map(tier).into()
}

/// The tests that share a tier, and on a second one those that need it alone.
fn halves(target: &'static str, serial: &'static str) -> [Vec<Tier>; 2] {
    [(target, "shared"), (serial, "serial")]
        .map(|(name, half)| vec![Tier { name, environment: vec![("BKO_HALF", half)], ..tier(target) }])
}

/// The tests of the soak that each need an empty node.
fn apps_nodes() -> Vec<Tier> {
    const STORIES: [(&str, &str); 14] = [
        ("apps_node-edge", "--skip=edge::"),
        ("apps_node-calls", "--skip=calls::"),
        ("apps_node-console", "--skip=console::"),
        ("apps_node-access", "--skip=access::"),
        ("apps_node-addons", "--skip=addons::"),
        ("apps_node-dumps", "--skip=dumps::"),
        ("apps_node-proofs", "--skip=proofs::"),
        ("apps_node-wayback", "--skip=wayback::"),
        ("apps_node-drains", "--skip=drains::"),
        ("apps_node-kept", "--skip=kept::"),
        ("apps_node-restore", "--skip=restore::"),
        ("apps_node-archives", "--skip=archives::"),
        ("apps_node-metrics", "--skip=metrics::"),
        ("apps_node-monitors", "--skip=monitors::"),
    ];
    let alone = |(name, own)| Tier {
        name,
        arguments: STORIES.iter().map(|(_, skip)| *skip).filter(|skip| *skip != own).collect(),
        environment: vec![("BKO_HALF", "serial")],
        ..tier("apps_node")
    };
    let story = Tier { environment: vec![("BKO_HALF", "shared")], ..tier("apps_node") };
    [story].into_iter().chain(STORIES.map(alone)).collect()
}

/// The stories on three nodes. Each gets a cluster of its own, since it leaves nodes dead.
fn three_nodes() -> Vec<Tier> {
    const STORIES: &[(&str, &str, &str)] = &[
        ("nodes-harness", "harness", "ipv4"),
        ("nodes-harness-ipv6", "harness", "ipv6"),
        ("nodes-storage", "storage", "ipv4"),
        ("nodes-outages", "outages", "ipv4"),
        ("nodes-outages-ipv6", "outages", "ipv6"),
    ];
    let alone = |&(name, story, family): &(&'static str, &'static str, &'static str)| Tier {
        name,
        environment: vec![("BKO_STORY", story), ("BKO_FAMILY", family)],
        ..tier("nodes")
    };
    STORIES.iter().map(alone).collect()
}

/// `make test`.
fn ordinary() -> Vec<Stage> {
    let [cluster, cluster_serial] = halves("cluster", "cluster-serial");
    let [node, node_serial] = halves("node", "node-serial");
    // Three lanes fill two cores. More only make every test slower, and keep more idle servers alive.
    // One lane has the other nodes: beside two others, a node's pods take minutes to start.
    let lanes = vec![
        [node_serial, lane(["delivery_node", "packages", "apps_registry"])].concat(),
        [cluster_serial, lane(["delivery", "migrations", "apps_builder", "it"])].concat(),
        [cluster, lane(["local", "apps", "api", UNIT])].concat(),
        lane(["simulation", "mutants", "delivery_simulation", "apps_simulation", "migrations_simulation"]),
    ];
    // The farm's shared node starts ten daemons at once, and that of apps deploys as many apps. Each fills two cores.
    // What tests have left behind shows when none runs.
    vec![vec![node], vec![lane(["apps_node"])], lanes, vec![lane(["sandbox"])]]
}

/// The stages of `make test`, or of a part of `make test-full`.
pub(crate) fn stages(part: Option<&str>) -> Result<Vec<Stage>> {
    const SOAK: &[(&str, &str)] = &[("BKO_PART", "soak"), ("BKO_REPEAT", "full")];
    let Some(part) = part else { return Ok(ordinary()) };
    let [shared, serial] = halves("cluster", "cluster-serial");
    let nodes = Vec::from(halves("node", "node-serial"));
    let (mut lanes, environment): (Stage, &[(&str, &str)]) = match part {
        "release" => (vec![lane(["node"]), lane(["local", "it"])], &[("BKO_PART", "release")]),
        "simulation" => (
            vec![lane(["delivery_simulation"]), lane(["apps_simulation", "migrations_simulation"])],
            &[("BKO_REPEAT", "full")],
        ),
        "soak-node" => (nodes, SOAK),
        "soak-host" => (vec![lane(["local"]), lane(["it"])], SOAK),
        "soak-cluster" => (vec![shared, serial], SOAK),
        "soak-delivery" => (vec![lane(["delivery_node"]), lane(["delivery"]), lane(["migrations", "packages"])], SOAK),
        "soak-apps" => (vec![apps_nodes(), lane(["apps", "api", "apps_builder"])], SOAK),
        "ordinary-apps" => (vec![lane(["apps_node"])], &[("BKO_PART", "ordinary-apps")]),
        "nodes" => (vec![three_nodes()], &[("BKO_PART", "nodes")]),
        "flux" => (vec![lane(["delivery_node"]), lane(["cluster"])], &[("BKO_PART", "flux")]),
        "helm3" => (vec![lane(["node"])], &[("BKO_PART", "helm3")]),
        // `$BKO_PREVIOUS` chooses its test.
        "upgrade" => (vec![lane(["node"])], &[]),
        "kubernetes" => ([nodes, vec![shared, serial, lane(["delivery", "apps", "api"])]].concat(), &[]),
        _ => bail!("no part is called \"{part}\""),
    };
    for tier in lanes.iter_mut().flatten() {
        tier.environment.extend(environment);
        tier.deadline = PART_DEADLINE;
        // Rust's own harness knows no parts: there, a test of a part is an ignored one.
        if tier.harness == Harness::Libtest {
            tier.arguments.push("--include-ignored");
        }
    }
    Ok(vec![lanes])
}

/// Keeps the tiers that are named, or all when none is.
pub(crate) fn select(stages: &mut [Stage], names: &[String]) -> Result<()> {
    let is_called = |tier: &Tier, name: &String| [tier.name, tier.target].contains(&name.as_str());
    let all: Vec<&Tier> = stages.iter().flatten().flatten().collect();
    if let Some(unknown) = names.iter().find(|name| !all.iter().any(|tier| is_called(tier, name))) {
        let known: Vec<&str> = all.iter().map(|tier| tier.name).collect();
        bail!("no tier is called \"{unknown}\"\n\nhint: there are {}", known.join(", "));
    }
    for lane in stages.iter_mut().flatten() {
        lane.retain(|tier| names.is_empty() || names.iter().any(|name| is_called(tier, name)));
    }
    Ok(())
}

/// The compiled programs that neither `make test` nor the part `nodes` would run.
pub(crate) fn forgotten<'a>(targets: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let planned = [ordinary(), vec![vec![three_nodes()]]].concat();
    targets.filter(|target| !planned.iter().flatten().flatten().any(|tier| tier.target == *target)).collect()
}
