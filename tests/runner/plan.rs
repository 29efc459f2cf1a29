//! Which tiers run, and which of them at the same time.

use std::time::Duration;

use anyhow::{Result, bail};

use crate::artifacts::UNIT;
use crate::inputs::{self, EXECUTABLE};

/// In place of a test program.
const MAKE: &str = "make";

/// Deadlines are there for a tier that hangs, so they lie far beyond what one takes on a busy machine.
const DEADLINE: Duration = Duration::from_mins(60);
const SANDBOX_DEADLINE: Duration = Duration::from_mins(15);
const PART_DEADLINE: Duration = Duration::from_mins(120);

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

/// A step of a part that is a target of the Makefile.
fn make(name: &'static str, inputs: &[&'static str]) -> Tier {
    Tier { name, arguments: vec![name], inputs: inputs.into(), ..tier(MAKE) }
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
    [local, released.with(&[EXECUTABLE, "docs", "tests/delivery/released"])]
}

/// The stories of `apps_node` whose names begin so, on a node of their own.
fn story(name: &'static str, test: &'static str) -> Tier {
    Tier { name, environment: vec![("BKO_HALF", "serial"), ("BKO_ONLY", test)], ..tier("apps_node") }
}

/// The same for those of one module.
fn alone(name: &'static str) -> Tier {
    story(name, name.trim_start_matches("apps_node-"))
}

/// The soak of apps. Its main story fills two cores. The others each need an empty node, and fill one.
fn apps_soak() -> Vec<Stage> {
    #[rustfmt::skip]
    let (first, second) = (
        ["apps_node-edge", "apps_node-calls", "apps_node-console", "apps_node-access", "apps_node-addons",
         "apps_node-drains", "apps_node-kept", "apps_node-metrics", "apps_node-doors", "apps_node-streams",
         "apps_node-sites", "apps_node-checks", "apps_node-pushes", "apps_node-restore_point"],
        ["apps_node-dumps", "apps_node-proofs", "apps_node-wayback", "apps_node-archives",
         "apps_node-browser", "apps_node-journey", "apps_node-django", "apps_node-schedules", "apps_node-uploads",
         "apps_node-verify", "apps_node-notify", "apps_node-previews",
         "apps_node-preview_data", "apps_node-causes"],
    );
    let main = Tier { environment: vec![("BKO_HALF", "shared")], ..tier("apps_node") };
    let mut first = Vec::from(first.map(alone));
    // It queries the metrics of every family.
    first.push(alone("apps_node-monitors").with(&[EXECUTABLE]));
    first.push(story("apps_node-rehearsal-bounds", "rehearsals::bounds"));
    first.push(story("apps_node-air-gap", "air_gap::a_server"));
    first.push(story("apps_node-air-gap-registry", "air_gap::a_registry"));
    let restore = vec![story("apps_node-restore", "restore::")];
    let second = [second.map(alone).into(), restore, lane(["apps", "apps_builder"])].concat();
    // It loads two large databases at a time, which fills two cores too.
    let rehearsals = story("apps_node-rehearsals", "rehearsals::migrations");
    vec![vec![vec![main, rehearsals]], vec![first, second], vec![lane(["api"])]]
}

/// The stories of logs, volumes and images. Each needs an empty node, so a module with two is named by each test.
fn backups_soak() -> Vec<Vec<Tier>> {
    let first = [
        story("apps_node-pitr", "pitr::a_database"),
        story("apps_node-pitr-garage", "pitr::so_it_does"),
        story("apps_node-images", "images::a_restore"),
        story("apps_node-images-released", "images::an_archive"),
        story("apps_node-released", "released::"),
        alone("apps_node-kills"),
        alone("apps_node-last_state"),
    ];
    let second = [
        story("apps_node-volumes", "volumes::files"),
        story("apps_node-snapshots", "volumes::a_disk").with(&["tests/tools/csi"]),
        alone("apps_node-folder"),
        alone("apps_node-lost"),
        alone("apps_node-takeover"),
        alone("apps_node-outages"),
    ];
    vec![first.into(), second.into()]
}

