//! The pass of a MariaDB database. IO: the API server.

use bko_apps_core::api::{AddonStatus, MariaDb};
use bko_apps_core::bindings::AddonKind;
use bko_apps_data_core::backups::dump::Jobs;
use bko_apps_data_core::mariadb;
use bko_apps_data_core::pass::Plan;
use bko_apps_data_core::project::Project;

use crate::backups;
use crate::context::{Context, Stop};
use crate::pass::Addon;

impl Addon for MariaDb {
    const KIND: AddonKind = AddonKind::MariaDb;

    fn common(&mut self) -> &mut AddonStatus {
        &mut self.status.get_or_insert_default().addon
    }

    async fn plan(&self, context: &Context, project: &Project) -> Result<Plan, Stop> {
        let (config, now) = (&context.settings.config, context.server.clock.now());
        let decide = |jobs: &Jobs| mariadb::plan(self, project, jobs, config, now);
        Ok(backups::plan(context, &self.into(), None, decide).await?)
    }
}
