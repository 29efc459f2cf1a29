//! The flags of the routing API, named as the reference names them, and the
//! files that they name.
#![expect(clippy::disallowed_methods, reason = "shell: reads the file of identity providers")]

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use bko_base::network::ParseNetwork;
use bko_farm_core::config::{DataPath, FarmConfig, help};
use bko_farm_core::identity::config::{self, ConfigFault, Sources};
use bko_farm_core::settings::Settings;
use clap::Args;

use super::issuers::{Issuers, RootsError, Timing};
use super::tokens::{TokenDir, TokenDirError};
use super::{Auth, AuthError, Config, GivenToken, RateError, RateLimit, Secret, TrustedProxies};

/// Flags of the routing API.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Routing API")]
pub struct RouteArgs {
    /// Bearer token that callers must send
    #[arg(long, env = "BUILDKIT_OPERATOR_AUTH_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    pub auth_token: Option<GivenToken>,
    /// Folder with the bearer tokens, in the files `token` and optionally `previous`; reloaded when they change
    #[arg(long, value_name = "DIR")]
    pub auth_token_dir: Option<PathBuf>,
    /// Token of the header X-Buildkit-Operator-Admin-Token
    #[arg(long, env = "BUILDKIT_OPERATOR_ADMIN_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    pub admin_token: Option<Secret>,
    /// Overrides `auth.open`.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          action = clap::ArgAction::Set, help = help("auth.open"))]
    pub auth_open: Option<bool>,
    /// File that lists identity providers, in YAML or JSON
    #[arg(long, value_name = "FILE")]
    pub oidc_config: Option<PathBuf>,
    /// Identity providers as a JSON list; overrides those in the file
    #[arg(long, env = "BUILDKIT_OPERATOR_OIDC_PROVIDERS", value_name = "LIST")]
    pub oidc_providers: Option<String>,
    /// Repositories that identities may build; overrides those in the file: github.com/acme/*, …
    #[arg(long, env = "BUILDKIT_OPERATOR_OIDC_REPO_ALLOWLIST", value_name = "PATTERN,…")]
    pub oidc_repo_allowlist: Option<String>,
    /// Do not accept identity tokens, even if the file lists providers
    #[arg(long, env = "BUILDKIT_OPERATOR_OIDC_DISABLE", value_name = "BOOL", num_args = 0..=1,
          default_missing_value = "true")]
    pub oidc_disable: Option<String>,
    /// CA certificates in PEM to trust for identity providers, in addition to the public ones
    #[arg(long, value_name = "FILE")]
    pub oidc_ca_file: Option<PathBuf>,
    #[arg(long, value_name = "EVENT,…", value_delimiter = ',', help = help("oidc.trustEvents"))]
    trust_events: Option<Vec<String>>,
    /// Rate limit, per second and source address, for identity tokens to verify and for calls with a wrong or missing
    /// token; above it, no token from that address is checked. 0 disables the limit
    #[arg(long, value_name = "N", default_value_t = 200.0)]
    pub source_rate_limit: f64,
    /// Number of calls allowed in a burst before that rate applies
    #[arg(long, value_name = "N", default_value_t = 1000)]
    pub source_rate_burst: u32,
    #[arg(long, value_name = "N", help = help("api.rateLimit"))]
    api_rate_limit: Option<f64>,
    #[arg(long, value_name = "N", help = help("api.rateBurst"))]
    api_rate_burst: Option<u32>,
    #[arg(long, value_name = "N", help = help("maxColdStarts"))]
    max_cold_starts: Option<NonZeroUsize>,
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, help = help("routeWait"))]
    route_wait: Option<Duration>,
    #[arg(long, value_name = "N", help = help("api.maxConns"))]
    api_max_conns: Option<usize>,
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          action = clap::ArgAction::Set, help = help("api.requireBuildId"))]
    require_build_id: Option<bool>,
    #[arg(long, value_name = "CIDR,…", help = help("api.trustedProxies"))]
    trusted_proxies: Option<TrustedProxies>,
}

