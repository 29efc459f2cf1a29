//! Apps on a real API server with its own controllers. No pod runs: the tests play the kubelet.

mod addons;
mod affinity;
mod backups;
mod bindings;
mod buckets;
mod builds;
mod caches;
mod calm;
mod certificates;
mod commands;
mod config_vars;
mod crashes;
mod developer;
mod domains;
mod drains;
mod dumps;
mod edge;
mod fastapi;
mod files;
mod forge_quota;
mod holdings;
mod hosts;
mod images;
mod imports;
mod kinds;
mod listing;
mod model;
pub(crate) mod notify;
mod openness;
mod ops;
mod previews;
mod private_addresses;
mod process_images;
mod processes;
mod refusals;
mod rehearsed_update;
mod released;
mod releases;
mod restic;
mod restored;
mod rollouts;
mod routing;
mod scratch;
mod standby;
mod state;
mod stores;
mod updates;
mod wal;

use bko_testkit::{Cluster, Test};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    let groups = [
        rollouts::tests(),
        bindings::tests(),
        buckets::tests(),
        addons::tests(),
        affinity::tests(),
        builds::tests(),
        restored::tests(),
        caches::tests(),
        certificates::tests(),
        releases::tests(),
        refusals::tests(),
        developer::tests(),
        domains::tests(),
        dumps::tests(),
        backups::tests(),
        wal::tests(),
        scratch::tests(),
        restic::tests(),
        holdings::tests(),
        drains::tests(),
        commands::tests(),
        openness::tests(),
        ops::tests(),
        files::tests(),
        state::tests(),
        calm::tests(),
        imports::tests(),
        config_vars::tests(),
        fastapi::tests(),
        processes::tests(),
        process_images::tests(),
        images::tests(),
        kinds::tests(),
        listing::tests(),
        model::tests(),
        released::tests(),
        routing::tests(),
        hosts::tests(),
        standby::tests(),
        stores::tests(),
        updates::tests(),
        rehearsed_update::tests(),
        crashes::tests(),
        notify::tests(),
        previews::tests(),
        forge_quota::tests(),
        private_addresses::tests(),
    ];
    groups.into_iter().flatten().collect()
}
