//! What a verb outside the engine needs to drive an upgrade: the installed record, and the way back to a revision.

use bko_base::error::failed;
use bko_core::bundle::policy::Policy;
use bko_core::plan::Record;

use super::{WhereArgs, bundle};
use crate::cli::exit::Failure;
use crate::cli::{Global, session};
use crate::cluster::Cluster;
use crate::cluster::observe::Policies;
use crate::install;

/// What is installed in a cluster.
#[derive(Clone, Debug)]
pub struct Current {
    /// The operator namespace, which holds the record.
    pub namespace: String,
    /// The record. That of an export has no history and no inventory.
    pub record: Record,
    /// Whether an export was applied last, and not a run of the installer.
    pub is_export: bool,
}

/// Reads what is installed, if anything is.
///
/// # Errors
/// The record cannot be read, or there are several.
pub async fn current(cluster: &Cluster, global: &Global, place: &WhereArgs) -> Result<Option<Current>, Failure> {
    let args = place.bundle();
    let source = bundle::Source::new(cluster, global, &args)?;
    let Some(record) = source.current().await? else { return Ok(None) };
    let located = source.locate().await?;
    let is_export = located.is_none() || source.newer_recipe().await?.is_some();
    let namespace = located.unwrap_or_else(|| source.namespace_of(&record));
    Ok(Some(Current { namespace, record, is_export }))
}

/// Returns to a revision as a failed `cluster init` does: under the lock, within a time limit of its own, and without
/// deleting data. It does nothing if the installation is at that revision.
///
/// # Errors
/// The revision is not recorded, or does not become ready.
pub async fn return_to(cluster: &Cluster, global: &Global, place: &WhereArgs, revision: u32) -> Result<(), Failure> {
    let cluster = &cluster.for_another(install::RETURN_TIMEOUT);
    let args = place.bundle();
    let source = bundle::Source::new(cluster, global, &args)?;
    source.require_current_record().await?;
    let Some(namespace) = source.locate().await? else { return Err(failed(source.absence().await?)) };
    let mut policies = Policies::new();
    for component in args.bundle(global)?.components.values() {
        let declared = component.policy.clone();
        let policy = Policy {
            conflicts: declared.conflicts,
            recreate: declared.recreate,
            readiness: declared.readiness,
            probes: Vec::new(),
            dispensable: declared.dispensable,
        };
        policies.insert(component.name.clone(), policy);
    }
    // Only rendering gives the policies of own components, and this executable may refuse a later one's values.
    if let Ok(Some(wanted)) = source.installed().await {
        policies.extend(wanted.rendered.policies);
    }
    install::return_to(cluster, &namespace, &policies, revision).await.map_err(session::failure)
}
