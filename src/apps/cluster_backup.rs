//! What apps put into the cluster's archive, and how it comes back.
//!
//! A restore puts the objects back as `adapt` has changed them. From there the controller goes on by itself: it fills
//! each database, volume, bucket and Redis, and an App's pass waits for that and builds an image that is gone.

mod adapt;
mod changes;
mod closing;
mod data_object;
mod dumps;
mod entry;
mod image_copies;
mod images;
pub(crate) mod import;
pub(crate) mod inventory;
mod objects;
pub(crate) mod orphans;
mod progress;
mod project_state;
mod restore;
mod revocations;
mod save;
mod scratch;
mod settings;
mod shared_sources;
mod sources;
mod summary;
mod trim;
mod unknown;
mod unverified;

use bko_apps_core::api::{API_VERSION, MANAGER};
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::project;
use bko_backup_cluster::Contributor;
use bko_base::object::ObjectId;

/// The part of apps in backups.
pub const BACKUP: Contributor = Contributor {
    save: |installation| Box::pin(save::contribution(installation, save::Scope::Everything)),
    save_changes: Some(|installation| Box::pin(save::contribution(installation, save::Scope::Changes))),
    observe: |installation| Box::pin(save::observe(installation)),
    unverified: |installation| Box::pin(unverified::list(installation)),
    retry: |installation| Box::pin(unverified::retry(installation)),
    trim: |root| Box::pin(trim::oldest(root)),
    project_path: |name| Some(format!("/apis/{API_VERSION}/namespaces/{}/apps/{name}", project::namespace(name))),
    leases: |_| vec![ObjectId::new("coordination.k8s.io", "v1", "Lease", Some(NAMESPACE), MANAGER)],
    held_path: objects::held_path,
    stores: &["apps-registry"],
    adapt: adapt::adapt,
    restore: |restore| Box::pin(restore::steps(restore)),
    warnings: |restore| {
        Box::pin(async move { [revocations::warnings(restore.contents), unknown::warnings(restore).await].concat() })
    },
    closing: closing::closing,
    ..Contributor::new("apps")
};
