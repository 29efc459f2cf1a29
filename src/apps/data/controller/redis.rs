//! The pass of a key-value store. IO: none of its own.

use bko_apps_core::api::{AddonStatus, Redis};
use bko_apps_core::bindings::AddonKind;
use bko_apps_data_core::pass::Plan;
use bko_apps_data_core::project::Project;
use bko_apps_data_core::redis;

use crate::context::{Context, Stop};
use crate::pass::Addon;

impl Addon for Redis {
    const KIND: AddonKind = AddonKind::Redis;

    fn common(&mut self) -> &mut AddonStatus {
        &mut self.status.get_or_insert_default().addon
    }

    async fn plan(&self, context: &Context, project: &Project) -> Result<Plan, Stop> {
        Ok(redis::plan(self, project, &context.settings.config, context.server.clock.now()))
    }
}
