//! Options of `bko-install build`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use bko_engine::cli::Examples as _;
use clap::Args;

use super::docker::BuildFlags;
use super::platforms::ArchTyped;
use crate::cli::access::{ApiArgs, Maybe, or_nothing};
use crate::cli::key::yes_or_no;
use crate::client::builder::Wanted;
use crate::host::args::StateArgs;

/// Build an image on the farm: route, build with docker buildx or buildctl, release.
#[derive(Debug, Args)]
#[command(
    after_long_help = "The output and the exit code are the builder's; the exit code is 130 after Ctrl-C and 143 after SIGTERM. \
         Without --token, an identity token is requested from the CI system: see docs/farm/ci.md."
)]
#[command(examples = [
    "build .  # Build this folder",
    "build --push --tag registry.example.org/shop:1 .  # Build it and push the image",
    "build --output type=oci,dest=../shop.tar .  # Write the image to a file",
])]
pub struct BuildArgs {
    /// Folder to build, or the URL of a repository or an archive [default: .]
    ///
    /// Here `--context` is the same as CONTEXT, not a kubeconfig context: `build` does not read a kubeconfig.
    #[arg(value_name = "CONTEXT")]
    pub(super) source: Option<String>,
    /// Additional arguments for the builder's own `build`
    #[arg(last = true, value_name = "BUILDER ARGS")]
    pub(super) extra: Vec<OsString>,
    /// What the image shall be.
    #[command(flatten)]
    pub(super) image: ImageArgs,
    /// Where the build goes.
    #[command(flatten)]
    pub(super) route: RouteArgs,
    /// How to get there.
    #[command(flatten)]
    pub(super) access: AccessArgs,
    /// Which builder to use
    #[arg(long, value_enum, default_value_t = Wanted::Auto)]
    pub(super) builder: Wanted,
    /// How it is done.
    #[command(flatten)]
    pub(super) run: RunArgs,
    /// What goes on to the builder.
    #[command(flatten)]
    pub(super) docker: BuildFlags,
}

/// How a build is done, whatever is built.
#[derive(Clone, Debug, Args)]
pub(crate) struct RunArgs {
    /// How the builder shows its progress
    #[arg(long, value_name = "HOW", value_parser = ["auto", "plain", "tty", "rawjson", "quiet", "none"])]
    pub(crate) progress: Option<String>,
    /// How many times to retry a build whose daemon is lost, even if steps had started
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(super) retries: u32,
    /// Run the local checks and print the commands, without contacting the farm
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Write the command's result to this file, as JSON with a reason: see docs/farm/ci.md
    #[arg(long, value_name = "FILE")]
    pub(super) result_file: Option<PathBuf>,
    /// Where buildx keeps its builders
    #[arg(long, env = "BUILDX_CONFIG", hide = true, value_name = "DIR")]
    pub(super) buildx_config: Option<String>,
    /// Where Docker keeps its configuration
    #[arg(long, env = "DOCKER_CONFIG", hide = true, value_name = "DIR")]
    pub(super) docker_config: Option<String>,
}

impl RunArgs {
    /// The defaults, for a verb that runs no builder itself.
    pub(crate) fn with_folders(buildx_config: Option<String>, docker_config: Option<String>) -> Self {
        Self { progress: None, retries: 0, dry_run: false, result_file: None, buildx_config, docker_config }
    }
}

