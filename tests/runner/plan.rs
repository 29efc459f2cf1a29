//! Which tiers run, and which of them at the same time.

mod parts;

use std::time::Duration;

use anyhow::{Result, bail};

pub(crate) use self::parts::{PARTS, part};
use crate::artifacts::UNIT;
use crate::inputs::{self, EXECUTABLE};

/// In place of a test program.
const MAKE: &str = "make";

/// Deadlines are there for a tier that hangs, so they lie far beyond what one takes on a busy machine.
const DEADLINE: Duration = Duration::from_mins(60);
const SANDBOX_DEADLINE: Duration = Duration::from_mins(15);

/// The ignored tests of portable tiers that `make test` leaves out: a helper process, and those of long parts.
pub(crate) const STILL_IGNORED: &[&str] = &[
    "gateway::process::as_a_child_process",
    "gateway::anonymous::a_gateway_with_the_default_limits_lives_within_the_memory_it_gets_by_default",
    "name_service::the_static_executable_reaches_the_address_of_a_name",
];

/// One run of a test program.
#[derive(Clone, Debug)]
pub(crate) struct Tier {
    pub(crate) name: &'static str,
    pub(crate) part: Option<&'static str>,
    /// The name that cargo knows the program by.
    pub(crate) target: &'static str,
    pub(crate) harness: Harness,
    pub(crate) arguments: Vec<&'static str>,
    pub(crate) environment: Vec<(&'static str, &'static str)>,
    /// What its verdict depends on, as [`inputs`] writes that.
    pub(crate) inputs: Vec<&'static str>,
    /// It only computes, so it gives way to the tiers that have deadlines.
    pub(crate) gives_way: bool,
    /// After this time the runner stops it.
    pub(crate) deadline: Duration,
}

impl Tier {
    fn with(mut self, inputs: &[&'static str]) -> Self {
        self.inputs.extend(inputs);
        self
    }

    /// Whether plain `cargo test` runs this tier too, apart from the tests that are marked as needing root or tools.
    pub(crate) fn is_portable(&self) -> bool {
        self.part.is_none() && [UNIT, "it"].contains(&self.target)
    }

    /// In seconds of processor time. The tiers of parts have none.
    pub(crate) fn budget(&self) -> Option<u64> {
        BUDGETS.iter().find(|(name, _)| self.part.is_none() && *name == self.name).map(|(_, seconds)| *seconds)
    }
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
    /// A target of the Makefile, which counts as one test.
    Make,
}

/// Lanes run beside each other, and the tiers of a lane in a row.
pub(crate) type Stage = Vec<Vec<Tier>>;

/// The seconds of processor time that each tier may take, with all that it starts.
#[rustfmt::skip]
pub(crate) const BUDGETS: &[(&str, u64)] = &[
    ("story", 150), ("it", 300), (UNIT, 50),
    ("node", 140), ("node-serial", 200), ("cluster", 310), ("cluster-serial", 170), ("local", 270), ("released", 95),
    ("delivery_node", 155), ("delivery", 135), ("packages", 135), ("migrations", 70),
    ("apps_node", 500), ("apps", 280), ("apps_builder", 20), ("apps_registry", 10), ("api", 285),
    ("simulation", 130), ("mutants", 35), ("delivery_simulation", 40), ("apps_simulation", 90),
    ("migrations_simulation", 15), ("sandbox", 15),
];

fn tier(target: &'static str) -> Tier {
    let harness = match target {
        UNIT | "it" | "packages" | "apps_builder" | "apps_registry" | "migrations_simulation" => Harness::Libtest,
        "simulation" | "mutants" | "delivery_simulation" | "apps_simulation" | "sandbox" => Harness::Sequential,
        MAKE => Harness::Make,
        _ => Harness::Testkit,
    };
    Tier {
        name: target,
        part: None,
        target,
        harness,
        // Its tests mostly wait for sockets.
        arguments: Vec::from_iter((target == "it").then_some("--test-threads=6")),
        environment: Vec::new(),
        inputs: inputs::of(target),
        gives_way: target.ends_with("simulation") || target == "mutants",
        deadline: if target == "sandbox" { SANDBOX_DEADLINE } else { DEADLINE },
    }
}

fn lane<const N: usize>(targets: [&'static str; N]) -> Vec<Tier> {
    targets.map(tier).into()
}

/// The tests that share a tier, and on a second one those that need it alone.
fn halves(target: &'static str, serial: &'static str) -> [Vec<Tier>; 2] {
    [(target, "shared"), (serial, "serial")]
        .map(|(name, half)| vec![Tier { name, environment: vec![("BKO_HALF", half)], ..tier(target) }])
}

/// The tests of one host, and those among them that compare the whole executable with earlier releases.
fn one_host() -> [Tier; 2] {
    let local = Tier { arguments: vec!["--skip=released::"], ..tier("local") };
    let released = Tier { name: "released", environment: vec![("BKO_ONLY", "released::")], ..tier("local") };
    [local, released.with(&[EXECUTABLE, "tests/delivery/released"])]
}

/// `make test`.
pub(crate) fn first() -> Vec<Stage> {
    vec![vec![lane(["story"]), lane([UNIT, "it"])]]
}

/// `make test-changed`.
pub(crate) fn others() -> Vec<Stage> {
    let [cluster, cluster_serial] = halves("cluster", "cluster-serial");
    let [node, node_serial] = halves("node", "node-serial");
    // Three lanes fill two cores. More only make every test slower, and keep more idle servers alive.
    // One lane has the other nodes: beside two others, a node's pods take minutes to start.
    let lanes = vec![
        [node_serial, lane(["delivery_node", "packages", "apps_registry"])].concat(),
        [cluster_serial, lane(["delivery", "migrations", "apps_builder", "api"])].concat(),
        [cluster, one_host().into(), lane(["apps"])].concat(),
        lane(["simulation", "mutants", "delivery_simulation", "apps_simulation", "migrations_simulation"]),
    ];
    // The farm's shared node starts ten daemons at once, and that of apps deploys as many apps. Each fills two cores.
    // What tests have left behind shows when none runs.
    vec![vec![node], vec![lane(["apps_node"])], lanes, vec![lane(["sandbox"])]]
}

/// Those of `make test`, of `make test-changed` and of all parts.
pub(crate) fn every_tier() -> Vec<Tier> {
    let parts = PARTS.into_iter().flat_map(part);
    [first(), others()].into_iter().chain(parts).flatten().flatten().flatten().collect()
}

/// Keeps the tiers that are named, or all when none is.
pub(crate) fn select(stages: &mut [Stage], names: &[String]) -> Result<()> {
    let is_called = |tier: &Tier, name: &String| [tier.name, tier.target].contains(&name.as_str());
    let all: Vec<&Tier> = stages.iter().flatten().flatten().collect();
    if let Some(unknown) = names.iter().find(|name| !all.iter().any(|tier| is_called(tier, name))) {
        let known: Vec<&str> = all.iter().map(|tier| tier.name).collect();
        let (known, rest) = (known.join(", "), "those of a part need `make test-full PART=NAME`");
        bail!("no tier is called \"{unknown}\"\n\nhint: there are {known}; {rest}");
    }
    for lane in stages.iter_mut().flatten() {
        lane.retain(|tier| names.is_empty() || names.iter().any(|name| is_called(tier, name)));
    }
    Ok(())
}

/// The compiled programs that nothing would run.
pub(crate) fn forgotten<'a>(targets: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let planned = every_tier();
    targets.filter(|target| !planned.iter().any(|tier| tier.target == *target)).collect()
}
