//! Writes that another writer may come before: read, edit, write, and again after a conflict. Shell.

use bko_apps_core::api::App;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde::Serialize;
use serde_json::{Value, json};

use super::context::{Context, Kind, Outcome, Reason, ask, because, unless};

const ATTEMPTS: usize = 30;

/// Repeats an attempt that gives `None`, which [`unless`] makes of the status 409. Each must read anew.
pub(crate) async fn retry_on_conflict<T, F>(what: &str, attempt: impl Fn() -> F) -> Outcome<T>
where
    F: Future<Output = Outcome<Option<T>>>,
{
    for _ in 0..ATTEMPTS {
        if let Some(done) = attempt().await? {
            return Ok(done);
        }
    }
    Err(because(Reason::Unavailable, format!("cannot {what}: other clients keep changing it at the same time"))
        .hint("try again"))
}

/// Sets an annotation, or without a value removes it.
pub(crate) fn set_annotation(object: &mut impl ResourceExt, key: &str, value: Option<String>) {
    match value {
        Some(value) => object.annotations_mut().insert(key.into(), value),
        None => object.annotations_mut().remove(key),
    };
}

/// Sets annotations of an App, and removes those without a value. This is a patch, so it cannot conflict.
pub(crate) async fn annotate_app(apps: &Api<App>, name: &str, changes: &[(&str, Option<String>)]) -> Outcome {
    let annotations = Value::from_iter(changes.iter().cloned());
    let patch = Patch::Merge(json!({"metadata": {"annotations": annotations}}));
    ask("update the App", apps.patch(name, &PatchParams::default(), &patch)).await.map(drop)
}

impl Context {
    /// Writes the object that `edited` reads and changes, unless another write came between. One without a name was
    /// not there, and is created.
    pub(crate) async fn update<K, F>(&self, what: &str, name: &str, edited: impl Fn() -> F) -> Outcome<K>
    where
        K: Kind + Serialize,
        F: Future<Output = Outcome<K>>,
    {
        let (api, params) = (self.api::<K>(), PostParams::default());
        retry_on_conflict(what, || async {
            let mut object = edited().await?;
            if object.meta_mut().name.replace(name.into()).is_some() {
                ask(what, unless(409, api.replace(name, &params, &object))).await
            } else {
                ask(what, unless(409, api.create(&params, &object))).await
            }
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn a_conflict_is_tried_again_but_not_for_ever() {
        let made = Cell::new(0);
        let wins_at = |wanted: usize| {
            made.set(0);
            let made = &made;
            retry_on_conflict("write", move || async move {
                made.set(made.get() + 1);
                Ok((made.get() == wanted).then_some(wanted))
            })
        };
        assert_eq!(wins_at(ATTEMPTS).await.unwrap(), ATTEMPTS);
        let problem = wins_at(ATTEMPTS + 1).await.unwrap_err().into_problem();
        assert_eq!(
            (problem.reason, &*problem.error),
            (Reason::Unavailable, "cannot write: other clients keep changing it at the same time")
        );
    }
}
