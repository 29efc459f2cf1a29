//! Refuses a volume whose storage class does not exist, since it would never get a disk. Shell.

use bko_apps_core::api::{AppSpec, Volume};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};

use crate::ops::context::{Context, Outcome, ask, unless, usage};

/// The most classes that a refusal names.
const MAX_NAMED: usize = 10;

/// Checks the class in `field`. It passes for a caller who may not list classes.
pub(super) async fn check(ctx: &Context, field: &str, class: Option<&str>) -> Outcome {
    let Some(class) = class.filter(|class| !class.is_empty()) else { return Ok(()) };
    let (classes, params) = (Api::<StorageClass>::all(ctx.client.clone()), ListParams::default());
    let Some(all) = ask("list storage classes", unless(403, classes.list(&params))).await? else { return Ok(()) };
    check_among(field, class, &Vec::from_iter(all.into_iter().map(|class| class.name_any())))
}

/// Checks the classes of the volumes that a deploy would create.
pub(crate) async fn check_requests(ctx: &Context, spec: &AppSpec) -> Outcome {
    for (name, request) in &spec.volumes {
        if request.storage_class.is_some() && bko_base::dns::is_name(name) && ctx.get::<Volume>(name).await?.is_none() {
            check(ctx, &format!("volumes.{name}.storageClass"), request.storage_class.as_deref()).await?;
        }
    }
    Ok(())
}

fn check_among(field: &str, class: &str, known: &[String]) -> Outcome {
    if known.iter().any(|name| name == class) {
        return Ok(());
    }
    let others = if known.is_empty() { "none".to_owned() } else { known[..known.len().min(MAX_NAMED)].join(", ") };
    let class = bko_base::printable::line(class, 64);
    Err(usage(format!("{field}: the storage class \"{class}\" does not exist; the cluster has {others}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_class_is_refused_with_the_known_ones() {
        let known = ["fast".to_owned(), "local".to_owned()];
        assert!(check_among("storageClass", "local", &known).is_ok());
        let error = check_among("storageClass", "nope", &known).unwrap_err().into_problem().error;
        assert_eq!(error, "storageClass: the storage class \"nope\" does not exist; the cluster has fast, local");
    }
}