/// Why flags make no routing API.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// An open API would issue client certificates.
    #[error(
        "identity.dataPath project with --auth-open would issue client certificates to anybody: remove --auth-open, \
         or pass --data-path=shared"
    )]
    OpenIssuer,
    /// Identity providers would admit nobody.
    #[error(
        "repoAllowlist is empty, so no CI job of the identity providers could build: list your repositories in the \
         file of --oidc-config, or with --oidc-repo-allowlist 'github.com/acme/*'; the pattern * admits every \
         repository of a provider, including those of strangers"
    )]
    NoAllowlist,
    /// Nobody may call, or anybody despite identities.
    #[error(transparent)]
    Auth(AuthError),
    /// The rate is none.
    #[error("--api-rate-limit and --api-rate-burst: {0}")]
    Rate(RateError),
    /// The rate before verification is none.
    #[error("--source-rate-limit and --source-rate-burst: {0}")]
    SourceRate(RateError),
    /// The networks of proxies.
    #[error("api.trustedProxies: {0}")]
    Proxies(ParseNetwork),
    /// The folder of tokens.
    #[error(transparent)]
    Tokens(TokenDirError),
    /// The file of providers cannot be read.
    #[error("--oidc-config: read {path:?}")]
    ReadOidc {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// The providers.
    #[error(transparent)]
    Oidc(ConfigFault),
    /// Service accounts of the own cluster, where there is none.
    #[error("a provider of type kubernetes needs an issuer, because this farm does not run in a cluster")]
    NoCluster,
    /// The authorities of providers.
    #[error("--oidc-ca-file, or caFile of a provider")]
    Roots(#[source] RootsError),
}

impl TryFrom<RouteArgs> for Config {
    type Error = ConfigError;

    /// The flags on top of the default configuration, for a farm without a cluster.
    fn try_from(args: RouteArgs) -> Result<Self, Self::Error> {
        let mut farm = FarmConfig::defaults().clone();
        farm.identity.data_path = args.default_data_path();
        let config = args.config(&farm)?;
        if config.auth.issuers.as_ref().is_some_and(Issuers::needs_cluster) {
            Err(ConfigError::NoCluster)
        } else {
            Ok(config)
        }
    }
}

impl RouteArgs {
    /// The data path of a farm that is configured by flags alone, and names none. An open API would give every
    /// daemon's certificate to anybody, so there the shared certificate is all that keeps strangers out.
    pub fn default_data_path(&self) -> DataPath {
        if self.auth_open == Some(true) { DataPath::Shared } else { FarmConfig::defaults().identity.data_path }
    }

    /// Puts the flags that concern daemons on top of the farm's settings.
    pub fn settings(&self, farm: Settings) -> Settings {
        Settings { max_cold_starts: self.max_cold_starts.unwrap_or(farm.max_cold_starts), ..farm }
    }

    /// The routing API of `farm` with these flags on top. Reads the files that they name.
    ///
    /// # Errors
    /// See [`ConfigError`].
    pub fn config(self, farm: &FarmConfig) -> Result<Config, ConfigError> {
        let api = &farm.api;
        let rate = RateLimit::new(
            self.api_rate_limit.unwrap_or(api.rate_limit),
            self.api_rate_burst.unwrap_or(api.rate_burst),
        );
        let proxies = self.trusted_proxies.clone().map_or_else(|| api.trusted_proxies.join(",").parse(), Ok);
        Ok(Config {
            rate: rate.map_err(ConfigError::Rate)?,
            source_rate: RateLimit::new(self.source_rate_limit, self.source_rate_burst)
                .map_err(ConfigError::SourceRate)?,
            route_wait: self.route_wait.unwrap_or(farm.route_wait),
            require_build_id: self.require_build_id.unwrap_or(api.require_build_id),
            trusted_proxies: proxies.map_err(ConfigError::Proxies)?,
            max_conns: self.api_max_conns.unwrap_or(api.max_conns),
            auth: auth(self, farm)?,
        })
    }
}

fn auth(args: RouteArgs, farm: &FarmConfig) -> Result<Auth, ConfigError> {
    let ca_file = args.oidc_ca_file.clone();
    let token_dir = args.auth_token_dir.clone().map(TokenDir::open).transpose().map_err(ConfigError::Tokens)?;
    let (token, admin_token, open) = (
        args.auth_token.as_ref().map(GivenToken::secret),
        args.admin_token.clone(),
        args.auth_open.unwrap_or(farm.auth.open),
    );
    if open && farm.identity.data_path == DataPath::Project {
        return Err(ConfigError::OpenIssuer);
    }
    let providers = config::Config::read(sources(args, farm)?).map_err(ConfigError::Oidc)?;
    if providers.as_ref().is_some_and(config::Config::lacks_allowlist) {
        return Err(ConfigError::NoAllowlist);
    }
    let issuers = providers.map(|providers| Issuers::new(providers, ca_file.as_deref(), Timing::default()));
    let issuers = issuers.transpose().map_err(ConfigError::Roots)?;
    Auth { token, token_dir, admin_token, issuers, open }.checked().map_err(ConfigError::Auth)
}

fn sources(args: RouteArgs, farm: &FarmConfig) -> Result<Sources, ConfigError> {
    let file = match args.oidc_config {
        Some(path) => match bko_runtime::file::read(&path).and_then(bko_base::text::of_file) {
            Ok(text) => Some((path.display().to_string(), text)),
            Err(source) => return Err(ConfigError::ReadOidc { path, source }),
        },
        None => None,
    };
    Ok(Sources {
        file,
        providers: args.oidc_providers,
        repo_allowlist: args.oidc_repo_allowlist,
        disable: args.oidc_disable,
        trust_events: args.trust_events.unwrap_or_else(|| farm.oidc.trust_events.clone()),
    })
}
