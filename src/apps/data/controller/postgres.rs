//! The pass of a database. IO: the API server, and the system's randomness.

use bko_apps_core::api::{AddonStatus, Postgres};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::bindings::AddonKind;
use bko_apps_data_core::backups::dump::Jobs;
use bko_apps_data_core::names;
use bko_apps_data_core::pass::Plan;
use bko_apps_data_core::postgres::{self, Certificate};
use bko_apps_data_core::project::Project;
use bko_runtime::queue::Key;

use crate::context::{Context, Stop};
use crate::pass::Addon;
use crate::{backups, copies};

impl Addon for Postgres {
    const KIND: AddonKind = AddonKind::Postgres;

    fn common(&mut self) -> &mut AddonStatus {
        &mut self.status.get_or_insert_default().addon
    }

    async fn plan(&self, context: &Context, project: &Project) -> Result<Plan, Stop> {
        let certificate = certificate(&Key::of(&self.metadata))?;
        let (config, now) = (&context.settings.config, context.server.clock.now());
        let decide = |jobs: &Jobs| postgres::plan(self, project, &certificate, jobs, config, now);
        let source = BackupSource::from(self);
        let original = if source.pending_recovery().is_some() { copies::source(context, self).await? } else { None };
        Ok(backups::plan(context, &source, original, decide).await?)
    }
}

/// It signs itself and does not expire, so no database stops for want of a renewal.
fn certificate(key: &Key) -> Result<Certificate, Stop> {
    let service = names::postgres_service(&key.name);
    let made = rcgen::generate_simple_self_signed([names::host(&service, &key.namespace), service]);
    let made = made.map_err(|error| Stop::Failed(format!("cannot generate a certificate: {error}")))?;
    Ok(Certificate { chain: made.cert.pem(), key: made.signing_key.serialize_pem() })
}
