//! Asks what we may do, by reviews of access.

use std::collections::BTreeSet;

use bko_base::object::ObjectId;
use bko_core::family;
use bko_core::manifest::{Rendered, is_own};
use bko_core::preflight::Finding;
use bko_core::preflight::access::{self, EVERYTHING, ExtraOperations, Known, Needs, Permission, Plurals, Purpose};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::Asker;
use crate::cluster::{ApiAnswer, Cluster, RequestError};

/// What an installation needs to be allowed, in this cluster. Its namespaces
/// are there by then, if they are `made` with the roles that are asked about.
///
/// # Errors
/// When the API server does not answer.
pub async fn needs(
    cluster: &Cluster,
    rendered: &Rendered,
    extra: &ExtraOperations,
    made: bool,
) -> Result<Needs, RequestError> {
    let mut known = Asker::new(cluster, rendered).await?.known(extra).await?;
    if made {
        known.missing.clear();
    }
    Ok(access::install(rendered, &known, extra))
}

impl Asker<'_> {
    pub(super) async fn known(&self, extra: &ExtraOperations) -> Result<Known, RequestError> {
        let mut others = extra.going.clone();
        others.extend(self.rendered.objects.iter().filter(|object| is_own(object)).map(|object| object.id.clone()));
        let plurals = known_plurals(self.cluster, self.rendered, others.iter()).await;
        let leases = family::predecessors(self.cluster.families()).map(|old| old.lease).collect();
        let requirements = self.requirements.clone();
        let finalized = self.cluster.families().iter().filter_map(|one| one.controller.and(Some(one.group))).collect();
        let mut known = Known { requirements, leases, finalized, missing: self.missing(), plurals, roles: Vec::new() };
        for object in self.rendered.objects.iter().filter(|object| access::is_role(&object.id)) {
            match self.cluster.get(&object.id).await {
                Ok(live) => known.roles.extend(live),
                // The missing permission is reported later, with the others.
                Err(RequestError::Forbidden { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(known)
    }
}

/// What is lacking of these needs, as findings.
///
/// # Errors
/// When the API server does not answer.
pub async fn permissions(cluster: &Cluster, needs: &Needs, purposes: &[Purpose]) -> Result<Vec<Finding>, RequestError> {
    reviewed(cluster, &Semaphore::new(cluster.concurrency()), needs, purposes).await
}

/// The plural names of these kinds, from the bundle or the API server.
pub(crate) async fn known_plurals<'a>(
    cluster: &Cluster,
    rendered: &Rendered,
    others: impl Iterator<Item = &'a ObjectId>,
) -> Plurals {
    let mut plurals = served_plurals(cluster, others).await;
    plurals.extend(access::plurals(rendered));
    plurals
}

/// The API server's plural names for these kinds. Unserved kinds are left out.
pub(crate) async fn served_plurals<'a>(cluster: &Cluster, kinds: impl Iterator<Item = &'a ObjectId>) -> Plurals {
    let mut plurals = Plurals::new();
    for id in kinds {
        let kind = (id.group.clone(), id.kind.clone());
        if !plurals.contains_key(&kind)
            && let Ok(Some(resource)) = cluster.find_resource(id).await
        {
            plurals.insert(kind, resource.plural);
        }
    }
    plurals
}

pub(super) async fn reviewed(
    cluster: &Cluster,
    permits: &Semaphore,
    needs: &Needs,
    purposes: &[Purpose],
) -> Result<Vec<Finding>, RequestError> {
    let reviewer = Reviewer { cluster, permits };
    let user = reviewer.user().await?;
    let mut lacking = BTreeSet::new();
    if !reviewer.may(&everything()).await? {
        let answers = stream::iter(needs.all()).map(|permission| async {
            let may = reviewer.may_all_of(&permission).await?;
            Ok::<_, RequestError>((!may).then_some(permission))
        });
        let answers: Vec<_> = answers.buffer_unordered(cluster.concurrency()).try_collect().await?;
        lacking.extend(answers.into_iter().flatten());
    }
    Ok(access::judge(needs, &lacking, user.as_deref(), purposes))
}

struct Reviewer<'a> {
    cluster: &'a Cluster,
    permits: &'a Semaphore,
}

impl Reviewer<'_> {
    async fn post(&self, what: &str, path: &str, body: &Value) -> Result<ApiAnswer, RequestError> {
        let _permit = self.permits.acquire().await;
        self.cluster.ask_with(what, path, body).await
    }

    /// Who we are, as the API server calls us.
    async fn user(&self) -> Result<Option<String>, RequestError> {
        let review = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"});
        let path = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
        let answer = self.post("look up the current user", path, &review).await?;
        let name = match &answer {
            ApiAnswer::Yes(review) => review.pointer("/status/userInfo/username").and_then(Value::as_str),
            ApiAnswer::No { .. } => None,
        };
        Ok(name.map(str::to_owned))
    }

    /// The same as [`Self::may`]; a user who may not list everything may still list each kind that
    /// there is.
    async fn may_all_of(&self, permission: &Permission) -> Result<bool, RequestError> {
        let may = self.may(permission).await?;
        if may || permission.resource != EVERYTHING {
            return Ok(may);
        }
        for (resource, kind) in self.cluster.namespaced_kinds().await? {
            let one = Permission { group: kind.group, resource: resource.plural, ..permission.clone() };
            if !self.may(&one).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn may(&self, permission: &Permission) -> Result<bool, RequestError> {
        let Permission { namespace, group, resource, name, verb } = permission;
        let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
        let review = json!({
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SelfSubjectAccessReview",
            "spec": {"resourceAttributes": {
                "namespace": namespace, "group": group, "resource": resource, "subresource": subresource,
                "name": name, "verb": verb,
            }},
        });
        let path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
        let answer = self.post(&format!("check the permission to {permission}"), path, &review).await?;
        Ok(matches!(answer, ApiAnswer::Yes(review) if review.pointer("/status/allowed") == Some(&Value::Bool(true))))
    }
}

/// The wildcard permission. A user who has it needs none of the two hundred other reviews.
fn everything() -> Permission {
    let all = || EVERYTHING.to_owned();
    Permission { namespace: None, group: all(), resource: all(), name: None, verb: all() }
}
