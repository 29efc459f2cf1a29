//! The states that each test must reach, or its invariants would be checked in vain.

pub(super) const STATES: &[(&str, &[&str])] = &[
    ("discard_storm", &["cache over the limit expired"]),
    ("hours", &["forced roll", "forced roll that cut a build"]),
    (
        "one_project",
        &[
            "gate closed",
            "Service shut",
            "Service opened again",
            "daemon at zero",
            "daemon brought back",
            "fork reaped",
            "fork came again",
            "entry released",
            "entry expired",
            "request refused: Conflict",
            "request lost",
            "request whose reply was lost",
            "request refused by a fault",
            "request that took seconds",
            "watch ended",
            "watch expired",
            "watch seconds behind",
            "crash",
            "freeze",
            "lease given back",
            "change of the leader",
            "clock jump",
            "pod killed by others",
        ],
    ),
    (
        "several_projects",
        &[
            "build refused at the limit",
            "scale-down lost",
            "scale-down whose reply was lost",
            "crash of a leader while a gate is closed",
            "freeze of a leader while a gate is closed",
            "clone made from a snapshot",
            "snapshot that failed",
        ],
    ),
    ("plot::clones_again", &["clone reaped"]),
    ("plot::clones_spread", &["build on a clone", "clone retired under a build"]),
    (
        "plot::discard_expiry_race",
        &[
            "unused cache expired",
            "expiry withdrawn by a route",
            "route that waited for an expiry",
            "exemption that overtook an expiry",
        ],
    ),
    (
        "plot::discard_reset_build",
        &[
            "reset requested under a build",
            "route that waited for a reset",
            "reset finished",
            "build with a cold cache after a reset",
            "build on a clone",
            "clone made from a snapshot",
            "fork made from a snapshot",
        ],
    ),
    (
        "plot::discard_reset_late",
        &["change of the leader during a discard", "request of a reset that arrived under the next build"],
    ),
    ("plot::discard_reset_old", &["project removed", "route by a server that missed a reset"]),
    ("plot::gate_late_down", &["gate opened again, the daemon as it was", "scale-down refused: Conflict"]),
    ("plot::gate_late_up", &["change of the leader while a gate is closed"]),
    ("plot::gate_old_copies", &["route by a server whose watches stood still"]),
    (
        "plot::growth_hard",
        &[
            "roll held",
            "roll between builds",
            "daemon paused for its volume",
            "claim grown",
            "file system grown at a start",
            "growth refused by the class",
        ],
    ),
    ("plot::growth_late", &["template taken at zero", "request held back", "size of a claim adopted"]),
    ("plot::queue_order", &["daemon in the queue", "change of the leader while daemons queue"]),
    (
        "plot::snapshot_in_use",
        &[
            "pod that waits for a build it was not told of",
            "snapshot named in a status",
            "snapshot discarded",
            "daemon back before its snapshot was cut",
        ],
    ),
    (
        "plot::snapshot_restore",
        &["snapshot pruned", "fork made from a snapshot", "project made again from its snapshot"],
    ),
    ("plot::sweep", &["cache swept"]),
];

/// Seeds that reach the states which a test's first seeds and its regression cases miss.
pub(super) const RARE_SEEDS: &[(&str, &[u64])] = &[("several_projects", &[28]), ("discard_storm", &[10_000_041])];