/// What the image shall be.
#[derive(Debug, Args)]
#[command(next_help_heading = "Image")]
pub(super) struct ImageArgs {
    /// Dockerfile [default: CONTEXT/Dockerfile]
    #[arg(long, short, value_name = "FILE")]
    pub(super) file: Option<PathBuf>,
    /// Name of the image; may be repeated
    #[arg(long = "tag", short, value_name = "NAME")]
    pub(super) tags: Vec<String>,
    /// Push the image to its registry
    #[arg(long)]
    pub(super) push: bool,
    /// Load the image into the local Docker; docker buildx only
    #[arg(long)]
    pub(super) load: bool,
    /// Additional export, such as type=local,dest=out; may be repeated
    #[arg(long = "output", short, value_name = "EXPORT")]
    pub(super) outputs: Vec<String>,
    /// Build argument; may be repeated
    #[arg(long = "build-arg", value_name = "NAME=VALUE")]
    pub(super) build_args: Vec<String>,
    /// Label of the image; may be repeated
    #[arg(long = "label", value_name = "NAME=VALUE")]
    pub(super) labels: Vec<String>,
    /// Dockerfile stage to build on the project's shared daemon; unlike --target, it is not part of the project's key
    #[arg(long, value_name = "NAME")]
    pub(super) stage: Option<String>,
    /// Platforms to build for, if neither a platform nor an architecture is set elsewhere
    #[arg(long, env = "DOCKER_DEFAULT_PLATFORM", value_name = "PLATFORM", hide = true)]
    pub(super) default_platform: Option<String>,
    /// What it shall not know by its Dockerfile.
    #[command(flatten)]
    pub(super) secrets: SecretArgs,
    /// SSH agent or keys for the build, such as default; may be repeated
    #[arg(long, value_name = "SSH")]
    pub(super) ssh: Vec<String>,
    /// Provenance attestation: true, false, mode=max
    #[arg(long, value_name = "HOW")]
    pub(super) provenance: Option<String>,
    /// SBOM attestation: true, false, or its generator
    #[arg(long, value_name = "HOW")]
    pub(super) sbom: Option<String>,
    /// Cache to import in addition to the daemon's own; may be repeated
    #[arg(long, value_name = "CACHE")]
    pub(super) cache_from: Vec<String>,
    /// Cache to export; may be repeated. A failed export does not fail the build
    #[arg(long, value_name = "CACHE")]
    pub(super) cache_to: Vec<String>,
    /// Do not use the cache; run every step again
    #[arg(long)]
    pub(super) no_cache: bool,
    /// Write the build's metadata to this file, as JSON
    #[arg(long, value_name = "FILE")]
    pub(super) metadata_file: Option<PathBuf>,
    /// Write the image's digest to this file
    #[arg(long, value_name = "FILE")]
    pub(super) digest_file: Option<PathBuf>,
    /// Write the image's ID to this file, as docker build does
    #[arg(long, value_name = "FILE")]
    pub(super) iidfile: Option<PathBuf>,
}

/// What only the build itself may know.
#[derive(Debug, Args)]
pub(crate) struct SecretArgs {
    /// Secret of the build: NAME=VALUE, or id=NAME,src=FILE, or id=NAME,env=VARIABLE; may be repeated
    ///
    /// Every user of the machine can read a command line, so prefer the variable BUILDKIT_OPERATOR_SECRETS, with one
    /// secret per line. Values are passed to the builder in files that only their owner can read.
    #[arg(long = "secret", value_name = "SECRET")]
    pub(super) secrets: Vec<String>,
    /// Build secrets, one per line, for example from a variable of the CI system
    #[arg(long = "secrets", env = "BUILDKIT_OPERATOR_SECRETS", hide = true, hide_env_values = true)]
    pub(super) secret_lines: Option<String>,
}

