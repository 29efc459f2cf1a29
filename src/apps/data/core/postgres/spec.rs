//! What the spec of a database means: who runs it, in which version, and how large.

use bko_apps_core::api::{PostgresSpec, PostgresStatus};
use bko_apps_core::config::Config;
use bko_base::object::Live;

use super::extensions;
use crate::database::DEFAULT_STORAGE;
use crate::pass::{Pass, State};
use crate::size::{self, MI, Wanted, invalid};

/// The major version of a database that names none.
pub const DEFAULT_VERSION: &str = "17";
/// On a claim or a Cluster: the major version of its data.
pub(super) const VERSION: &str = "shpyrd.io/postgres-version";

/// Who runs a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Provider {
    /// One stock server.
    Builtin,
    /// CloudNativePG.
    Cnpg,
    /// Somebody else.
    External,
}

impl Provider {
    /// As spec and status have it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Builtin => "builtin",
            Self::Cnpg => "cnpg",
            Self::External => "external",
        }
    }

    /// The one of this name. `auto` is none.
    pub fn named(name: Option<&str>) -> Option<Self> {
        [Self::Builtin, Self::Cnpg, Self::External].into_iter().find(|one| Some(one.name()) == name)
    }

    fn asked(spec: &PostgresSpec) -> Option<Self> {
        Self::named(spec.provider.as_deref()).or(spec.url_from.as_ref().map(|_| Self::External))
    }
}

/// The version whose `pg_dump` reads an external database that names none. It reads every older server.
pub fn newest_version(config: &Config) -> Option<&String> {
    let offered = config.addons.postgres.iter().filter(|(_, image)| !image.is_empty());
    offered.map(|(major, _)| major).max_by_key(|major| major.parse::<u32>().ok())
}

/// What is wrong with a spec in any cluster.
///
/// # Errors
/// The field, and what is wanted.
pub fn check(spec: &PostgresSpec, config: &Config) -> Result<(), State> {
    let likely = if spec.instances > Some(1) { Provider::Cnpg } else { Provider::Builtin };
    let version = spec.version.as_deref().unwrap_or(DEFAULT_VERSION);
    resolve(spec, Provider::asked(spec).unwrap_or(likely), version, config).map(drop)
}

/// Provider and major version of the data that lies in the project under the database's name.
pub(super) fn kept<'a>(pass: &Pass<'a>) -> Option<(Provider, Option<&'a str>)> {
    let claim = pass.own("PersistentVolumeClaim", &pass.kind.claim(pass.name));
    let candidates = [(Provider::Builtin, claim), (Provider::Cnpg, pass.own("Cluster", pass.name))];
    candidates.into_iter().find_map(|(provider, data)| {
        let data = Live(data.ok()??);
        (!data.is_terminating()).then(|| (provider, data.annotation(VERSION)))
    })
}

/// Provider and major version. Those of data that exists come first, so that no empty database takes its place.
pub(super) fn choose(
    pass: &Pass<'_>,
    spec: &PostgresSpec,
    status: &PostgresStatus,
) -> Result<(Provider, String), State> {
    let (asked, data) = (Provider::asked(spec), kept(pass));
    let had = data.map(|(provider, _)| provider).or(Provider::named(status.provider.as_deref()));
    // CloudNativePG has no point-in-time recovery here, so only the wish for standby servers chooses it.
    let needs_cnpg = spec.instances > Some(1) && pass.project.has_cnpg;
    let provider = had.or(asked).unwrap_or(if needs_cnpg { Provider::Cnpg } else { Provider::Builtin });
    let stored = data.and_then(|(_, version)| version).or(status.version.as_deref());
    let version = stored.or(spec.version.as_deref()).unwrap_or(DEFAULT_VERSION);
    if asked.is_some_and(|asked| asked != provider) || spec.version.as_ref().is_some_and(|asked| asked != version) {
        let data = format!("version {version} and the provider {}", provider.name());
        let cure = "set those in the spec, or choose another name; nothing was changed";
        return Err(State::failed("OtherData", format!("the existing data under this name uses {data}: {cure}")));
    }
    if provider == Provider::Cnpg && !pass.project.has_cnpg {
        let message = "CloudNativePG is not installed in the cluster: install it, or use the provider builtin";
        return Err(State::failed("NoProvider", message));
    }
    Ok((provider, version.into()))
}

/// Its server, unless that is somebody else's.
pub(crate) fn resolve(
    spec: &PostgresSpec,
    provider: Provider,
    version: &str,
    config: &Config,
) -> Result<Option<Wanted>, State> {
    let is_external = provider == Provider::External;
    let has_server = spec.size.is_some() || spec.storage.is_some() || spec.instances.is_some();
    let faults = [
        (
            is_external && spec.url_from.is_none(),
            "urlFrom: specify the Secret whose key url contains the database's URL",
        ),
        (!is_external && spec.url_from.is_some(), "urlFrom: is only for the provider external"),
        (is_external && has_server, "size, storage and instances have no effect on an external database"),
        (is_external && spec.recovery.is_some(), "recovery: cannot restore into an external database"),
        (
            is_external && !spec.extensions.is_empty(),
            "extensions: manage the extensions of an external database at its provider",
        ),
        (spec.instances.is_some_and(|count| !(1..=9).contains(&count)), "instances: expected 1 to 9"),
        (provider == Provider::Builtin && spec.instances > Some(1), "instances: more than 1 needs CloudNativePG"),
    ];
    if let Some((_, fault)) = faults.into_iter().find(|(is_wrong, _)| *is_wrong) {
        return Err(invalid(fault));
    }
    extensions::check(&spec.extensions).map_err(invalid)?;
    let images = if provider == Provider::Cnpg { &config.addons.cnpg } else { &config.addons.postgres };
    let image = size::image(images, version)?;
    if is_external {
        return Ok(None);
    }
    let storage = size::storage(spec.storage.as_deref().unwrap_or(DEFAULT_STORAGE), 512 * MI)?;
    Wanted::new(image, spec.size.as_ref(), 128 * MI, Some(storage), config).map(Some)
}

/// The settings of PostgreSQL that follow from memory and disk.
pub(crate) fn parameters(wanted: &Wanted) -> [(&'static str, String); 5] {
    let memory = wanted.limits.memory / MI;
    [
        ("shared_buffers", format!("{}MB", memory / 4)),
        ("effective_cache_size", format!("{}MB", memory / 2)),
        ("maintenance_work_mem", format!("{}MB", (memory / 16).min(1024))),
        ("max_connections", (memory / 4).min(500).to_string()),
        // Two steps only, since a new value restarts the server.
        ("max_wal_size", if wanted.storage < Some(4096 * MI) { "128MB" } else { "1GB" }.into()),
    ]
}
