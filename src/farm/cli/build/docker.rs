//! Flags of `docker build` and `docker buildx bake` that go on to the builder.

use clap::Args;

use crate::client::builder::Flag;

/// What both commands have.
#[derive(Debug, Args)]
#[command(next_help_heading = "As in docker buildx")]
pub(crate) struct SharedFlags {
    /// Ask the registry for a newer version of every base image
    #[arg(long)]
    pull: bool,
    /// Entitlement of the build, such as network.host, which the daemon must grant too; may be repeated
    #[arg(long, value_name = "WHAT")]
    allow: Vec<String>,
    /// Evaluate the Dockerfile in another way: check, outline, targets; docker buildx only
    #[arg(long, value_name = "METHOD")]
    call: Option<String>,
    /// Check the Dockerfile and build nothing; docker buildx only
    #[arg(long)]
    check: bool,
    /// Policy for the sources of the build; may be repeated; docker buildx only
    #[arg(long, value_name = "POLICY")]
    policy: Vec<String>,
}

impl SharedFlags {
    pub(crate) fn flags(&self) -> Vec<Flag> {
        [
            Flag::switch("pull", self.pull),
            Flag::each("allow", &self.allow),
            Flag::each("call", &self.call),
            Flag::switch("check", self.check),
            Flag::each("policy", &self.policy),
        ]
        .concat()
    }
}

/// What only `build` has.
#[derive(Debug, Args)]
#[command(next_help_heading = "As in docker buildx")]
pub(super) struct BuildFlags {
    #[command(flatten)]
    shared: SharedFlags,
    /// Additional build context: a folder, a URL or docker-image://NAME; may be repeated
    #[arg(long, value_name = "NAME=CONTEXT")]
    build_context: Vec<String>,
    /// Stage to build without the cache; may be repeated
    #[arg(long, value_name = "STAGE")]
    no_cache_filter: Vec<String>,
    /// Network mode of the build steps; host means the daemon's network, which the daemon must allow
    #[arg(long, value_name = "MODE", value_parser = ["default", "none", "host"])]
    network: Option<String>,
    /// Entry to add to /etc/hosts in the build steps; may be repeated
    #[arg(long, value_name = "HOST:ADDRESS")]
    add_host: Vec<String>,
    /// Ulimit of the build steps, such as nofile=1024:2048; may be repeated
    #[arg(long, value_name = "NAME=LIMIT")]
    ulimit: Vec<String>,
    /// Size of /dev/shm in the steps; docker buildx only
    #[arg(long, value_name = "SIZE")]
    shm_size: Option<String>,
    /// Parent cgroup of the steps
    #[arg(long, value_name = "CGROUP")]
    cgroup_parent: Option<String>,
    /// Annotation of the image; may be repeated; docker buildx only
    #[arg(long, value_name = "NAME=VALUE")]
    annotation: Vec<String>,
    /// Attestation, such as type=sbom; may be repeated; docker buildx only
    #[arg(long, value_name = "WHAT")]
    attest: Vec<String>,
    /// Flags of Docker's legacy builder, which BuildKit ignores
    #[arg(long, hide = true, aliases = ["force-rm", "compress"], num_args = 0..=1, require_equals = true,
          action = clap::ArgAction::Append, default_missing_value = "true")]
    rm: Vec<bool>,
}

impl BuildFlags {
    pub(super) fn flags(&self) -> Vec<Flag> {
        [
            self.shared.flags(),
            Flag::each("build-context", &self.build_context),
            Flag::each("no-cache-filter", &self.no_cache_filter),
            Flag::each("network", &self.network),
            Flag::each("add-host", &self.add_host),
            Flag::each("ulimit", &self.ulimit),
            Flag::each("shm-size", &self.shm_size),
            Flag::each("cgroup-parent", &self.cgroup_parent),
            Flag::each("annotation", &self.annotation),
            Flag::each("attest", &self.attest),
        ]
        .concat()
    }
}