/// Where the build goes.
#[derive(Debug, Args)]
#[command(next_help_heading = "Routing")]
pub(crate) struct RouteArgs {
    /// Repository that the build belongs to [default: the remote "origin" of the context]
    // Often the URL of a checkout, which holds a token.
    #[arg(long, env = "BUILDKIT_OPERATOR_REPO", value_name = "REPO", hide_env_values = true)]
    pub(super) repo: Option<String>,
    /// Component of a monorepo
    #[arg(long, env = "BUILDKIT_OPERATOR_NAME", value_name = "NAME")]
    pub(super) name: Option<String>,
    /// Target that gets its own daemon; for `build` also the Dockerfile stage, unless --stage is set
    #[arg(long, env = "BUILDKIT_OPERATOR_TARGET", value_name = "TARGET")]
    pub(super) target: Option<String>,
    // Before `arches`, whose parsing takes its source out of the matches.
    #[command(flatten)]
    pub(super) arch_typed: ArchTyped,
    /// Architecture to build natively: amd64, arm64; several produce one multi-platform image, with docker buildx only
    /// [default: this machine's]
    #[arg(long = "arch", env = "BUILDKIT_OPERATOR_ARCH", value_name = "ARCH", value_delimiter = ',')]
    pub(crate) arches: Vec<String>,
    /// Platform to build for, such as linux/arm64; without --arch it chooses the daemon too; may be repeated
    #[arg(long = "platform", value_name = "PLATFORM")]
    pub(crate) platforms: Vec<String>,
    /// The build is of unreviewed code, such as a pull request from a fork
    #[arg(long, env = "BUILDKIT_OPERATOR_UNTRUSTED", value_parser = yes_or_no)]
    pub(crate) untrusted: bool,
    /// How long to wait for a daemon to start
    #[arg(
        long,
        env = "BUILDKIT_OPERATOR_ROUTE_WAIT",
        value_name = "DURATION",
        default_value = "5m",
        value_parser = duration
    )]
    pub(super) route_wait: Duration,
    /// Request the build only once the daemon is ready; use this behind a proxy that times out slow responses
    #[arg(long, env = "BUILDKIT_OPERATOR_WAIT_WARM", value_parser = yes_or_no)]
    pub(super) wait_warm: bool,
    /// Reach the daemon through an HTTP proxy; implies --wait-warm, and 40 s for --api-timeout
    #[arg(long, env = "BUILDKIT_OPERATOR_TUNNEL", value_parser = yes_or_no)]
    pub(super) tunnel: bool,
    /// Proxy of --tunnel [default: that of https_proxy and no_proxy]
    #[arg(long, env = "BUILDKIT_OPERATOR_HTTP_PROXY", value_name = "HOST:PORT", hide_env_values = true)]
    pub(super) tunnel_proxy: Option<String>,
    /// How long one call of the routing API may take before it is retried [default: as long as
    /// --route-wait; 10 s to release a build]
    #[arg(long, env = "BUILDKIT_OPERATOR_API_TIMEOUT", value_name = "DURATION", value_parser = call)]
    pub(super) api_timeout: Option<Maybe<Duration>>,
}

/// How to get there: `bko-install credentials` prints all of it; a farm on this host is found without.
#[derive(Debug, Args)]
#[command(next_help_heading = "Access")]
pub(crate) struct AccessArgs {
    #[command(flatten)]
    pub(crate) api: ApiArgs,
    /// Client certificate, instead of a folder: PEM, PEM in base64, or a file
    #[arg(long, env = "BUILDKIT_OPERATOR_CERT", value_name = "PEM|FILE", hide_env_values = true)]
    pub(crate) cert: Option<String>,
    /// Key of the client certificate, in the same forms as --cert
    #[arg(long, env = "BUILDKIT_OPERATOR_KEY", value_name = "PEM|FILE", hide_env_values = true)]
    pub(super) key: Option<String>,
    /// Port of the gateway; overrides the routing API's response
    #[arg(long, env = "BUILDKIT_OPERATOR_GATEWAY_PORT", value_name = "PORT", value_parser = port)]
    pub(super) gateway_port: Option<Maybe<u16>>,
    /// A farm on this host, used when no address of a routing API is given.
    #[command(flatten)]
    pub(crate) state: StateArgs,
}

/// Seconds, or a duration with units; blank is the default.
fn duration(text: &str) -> Result<Duration, String> {
    match text.trim() {
        "" => Ok(Duration::from_secs(300)),
        text => match text.parse() {
            Ok(seconds) => Ok(Duration::from_secs(seconds)),
            Err(_) => humantime::parse_duration(text).map_err(|error| error.to_string()),
        },
    }
}

/// Refuses zero: a call with no time would always fail.
fn call(text: &str) -> Result<Option<Duration>, String> {
    or_nothing(text, |text| {
        let time = duration(text)?;
        if time.is_zero() { Err("must be greater than zero".to_owned()) } else { Ok(time) }
    })
}

fn port(text: &str) -> Result<Option<u16>, String> {
    or_nothing(text, |text| {
        text.parse().ok().filter(|port| *port > 0).ok_or_else(|| "expected a port from 1 to 65535".to_owned())
    })
}
