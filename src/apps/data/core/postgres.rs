//! Plans a PostgreSQL database, which the platform, CloudNativePG or somebody else runs.
//!
//! In: a `Postgres`, its observed project and its Jobs. Out: the writes for its Secrets, servers, Jobs and status.
//! IO: none.

mod builtin;
mod cnpg;
pub(crate) mod extensions;
pub(crate) mod external;
pub(crate) mod replication;
pub(crate) mod spec;
#[cfg(test)]
mod tests;
pub mod upgrade;

use bko_apps_core::api::{AddonStatus, DataStatus, DatabaseLog, Postgres, PostgresStatus};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Config;
use jiff::Timestamp;

pub use self::builtin::Certificate;
pub use self::external::{check_ca, check_url};
pub use self::replication::SCRIPT as REPLICATION_SCRIPT;
pub use self::spec::{DEFAULT_VERSION, Provider, check, newest_version};
use crate::backups::dump::{self, Jobs};
pub use crate::database::OWNER;
use crate::database::{self, Credentials, Database};
use crate::pass::{Pass, Plan, State};
use crate::project::Project;
use crate::{names, resize, server, sleep};

/// The port on which a server listens.
pub const PORT: u16 = AddonKind::Postgres.endpoint().unwrap().port;

impl Database for Postgres {
    type Status = PostgresStatus;

    fn status(&self) -> Option<&PostgresStatus> {
        self.status.as_ref()
    }

    fn common(status: &mut PostgresStatus) -> &mut AddonStatus {
        &mut status.addon
    }

    fn with_status(&self, status: PostgresStatus) -> BackupSource {
        BackupSource::from(&Self { status: Some(status), ..self.clone() })
    }

    fn record_backups(status: &mut PostgresStatus, data: DataStatus, log: Option<DatabaseLog>) {
        (status.backups, status.last_good_backup) = (data.backups, data.last_good_backup);
        (status.observed_backup_request, status.log) = (data.observed_backup_request, log);
    }
}

/// Plans a Postgres's next writes. `new` is the certificate for a server that has none yet.
pub fn plan(
    database: &Postgres,
    project: &Project,
    new: &Certificate,
    jobs: &Jobs,
    config: &Config,
    now: Timestamp,
) -> Plan {
    let mut pass = Pass::new(AddonKind::Postgres, &database.metadata, project, config, now);
    let source = BackupSource::from(database);
    if dump::let_go(&mut pass, &source, jobs) {
        return leave(pass, database);
    }
    if let Some(write) = upgrade::conclude(database) {
        return Plan { writes: vec![write], ..Plan::default() };
    }
    database::keep(pass, database, jobs, |pass, status| {
        upgrade::advance(pass, database, status);
        serve(pass, database, status, new, !dump::needs_server(&source))
    })
}

/// Creates or updates the Secret and the servers, fills in `status`, and returns the servers' state.
fn serve(
    pass: &mut Pass<'_>,
    database: &Postgres,
    status: &mut PostgresStatus,
    new: &Certificate,
    may_sleep: bool,
) -> Result<State, State> {
    let (provider, version) = spec::choose(pass, &database.spec, status)?;
    let wanted = spec::resolve(&database.spec, provider, &version, pass.config)?;
    // That of an external database is not known, and may change.
    (status.provider, status.version) = (Some(provider.name().into()), wanted.as_ref().map(|_| version.clone()));
    let count = usize::try_from(database.spec.instances.unwrap_or(1)).unwrap_or(1);
    let wanted = wanted.map(|wanted| resize::choose(pass, wanted, count, &mut status.addon)).transpose()?;
    let service = names::postgres_service(pass.name);
    if let Some(wanted) = &wanted {
        database::reserve(pass, &mut status.addon, &service, vec![wanted.resources(); count])?;
    }
    let credentials = match provider {
        Provider::External => external::credentials(pass, &database.spec)?,
        _ => Credentials::of_own_server(pass, &service, PORT)?,
    };
    credentials.keep(pass, &mut status.addon, (provider == Provider::Cnpg).then_some(cnpg::RELOAD))?;
    let Some(wanted) = wanted else { return Ok(external::state()) };
    if may_sleep && let Some(asleep) = sleep::keep(pass, &status.addon) {
        return Ok(asleep);
    }
    let extensions = &database.spec.extensions;
    match provider {
        Provider::Cnpg => cnpg::keep(pass, &wanted, (&version, extensions), status.addon.servers.len()),
        _ => builtin::keep(pass, &wanted, (&version, extensions), &credentials, new),
    }
}

/// Whether the controller has accepted this database. One that was refused or never reconciled has never owned the data
/// stored under its name.
///
/// A pass writes the status last, and a deletion makes that write fail. So without a status, the spec is validated
/// again.
fn was_served(pass: &Pass<'_>, database: &Postgres) -> bool {
    let (spec, status) = (&database.spec, database.status.clone().unwrap_or_default());
    let is_accepted = spec::choose(pass, spec, &status)
        .is_ok_and(|(provider, version)| spec::resolve(spec, provider, &version, pass.config).is_ok());
    status.provider.is_some() || (pass.has_finalizer() && is_accepted)
}

/// Removes a deleted database. Its data is deleted only on request. The Secret is deleted last, since kept data needs
/// it.
fn leave(mut pass: Pass<'_>, database: &Postgres) -> Plan {
    let name = pass.name;
    let deletes_data = pass.deletion(&BackupSource::from(database)).deletes_data && was_served(&pass, database);
    // A Cluster that stays needs its Service and its policy.
    if deletes_data || !matches!(spec::kept(&pass), Some((Provider::Cnpg, _))) {
        server::remove(&mut pass, &names::postgres_service(name), deletes_data);
    }
    if !cnpg::remove(&mut pass, deletes_data) {
        pass.again(crate::pass::WHILE_UNWATCHED);
        return pass.plan;
    }
    pass.delete("Secret", &names::url_secret(name));
    pass.delete("Secret", &replication::secret(name));
    let has_data = spec::kept(&pass).is_some();
    if deletes_data || !has_data {
        pass.delete("Secret", &builtin::tls_secret(name));
        pass.delete("Secret", &names::postgres_secret(name));
    }
    pass.release()
}
