//! Versions, values, history, and the results of `cluster status` and `cluster check`. IO: that of those commands.
//!
//! Their usual output quotes live fields, values and the last lines of logs, so each is reduced here.

use bko_base::VERSION;
use bko_base::json::to_value;
use bko_base::value::Type;
use bko_core::bundle::Bundle;
use bko_core::plan::{Action, Change, Revision};
use bko_core::preflight::{Check, Report};
use bko_core::profile::{ResolvedValue, Values};
use serde_json::{Value, json};

use super::collection::{Collection, Step, describe, in_time};
use super::quotes::{without_injected_values, without_values};
use crate::cli::bundle::BundleArgs;
use crate::cli::exit::Failure;
use crate::cli::{Global, session};
use crate::cluster::{ApiAnswer, Cluster};
use crate::commands::cluster::bundle::{Source, Wanted};
use crate::commands::cluster::check::examine;
use crate::commands::cluster::image::ImageArgs;
use crate::commands::cluster::status::{departs_from_export, installed};
use crate::install::{self, Installation};

pub(super) const STATUS: &str = "status.json";
pub(super) const CHECK: &str = "check.json";
const VERSIONS: &str = "versions.json";

/// Adds versions, values and history. Returns what is installed, and whether an export has installed it.
pub(super) async fn installation(
    step: &Step,
    source: &Source<'_>,
    bundle: &Bundle,
    collection: &mut Collection,
) -> Option<(Wanted, bool)> {
    let cluster = step.for_request();
    let kubernetes = match in_time(&cluster, "read the version of Kubernetes", cluster.ask("/version")).await {
        Ok(ApiAnswer::Yes(version)) => version["gitVersion"].clone(),
        Ok(ApiAnswer::No { message: cause, .. }) | Err(cause) => {
            collection.gap(VERSIONS, cause);
            Value::Null
        }
    };
    let found = within(&step.cluster, "read the record", installed(source)).await;
    let found = found.and_then(|found| found.ok_or_else(|| "no installation is recorded in this cluster".to_owned()));
    let found = found.map_err(|cause| collection.gap("values.json, history.json and status.json", cause)).ok();
    let record = found.as_ref().and_then(|(wanted, _)| wanted.record.as_ref());
    let versions = json!({
        "client": {"version": VERSION, "os": std::env::consts::OS, "architecture": std::env::consts::ARCH},
        "installed": record.map(|record| json!({"version": record.run.version, "image": record.run.settings.image})),
        "kubernetes": kubernetes,
    });
    collection.add_json(VERSIONS, versions);
    collection.add_json("history.json", record?.history.iter().map(revision).collect());
    collection.add_json("values.json", values(&found.as_ref()?.0.values, bundle));
    found
}

/// Adds the result of `cluster status`.
pub(super) async fn status(step: &Step, wanted: &Wanted, is_exported: bool, collection: &mut Collection) {
    let Some(record) = &wanted.record else { return };
    let installation = Installation::of(wanted.rendered.clone(), wanted.settings.clone());
    let work = async { install::status(&step.cluster, &installation, record).await.map_err(session::failure) };
    let mut status = match within(&step.cluster, "read the status", work).await {
        Ok(status) => status,
        Err(cause) => return collection.gap(STATUS, cause),
    };
    if is_exported {
        status.drift.retain_mut(departs_from_export);
    }
    let drift = std::mem::take(&mut status.drift);
    status.message = status.message.as_deref().map(summary);
    let mut document = to_value(&status);
    document["drift"] = drift.iter().map(changed_fields).collect();
    document["exported"] = is_exported.into();
    collection.add_json(STATUS, document);
}

/// Adds the findings of `cluster check`, as far as it gets.
pub(super) async fn check(step: &Step, global: &Global, place: &BundleArgs, collection: &mut Collection) {
    let mut findings = Vec::new();
    let work = async {
        let source = Source::new(&step.cluster, global, place)?;
        let mut wanted = source.wanted(false).await?;
        let origin = ImageArgs::default().complete(&step.cluster, place, &mut wanted).await?;
        examine(&step.cluster, global, &source, (&wanted, origin), &mut findings).await
    };
    if let Err(cause) = within(&step.with_cleanup(), "finish the checks", work).await {
        collection.gap(CHECK, cause);
    }
    for finding in &mut findings {
        let quotes_errors = finding.check == Check::PLAN || finding.check == Check::INSTALLATION;
        let reduce: fn(&str) -> String = if quotes_errors { without_values } else { without_injected_values };
        finding.message = reduce(&finding.message);
    }
    if !findings.is_empty() {
        collection.add_json(CHECK, to_value(&Report::new(findings)));
    }
}

/// Awaits the work of another command until the cluster's deadline. The error is the cause of a gap.
async fn within<T>(cluster: &Cluster, what: &str, work: impl Future<Output = Result<T, Failure>>) -> Result<T, String> {
    let result = cluster.within_limits(what, Box::pin(work)).await.map_err(describe)?;
    result.map_err(|failure| without_values(&failure.into_problem().error))
}

/// The first line of a run's failure. The other lines have the end of some container's log.
fn summary(message: &str) -> String {
    without_values(message.lines().next().unwrap_or_default())
}

fn revision(revision: &Revision) -> Value {
    let run = &revision.run;
    json!({
        "revision": revision.revision,
        "origin": revision.origin,
        "state": run.state,
        "message": run.message.as_deref().map(summary),
        "version": run.version,
        "profile": run.settings.profile,
        "started": run.started,
        "finished": run.finished,
        "counts": revision.counts,
    })
}

/// An object that has drifted, with the paths of its changed fields but not their values.
fn changed_fields(change: &Change) -> Value {
    let fields = match &change.action {
        Action::Configure { changes } | Action::Recreate { changes, .. } => changes.as_slice(),
        _ => &[],
    };
    let paths = Vec::from_iter(fields.iter().map(|field| &field.path));
    json!({"object": change.id, "component": change.component, "fields": paths})
}

/// The values of the built-in components. Those of own components have no declaration that says what is secret.
fn values(values: &Values, bundle: &Bundle) -> Value {
    let built_in = values.iter().filter(|(name, _)| bundle.values.contains_key(*name));
    built_in.map(|(name, entry)| (name, json!({"value": shown(entry), "source": entry.source.to_string()}))).collect()
}

fn shown(entry: &ResolvedValue) -> Value {
    let value = entry.spec.show(&entry.value);
    let is_harmless = matches!(entry.spec.items, Some(Type::Image | Type::Quantity | Type::Size));
    if is_harmless || value == entry.spec.default { value } else { without_free_text(&value, false) }
}

/// Omits the texts within mappings, which hold annotations and the variables of apps.
fn without_free_text(value: &Value, is_in_mapping: bool) -> Value {
    match value {
        Value::String(_) if is_in_mapping => "(omitted)".into(),
        Value::Array(items) => items.iter().map(|item| without_free_text(item, is_in_mapping)).collect(),
        Value::Object(fields) => fields.iter().map(|(name, it)| (name.clone(), without_free_text(it, true))).collect(),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_within_mappings_are_omitted() {
        let value = json!(["example.org", {"env": {"A": "hunter22"}, "replicas": 2, "args": ["x"]}]);
        let want = json!(["example.org", {"env": {"A": "(omitted)"}, "replicas": 2, "args": ["(omitted)"]}]);
        assert_eq!(without_free_text(&value, false), want);
    }

    #[test]
    fn a_failed_run_loses_the_log_lines_that_it_quotes() {
        assert_eq!(summary("Deployment a/b is not ready\n  GET /?user=1"), "Deployment a/b is not ready");
    }
}
