//! The long parts of `make test-full`, and the tiers of each.

use std::time::Duration;

use anyhow::{Result, bail};

use super::{Harness, MAKE, Stage, Tier, halves, lane, one_host, tier};
use crate::inputs::{self, EXECUTABLE};

const PART_DEADLINE: Duration = Duration::from_mins(120);

/// A step of a part that is a target of the Makefile.
fn make(name: &'static str, inputs: &[&'static str]) -> Tier {
    Tier { name, arguments: vec![name], inputs: inputs.into(), ..tier(MAKE) }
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
        story("apps_node-full_tmp", "unattended::full_tmp"),
        story("apps_node-full_volume", "unattended::full_volume"),
        story("apps_node-pg_upgrade", "unattended::pg_upgrade"),
        story("apps_node-pull_requests", "unattended::pull_requests"),
        story("apps_node-wiped_disks", "unattended::wiped_disks"),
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

/// The tiers on an API server or a node of the farm, which have variants. The shared node comes first, as in `others`.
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
pub(crate) const PARTS: [&str; 21] = [
    "variants", "release", "simulation", "soak-node", "soak-host", "soak-cluster", "soak-delivery", "soak-apps",
    "soak-backups", "ordinary-apps", "stacks", "integrations", "nodes", "fuzz", "flux", "helm3", "kubernetes",
    "upgrade", "k3s", "unattended", "kernel",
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
        "ordinary-apps" | "stacks" => vec![lane(["apps_node"])],
        "integrations" => integrations(),
        "k3s" => vec![one_server()],
        "unattended" => vec![unattended()],
        "kernel" => vec![vec![make("virtual-machine", &["src/farm", "tests/kernel"])]],
        "nodes" => vec![three_nodes()],
        "fuzz" => vec![vec![make("fuzz-briefly", &["src/farm", "tests/fuzz"])]],
        "flux" => vec![vec![tier("delivery_node"), Tier { name: "flux-component", ..tier("node") }], lane(["cluster"])],
        "upgrade" => vec![vec![make("sdk-example", &[EXECUTABLE]), tier("node")]],
        "helm3" => vec![lane(["node"])],
        _ => Vec::new(),
    };
    vec![lanes]
}
