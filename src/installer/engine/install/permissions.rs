//! Checks the permissions that a command needs, before its first write.

use std::collections::BTreeSet;

use bko_base::object::{Object, ObjectId};
use bko_core::family;
use bko_core::manifest::{Declarations, Rendered};
use bko_core::plan::{self, Record};
use bko_core::preflight::Report;
use bko_core::preflight::access::{self, ExtraOperations, Needs, Plurals, Purpose};

use super::error::InstallError;
use super::preflight::PreflightRefusal;
use super::{adopt, export_bootstrap};
use crate::cluster::{Cluster, RequestError, record};
use crate::collect;

/// The permissions that these operations need, for this bundle and the existing installation.
/// Assumes that the namespaces are created with the roles.
///
/// # Errors
/// When the cluster cannot be looked at.
pub async fn needs(
    cluster: &Cluster,
    rendered: &Rendered,
    record: Option<&Record>,
    purposes: &[Purpose],
) -> Result<Needs, InstallError> {
    let mut needs = Needs::default();
    for purpose in purposes {
        needs.extend(one(cluster, rendered, record, *purpose).await?);
    }
    Ok(needs)
}

async fn one(
    cluster: &Cluster,
    rendered: &Rendered,
    record: Option<&Record>,
    purpose: Purpose,
) -> Result<Needs, InstallError> {
    let namespace = &rendered.operator_namespace;
    let recorded: BTreeSet<ObjectId> = inventory(record).collect();
    Ok(match purpose {
        Purpose::Init => to_apply(cluster, rendered, record, true).await?,
        Purpose::Rollback => {
            let mut needs = Needs::default();
            let revisions = record.into_iter().flat_map(|record| &record.history);
            for revision in revisions.filter(|revision| !revision.objects.is_empty()) {
                let objects = record::objects(cluster, namespace, revision).await.map_err(InstallError::Record)?;
                needs.extend(to_apply(cluster, &earlier(rendered, objects), record, true).await?);
            }
            needs
        }
        Purpose::Uninstall | Purpose::DeleteCaches => {
            let left = leftovers(cluster, record).await?;
            let all = access::identities(rendered).into_iter().chain(recorded).chain(left);
            let objects: BTreeSet<ObjectId> = all.collect();
            let plurals = collect::known_plurals(cluster, rendered, objects.iter()).await;
            Needs::of(access::uninstall(&objects, namespace, purpose == Purpose::DeleteCaches, &plurals))
        }
        Purpose::Rotate => Needs::of(access::rotation(&rendered.declarations(), namespace)),
        Purpose::Adopt => {
            let retired = adopt::retiring(cluster, rendered).await.map_err(InstallError::Adopt)?;
            let plurals = collect::known_plurals(cluster, rendered, retired.iter()).await;
            let leases: Vec<_> = family::predecessors(cluster.families()).map(|old| old.lease).collect();
            Needs::of(access::takeover(namespace, &leases, &retired, &plurals))
        }
    })
}

/// The permissions to apply these objects and to prune the other recorded ones.
async fn to_apply(
    cluster: &Cluster,
    rendered: &Rendered,
    record: Option<&Record>,
    made: bool,
) -> Result<Needs, InstallError> {
    let extra = extra_operations(cluster, rendered, record).await.map_err(observe)?;
    collect::needs(cluster, rendered, &extra, made).await.map_err(observe)
}

/// The additional operations of an installation, as far as they are known without a plan.
///
/// # Errors
/// When a definition cannot be looked at.
pub(crate) async fn extra_operations(
    cluster: &Cluster,
    rendered: &Rendered,
    record: Option<&Record>,
) -> Result<ExtraOperations, RequestError> {
    let identities = access::identities(rendered);
    let wanted: BTreeSet<_> = identities.iter().map(ObjectId::to_ref).collect();
    let going = inventory(record).filter(|id| !wanted.contains(&id.to_ref())).collect();
    let mut extra = ExtraOperations { going, ..ExtraOperations::default() };
    for definition in rendered.objects.iter().filter(|object| object.id.kind == "CustomResourceDefinition") {
        let live = match cluster.get(&definition.id).await {
            Ok(live) => live,
            // The missing permission is reported later, with the others.
            Err(RequestError::Forbidden { .. }) => None,
            Err(error) => return Err(error),
        };
        if live.is_some_and(|live| !plan::dropped_stored(&live, &definition.body).is_empty()) {
            extra.migrated.insert(definition.id.clone());
        }
    }
    Ok(extra)
}

async fn leftovers(cluster: &Cluster, record: Option<&Record>) -> Result<Vec<ObjectId>, InstallError> {
    let Some(record) = record else { return Ok(Vec::new()) };
    let left = export_bootstrap::find(cluster, record).await.map_err(observe)?;
    Ok(left.into_iter().map(|(entry, _)| entry.id).collect())
}

fn inventory(record: Option<&Record>) -> impl Iterator<Item = ObjectId> {
    record.into_iter().flat_map(|record| &record.inventory).map(|entry| entry.id.clone())
}

/// What was rendered once.
fn earlier(rendered: &Rendered, objects: Vec<Object>) -> Rendered {
    Rendered { objects, certificates: Vec::new(), generated: Vec::new(), expected: Vec::new(), ..rendered.clone() }
}

/// Refuses to go back to these objects without the permissions for it.
pub(super) async fn to_roll_back(
    cluster: &Cluster,
    rendered: &Rendered,
    objects: Vec<Object>,
    record: &Record,
) -> Result<(), InstallError> {
    let needs = to_apply(cluster, &earlier(rendered, objects), Some(record), false).await?;
    review(cluster, &needs, Purpose::Rollback).await
}

/// Refuses to remove what is recorded without the permissions for it.
pub(super) async fn to_uninstall(
    cluster: &Cluster,
    record: &Record,
    namespace: &str,
    delete_caches: bool,
) -> Result<(), InstallError> {
    let left = leftovers(cluster, Some(record)).await?;
    let objects: BTreeSet<ObjectId> = inventory(Some(record)).chain(left).collect();
    let plurals = collect::served_plurals(cluster, objects.iter()).await;
    let needs = Needs::of(access::uninstall(&objects, namespace, delete_caches, &plurals));
    review(cluster, &needs, if delete_caches { Purpose::DeleteCaches } else { Purpose::Uninstall }).await
}

/// Refuses to replace an authority without the permissions for it.
///
/// # Errors
/// [`InstallError::Preflight`] with all that is lacking.
pub async fn to_rotate(cluster: &Cluster, declared: &Declarations, namespace: &str) -> Result<(), InstallError> {
    review(cluster, &Needs::of(access::rotation(declared, namespace)), Purpose::Rotate).await
}

/// Refuses to give a release back without the permissions for it.
pub(super) async fn to_give_back(cluster: &Cluster, namespace: &str) -> Result<(), InstallError> {
    let needs = access::adoption(namespace, &BTreeSet::new(), &Plurals::new());
    review(cluster, &Needs::of(needs), Purpose::Adopt).await
}

async fn review(cluster: &Cluster, needs: &Needs, purpose: Purpose) -> Result<(), InstallError> {
    let findings = collect::permissions(cluster, needs, &[purpose]).await.map_err(observe)?;
    match PreflightRefusal::of(&Report::new(findings)) {
        Some(refusal) => Err(InstallError::Preflight(Box::new(refusal))),
        None => Ok(()),
    }
}

fn observe(error: RequestError) -> InstallError {
    InstallError::Observe(vec![error])
}
