//! What the verdict of each tier depends on.
//!
//! An input is the folder of a member, which brings what that depends on, or else the beginning of paths. The folder of
//! a test program brings the dependencies of its package. **A file that no tier claims belongs to all**, such as the
//! examples, most tools, and the manifests of the farm and the installer.

/// The root package, and so every member.
pub(crate) const EXECUTABLE: &str = "";

const FARM: &str = "src/farm";
const CONSOLE: [&str; 2] = ["src/api/server", "src/api/store"];
const BROWSER: &str = "tests/dashboard";
const RELEASED: &str = "tests/released";
const APPS_WORLD: [&str; 2] = ["tests/apps/node", "docs/apps/start.md"];

/// What `make test`, `make lint` and the demos judge. They run whatever has changed.
#[rustfmt::skip]
const JUDGED_EACH_TIME: &[&str] = &[
    "docs", "README.md", "CHANGELOG.md", "CONTRIBUTING.md", "benches", ".ci", "clippy.toml", "deny.toml", "rustfmt.toml",
    "tests/it", "tests/runner", "tests/farm/demo", "tests/apps/demo", ".github",
];

/// The files that a member carries in the executable.
#[rustfmt::skip]
pub(crate) const EMBEDDED: &[(&str, &[&str])] = &[
    ("src/delivery/core", &["manifests/delivery", "profiles/delivery.yaml"]),
    ("src/apps/install", &[
        "manifests/apps", "manifests/edge", "manifests/garage", "manifests/prometheus", "certs/apps-",
        "profiles/apps.yaml", "profiles/local.yaml",
    ]),
];

/// Of a test program: first its folder, then the members that it runs without linking them, its pages and its tools.
#[rustfmt::skip]
pub(crate) fn of(target: &str) -> Vec<&'static str> {
    let groups: &[&[&str]] = match target {
        "it" | "unit" => &[&[EXECUTABLE], JUDGED_EACH_TIME],
        "story" => &[&["tests/story"], &APPS_WORLD],
        "nodes" => &[&["tests/nodes", "docs/operate/nodes.md", "tests/tools/csi"], &APPS_WORLD],
        "sandbox" => &[&["tests/sandbox", "tests/runner/processes.rs"]],
        "api" => &[&["tests/api", EXECUTABLE, "tests/apps/cluster", "tests/apps/imports", BROWSER, RELEASED], &["docs/console/sign-in.md"]],

        "cluster" => &[&["tests/farm/cluster", EXECUTABLE, "tests/farm/local/clock.c"]],
        "node" => &[&[
            "tests/farm/node", "tests/farm/cluster/installer/reference-crd.json", "docs/farm/start.md", "docs/farm/ci.md",
            "tests/farm/exec",
        ]],
        "local" => &[&[
            "tests/farm/local", BROWSER, RELEASED, "tests/tools/incus.sh", "docs/farm/start.md", "docs/farm/mirrors.md",
            "docs/farm/identity.md", ".github/actions", "tests/farm/exec",
        ]],
        "simulation" | "mutants" => &[&["tests/farm/simulation"]],

        "delivery" => &[&[
            "tests/delivery/cluster", FARM, "tests/delivery/packages/support.rs", "tests/delivery/released",
            "tests/delivery/tools", "tests/tools/migrators.sh", "tests/tools/chdb_front.py", "docs/delivery",
        ]],
        "delivery_node" => &[&["tests/delivery/node", FARM, "tests/delivery/cluster/fixture.rs", "docs/delivery"]],
        "packages" => &[&[
            "tests/delivery/packages", FARM, "tests/fuzz/package.rs", "tests/fuzz/corpus", "docs/delivery",
        ]],
        "migrations" | "migrations_simulation" => &[&[
            "tests/delivery/migrations", "tests/fuzz/sql.rs", "tests/fuzz/corpus",
            "tests/delivery/tools", "tests/tools/migrators.sh", "tests/tools/chdb_front.py",
        ]],
        "delivery_simulation" => &[&["tests/delivery/simulation"]],

        "apps" => &[&[
            "tests/apps/cluster", "tests/apps/imports", FARM, "tests/apps/node/same", RELEASED, "docs/apps/install.md",
            "docs/apps/write-ahead-log.md", "docs/apps/volume-repositories.md", "docs/apps/drains.md",
        ], &CONSOLE],
        "apps_node" => &[&APPS_WORLD, &CONSOLE, &[
            FARM, BROWSER, "tests/tools/bases.sh", "docs/apps/api.md", "docs/apps/install.md", "docs/apps/registry.md",
            "tests/tools/django", "tests/tools/socketio", "tests/apps/cluster/calm/screen.rs", RELEASED,
            "tests/apps/cluster/restic/ledger.rs", "tests/apps/cluster/restic/ledger.py",
            "docs/operate/troubleshooting.md", "docs/apps/addons.md", "docs/apps/server.md",
            "examples/stacks", "tests/tools/stacks",
        ]],
        "apps_builder" => &[&["tests/apps/builder", FARM, "tests/it/build/daemon.rs"]],
        "apps_registry" => &[&["tests/apps/registry", RELEASED]],
        "apps_simulation" => &[&[
            "tests/apps/simulation", "src/apps/dumps/retention.rs", "src/apps/registry/collect",
            "src/backup/cluster/backup/expiry.rs", "src/backup/cluster/summary.rs",
        ]],
        _ => &[],
    };
    groups.concat()
}