/// The bad days of one server. Each story gets a k3s node of its own.
fn unattended() -> Vec<Tier> {
    vec![
        story("apps_node-deploys", "unattended::deploys"),
        story("apps_node-faults", "unattended::faults"),
        story("apps_node-full_disk", "unattended::full_disk"),
        story("apps_node-full_volume", "unattended::full_volume"),
        story("apps_node-pg_upgrade", "unattended::pg_upgrade"),
        story("apps_node-pull_requests", "unattended::pull_requests"),
    ]
}

/// The stories of one server. Each gets a k3s node of its own, which fills two cores.
fn one_server() -> Vec<Tier> {
    let others = [
        "apps_node-server_life",
        "apps_node-private_images",
        "apps_node-crowd",
        "apps_node-greed",
        "apps_node-room",
        "apps_node-idle",
    ];
    [vec![story("apps_node-server", "server::")], others.map(alone).into()].concat()
}

/// What builds and packs the archives, and what checks that of the other architecture.
#[rustfmt::skip]
const RELEASE_TOOLS: &[&str] = &[
    "tests/tools/archive-readme.md", "tests/tools/cross.sh", "tests/tools/emulated.sh", "tests/tools/glibc.sh",
    "tests/tools/notices.sh", "tests/tools/release.sh", "tests/tools/sbom.py", "tests/tools/sbom.sh",
];

/// What installs the programs of the part `integrations`.
const INTEGRATION_TOOLS: &[&str] = &[
    "tests/tools/integrations",
    "tests/tools/cert-manager",
    "tests/tools/cloudnative-pg",
    "tests/tools/cube",
    "tests/tools/metrics-server",
];

/// What installs the programs of the part `flux`.
const FLUX_TOOLS: &[&str] = &[
    "tests/tools/source-controller",
    "tests/tools/kustomize-controller",
    "tests/tools/integrations/metrics-server.sh",
    "tests/tools/metrics-server",
];

