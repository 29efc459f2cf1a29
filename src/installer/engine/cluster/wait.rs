//! Waits until objects are ready. Many objects of a kind first share one watch. Then each gets its
//! own, and a workload also gets one on its pods, so that the cause of a failure is known at once.
//!
//! In: applied objects. Out: success, or an object that is not ready and why. IO: watches on the
//! API server.

mod batch;
mod discovery;
mod down;
mod ending;
mod error;
mod follow;
mod object;
mod recovery;
mod webhook;

use std::time::Duration;

use bko_base::object::ObjectId;
use bko_base::readiness::{self, Declared};
use futures::TryStreamExt as _;
use futures::stream::FuturesUnordered;

pub(super) use self::discovery::until_served;
pub use self::error::{NotReady, WaitError};
use self::object::one;
pub(crate) use self::recovery::{recovery, replace_stuck_pods};
use super::applied::Applied;
use super::observe::Policies;
use super::{Cluster, Event};

/// How long to wait for an optional object by default: a load balancer may never get an address.
pub(crate) const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(15);

/// Waits until every object of a level is ready.
///
/// # Errors
/// The first object that will not become ready, or any that is not when the
/// deadline passes.
pub async fn level(cluster: &Cluster, applied: &[Applied], policies: &Policies) -> Result<(), WaitError> {
    let waiting = applied.iter().map(|object| (object, declared(policies, &object.component, &object.id))).filter(
        |(object, declared)| {
            readiness::has_rule(&object.id.group, &object.id.kind)
                || declared.is_some_and(|declared| !declared.ready.is_empty() || !declared.failed.is_empty())
        },
    );
    let left = batch::together(cluster, waiting).await;
    let waiting: FuturesUnordered<_> =
        left.into_iter().map(|(object, declared)| one_or_warning(cluster, object, declared, policies)).collect();
    waiting.try_collect::<()>().await?;
    ending::level(cluster, applied).await;
    webhook::level(cluster, applied, policies).await
}

async fn one_or_warning(
    cluster: &Cluster,
    applied: &Applied,
    declared: Option<&Declared>,
    policies: &Policies,
) -> Result<(), WaitError> {
    let Err(error) = one(cluster, applied, declared).await else { return Ok(()) };
    let message = excuse(policies, &applied.component, &error).ok_or(error)?;
    cluster.report(Event::Warning { message });
    Ok(())
}

/// The warning that stands for this error, if the component is dispensable.
fn excuse(policies: &Policies, component: &str, error: &WaitError) -> Option<String> {
    let WaitError::NotReady(failure) = error else { return None };
    let why = failure.culprit.as_ref().map_or(failure.why.clone(), |culprit| culprit.trouble.describe());
    let warning = format!("{} failed, but the rest of the platform works without it: {why}", failure.object);
    policies.get(component)?.dispensable.then_some(warning)
}

/// What a component declares of a kind's readiness.
pub fn declared<'a>(policies: &'a Policies, component: &str, id: &ObjectId) -> Option<&'a Declared> {
    policies.get(component)?.readiness.iter().find(|declared| declared.is_of(&id.group, &id.kind))
}

/// Whether the installation can do without an object.
pub fn is_optional(declared: Option<&Declared>, id: &ObjectId) -> bool {
    let by_kind = || readiness::is_optional(&id.group, &id.kind);
    declared.and_then(|declared| declared.optional).unwrap_or_else(by_kind)
}

/// Explains, without waiting, why an object is not ready; `None` if it is ready after all.
pub async fn explain(cluster: &Cluster, object: Applied, policies: &Policies) -> Option<NotReady> {
    let cluster = cluster.until(super::request::now() + Duration::from_secs(1));
    match one(&cluster, &object, declared(policies, &object.component, &object.id)).await {
        Err(WaitError::NotReady(why)) => Some(*why),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use bko_core::bundle::policy::Policy;

    use super::*;

    #[test]
    fn only_a_dispensable_component_may_fail_and_an_optional_object_may_just_be_late() {
        let optional = Declared {
            group: "apps".into(),
            kind: "Deployment".into(),
            ready: vec![],
            failed: vec![],
            optional: Some(true),
        };
        let policy = |dispensable| Policy { readiness: vec![optional.clone()], dispensable, ..Policy::default() };
        let policies = Policies::from([("pool".into(), policy(false)), ("extra".into(), policy(true))]);
        let failed = WaitError::NotReady(Box::new(NotReady {
            object: ObjectId::new("apps", "v1", "Deployment", Some("farm"), "one"),
            why: "it crashes".into(),
            culprit: None,
            lines: vec![],
            events: vec![],
            timed_out: false,
        }));
        let warning = "Deployment farm/one failed, but the rest of the platform works without it: it crashes";
        assert_eq!(excuse(&policies, "extra", &failed).as_deref(), Some(warning));
        assert_eq!(excuse(&policies, "pool", &failed), None);
        assert_eq!(excuse(&policies, "other", &failed), None);
        assert_eq!(excuse(&policies, "extra", &WaitError::Interrupted), None);
    }
}
