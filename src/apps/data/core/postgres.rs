//! The plan for a database.

mod builtin;
mod cnpg;
mod credentials;
pub(crate) mod extensions;
pub(crate) mod external;
pub(crate) mod replication;
pub(crate) mod spec;
#[cfg(test)]
mod tests;
pub mod upgrade;

use bko_apps_core::api::{Postgres, PostgresStatus};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Config;
use jiff::Timestamp;

pub use crate::backups::dump::{
    DATABASE, Jobs, LOG, LOG_OF, ROLE, Source, Streamers, check as check_backups, due as backup_due, has_failed,
    has_log_failed, log_trouble, trouble as backup_trouble,
};
pub(crate) use crate::backups::dump::{DatabaseToCopy, Load};
pub use self::builtin::Certificate;
use self::credentials::Credentials;
pub use self::credentials::{OWNER, PORT};
pub use self::external::{check_ca, check_url};
pub use self::replication::SCRIPT as REPLICATION_SCRIPT;
pub(crate) use self::spec::DEFAULT_STORAGE;
pub use self::spec::{DEFAULT_VERSION, Provider, check, newest_version};
use crate::backups::dump as backups;
use crate::names;
use crate::pass::{Pass, Plan, State};
use crate::project::Project;
use crate::{lost, network, quota, resize, server, sleep};

/// The next writes. `new` is for a server that has no certificate yet.
pub fn plan(
    database: &Postgres,
    project: &Project,
    new: &Certificate,
    jobs: &Jobs,
    config: &Config,
    now: Timestamp,
) -> Plan {
    let mut pass = Pass::new(AddonKind::Postgres, &database.metadata, project, config, now);
    let bound = pass.bound();
    if pass.is_deleted() && bound.is_none() && backups::let_go(&mut pass, database, jobs) {
        return leave(pass, database);
    }
    if let Some(write) = upgrade::conclude(database) {
        return Plan { writes: vec![write], ..Plan::default() };
    }
    let mut status = database.status.clone().unwrap_or_default();
    let server = lost::hold(&mut pass, &mut status.addon).unwrap_or_else(|| {
        upgrade::advance(&mut pass, database, &mut status);
        let server = serve(&mut pass, database, &mut status, new).unwrap_or_else(|problem| problem);
        lost::judge(&mut pass, &mut status.addon, server)
    });
    let (state, after) = backups::keep(&mut pass, database, &mut status, jobs, server);
    let mut plan = pass.finish(&bound.unwrap_or(state), database.status.as_ref(), status, |status| &mut status.addon);
    plan.writes.extend(after);
    plan
}

fn serve(
    pass: &mut Pass<'_>,
    database: &Postgres,
    status: &mut PostgresStatus,
    new: &Certificate,
) -> Result<State, State> {
    let (provider, version) = spec::choose(pass, &database.spec, status)?;
    let wanted = spec::resolve(&database.spec, provider, &version, pass.config)?;
    // That of an external database is not known, and may change.
    (status.provider, status.version) = (Some(provider.name().into()), wanted.as_ref().map(|_| version.clone()));
    let count = usize::try_from(database.spec.instances.unwrap_or(1)).unwrap_or(1);
    let wanted = wanted.map(|wanted| resize::choose(pass, wanted, count, &mut status.addon)).transpose()?;
    if let Some(wanted) = &wanted {
        let servers = vec![wanted.resources(); count];
        network::check_service(pass, &names::postgres_service(pass.name))?;
        quota::check_servers(pass, &status.addon.servers, &servers)?;
        status.addon.servers = servers;
    }
    let credentials = match provider {
        Provider::External => external::credentials(pass, &database.spec)?,
        _ => Credentials::of_own_server(pass)?,
    };
    credentials.keep(pass, (provider == Provider::Cnpg).then_some(cnpg::RELOAD))?;
    status.addon.endpoint = Some(credentials.endpoint());
    status.addon.credentials_secret = Some(names::postgres_secret(pass.name));
    let Some(wanted) = wanted else { return Ok(external::state()) };
    if !backups::need_server(pass, database, status)
        && let Some(asleep) = sleep::keep(pass, &status.addon)
    {
        return Ok(asleep);
    }
    let extensions = &database.spec.extensions;
    match provider {
        Provider::Cnpg => cnpg::keep(pass, &wanted, (&version, extensions), status.addon.servers.len()),
        _ => builtin::keep(pass, &wanted, (&version, extensions), &credentials, new),
    }
}

/// One that was refused, or never seen, has never had the data that lies under its name.
///
/// A pass writes the status last, and a deletion makes that write fail. So without it, the spec is judged again.
fn was_served(pass: &Pass<'_>, database: &Postgres) -> bool {
    let (spec, status) = (&database.spec, database.status.clone().unwrap_or_default());
    let was_seen = pass.metadata.finalizers.iter().flatten().any(|one| one == names::FINALIZER);
    let is_accepted = spec::choose(pass, spec, &status)
        .is_ok_and(|(provider, version)| spec::resolve(spec, provider, &version, pass.config).is_ok());
    status.provider.is_some() || (was_seen && is_accepted)
}

/// Its data goes only if that was asked for. The Secret goes last, since kept data needs it.
fn leave(mut pass: Pass<'_>, database: &Postgres) -> Plan {
    let name = pass.name;
    let is_asked = pass.deletes_data(database.spec.deletion_policy.as_deref() == Some("Delete"));
    let deletes_data = is_asked && was_served(&pass, database);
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