/// A story with each program that we integrate with. Those on a node need an empty one.
fn integrations() -> Vec<Vec<Tier>> {
    let first = vec![
        story("cert-manager", "integrations::cert_manager::"),
        story("metrics-server", "integrations::metrics_server::"),
        story("majors", "integrations::majors::"),
        Tier { name: "drains", ..tier("apps") },
        Tier { name: "keycloak", ..tier("api") },
    ];
    let second = vec![
        story("cloudnative-pg", "integrations::cloudnative_pg::"),
        story("firefox", "integrations::firefox::"),
        story("architectures", "integrations::architectures::"),
        story("alertmanager", "integrations::alertmanager::"),
        Tier { name: "own-component", ..tier("node") },
        Tier { name: "cube", ..tier("delivery_node") },
    ];
    vec![first, second]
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

/// The tiers on an API server or a node of the farm, which have variants. The shared node comes first, as in [`others`].
fn on_kubernetes(more: [Vec<Tier>; 2]) -> Vec<Stage> {
    let [cluster, cluster_serial] = halves("cluster", "cluster-serial");
    let [node, node_serial] = halves("node", "node-serial");
    let [beside_node, beside_cluster] = more;
    let lanes = vec![
        [node_serial, beside_node].concat(),
        [cluster_serial, lane(["delivery"])].concat(),
        [cluster, lane(["apps", "api"]), beside_cluster].concat(),
    ];
    vec![vec![node], lanes]
}

/// The parts of `make test-full`.
#[rustfmt::skip]
pub(crate) const PARTS: [&str; 20] = [
    "variants", "release", "simulation", "soak-node", "soak-host", "soak-cluster", "soak-delivery", "soak-apps",
    "soak-backups", "ordinary-apps", "integrations", "nodes", "fuzz", "flux", "helm3", "kubernetes", "upgrade",
    "k3s", "unattended", "kernel",
];

/// The stages of one of the [`PARTS`].
pub(crate) fn part(name: &str) -> Result<Vec<Stage>> {
    let Some(name) = PARTS.into_iter().find(|part| *part == name) else {
        bail!("no part is called \"{name}\"\n\nhint: there are {}", PARTS.join(", "));
    };
    let (environment, inputs): (&[(&str, &str)], &[&str]) = match name {
        "release" => (&[("BKO_PART", name)], &[EXECUTABLE]),
        "simulation" => (&[("BKO_REPEAT", "full")], &[]),
        "fuzz" | "kernel" => (&[], &[]),
        "k3s" | "unattended" => (&[("BKO_PART", "k3s")], &["tests/k3s", "tests/tools/k3s"]),
        // `$BKO_PREVIOUS` chooses its test.
        "upgrade" => (&[], &[EXECUTABLE, "tests/released", "tests/tools/released.sh"]),
        "flux" => (&[("BKO_PART", name)], FLUX_TOOLS),
        "integrations" => (&[("BKO_PART", name)], INTEGRATION_TOOLS),
        _ if name.starts_with("soak-") => (&[("BKO_PART", "soak"), ("BKO_REPEAT", "full")], &[]),
        _ => (&[("BKO_PART", name)], &[]),
    };
    let mut stages = tiers_of(name);
    for tier in stages.iter_mut().flatten().flatten() {
        tier.environment.extend(environment);
        // What `it` says of pages and of the runner, it says in `make test`.
        if tier.target == "it" {
            tier.inputs = vec!["tests/it", "tests/released"];
        }
        tier.inputs.extend(inputs);
        (tier.part, tier.deadline) = (Some(name), PART_DEADLINE);
        // Rust's own harness knows no parts: there, a test of a part is an ignored one.
        if tier.harness == Harness::Libtest {
            tier.arguments.push("--include-ignored");
        }
    }
    Ok(stages)
}

fn tiers_of(part: &str) -> Vec<Stage> {
    let lanes = match part {
        "variants" => {
            let mut values = Tier { environment: vec![("BKO_REPEAT", "full")], ..tier("it") };
            values.arguments.extend(["effects::every_value", "export::again::"]);
            return on_kubernetes([lane(["delivery_node"]), [one_host().into(), vec![values]].concat()]);
        }
        "kubernetes" => return on_kubernetes([Vec::new(), Vec::new()]),
        "soak-apps" => return apps_soak(),
        "release" => {
            let macos = make("macos", &["tests/tools/macos.sh", "tests/tools/frameworks.txt"]);
            let last = vec![vec![make("emulated", RELEASE_TOOLS), macos]];
            return vec![vec![lane(["story", "node"]), lane(["local", "it"])], last];
        }
        "simulation" => vec![
            vec![make("simulation", &inputs::of("simulation")), tier("delivery_simulation")],
            lane(["apps_simulation", "migrations_simulation"]),
        ],
        "soak-node" => halves("node", "node-serial").into(),
        "soak-host" => vec![lane(["local"]), lane(["it"])],
        "soak-cluster" => halves("cluster", "cluster-serial").into(),
        "soak-delivery" => vec![lane(["delivery_node"]), lane(["delivery"]), lane(["migrations", "packages"])],
        "soak-backups" => backups_soak(),
        "ordinary-apps" => vec![lane(["apps_node"])],
        "integrations" => integrations(),
        "k3s" => vec![one_server()],
        "unattended" => vec![unattended()],
        "kernel" => vec![vec![make("virtual-machine", &["src/farm", "tests/kernel"])]],
        "nodes" => vec![three_nodes()],
        "fuzz" => vec![vec![make("fuzz-briefly", &["src/farm", "tests/fuzz"])]],
        "flux" => vec![vec![tier("delivery_node"), Tier { name: "flux-component", ..tier("node") }], lane(["cluster"])],
        "upgrade" => vec![vec![make("public-functions", &[EXECUTABLE]), tier("node")]],
        "helm3" => vec![lane(["node"])],
        _ => Vec::new(),
    };
    vec![lanes]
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
