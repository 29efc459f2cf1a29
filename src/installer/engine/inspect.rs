//! What an account can tell of an installation that may only read, and no Secret.
//!
//! In: the namespace of the record. Out: an [`Inspection`], which holds none of the recorded values but the image, and
//! names what was not checked.
//! IO: reads of the API server, and what the families' checks do. There is no write and no dry run.

mod attention;
mod certificates;
mod components;
mod drift;
mod drift_report;
mod findings;
mod surroundings;
mod view;

use std::collections::BTreeSet;

use anyhow::anyhow;
use bko_base::object::Object;
use bko_core::bundle::policy::Policy;
use bko_core::manifest::Rendered;
use bko_core::plan::{self, Record};
use jiff::Timestamp;

use crate::cli::Global;
use crate::cli::bundle::BundleArgs;
use crate::cli::exit::{Code, Failure};
use crate::cli::platform::Platform;
use crate::cluster::Cluster;
use crate::cluster::exported::{self, Exported};
use crate::cluster::observe::Policies;
use crate::cluster::record;
use crate::cluster::stored_profile::{self, StoredProfile};
pub use drift_report::drift_report;
pub use view::Inspection;
use view::{Revision, Unchecked};

/// What is to be inspected.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The executable's families.
    pub platform: &'static Platform,
    /// Of the record, or of an export's ConfigMap.
    pub namespace: &'a str,
    /// The families whose checks of an installation create objects. Those are not run.
    pub writers: &'a [&'a str],
    /// The time.
    pub now: Timestamp,
}

/// What shall be there.
struct Installed {
    record: Record,
    is_exported: bool,
    /// Absent if the profile was a file of which the cluster has no copy, or this version refuses a value.
    rendered: Option<Rendered>,
    objects: Vec<Object>,
}

/// Looks at an installation.
///
/// # Errors
/// [`Code::Refused`] when neither a record nor an export says what is installed. Otherwise when the record cannot be
/// read, or the API server does not answer.
pub async fn inspect(cluster: &Cluster, request: Request<'_>) -> Result<Inspection, Failure> {
    let Installed { record, is_exported, rendered, objects } = installed(cluster, request).await?;
    let policies = policies(request.platform)?;
    let (seen, around, (findings, mut unchecked)) = tokio::try_join!(
        components::look(cluster, &objects, &policies),
        surroundings::look(cluster, &objects, &record.run.settings.image, request.now),
        findings::look(cluster, request.platform, request.writers, rendered.as_ref()),
    )?;
    if objects.is_empty() {
        let why = "the export's profile or values cannot be rendered here";
        unchecked.push(Unchecked::new("components and drift", why, view::STATUS));
    }
    unchecked.extend(components::unchecked(&seen).into_iter().chain(around.unchecked));
    let drift = seen.iter().filter_map(|seen| drift::of(seen.object, seen.live.as_ref()?, is_exported));
    let mut inspection = Inspection {
        checked_at: request.now,
        exported: is_exported,
        state: record.run.state,
        profile: record.run.settings.profile,
        version: record.run.version,
        image: record.run.settings.image,
        namespace: request.namespace.into(),
        attention: Vec::new(),
        components: components::of(&seen),
        compared: seen.iter().filter(|seen| seen.live.is_some()).count(),
        drift: drift.collect(),
        revisions: record.history.iter().rev().map(Revision::from).collect(),
        certificates: certificates::of(rendered.as_ref(), &record.certificate_ends, &seen, request.now),
        leaders: around.leaders,
        nodes: around.nodes,
        volumes: around.volumes,
        managed: around.managed,
        findings,
        unchecked,
    };
    inspection.attention = attention::of(&inspection, bko_base::VERSION);
    Ok(inspection)
}

async fn installed(cluster: &Cluster, request: Request<'_>) -> Result<Installed, Failure> {
    let namespace = request.namespace;
    let (record, is_exported) = match record::load(cluster, namespace).await.map_err(unread)? {
        Some(record) => match exported::newer_recipe(cluster, namespace).await.map_err(unread)? {
            Some(recipe) => (recipe.into_record(), true),
            None => (record, false),
        },
        None => match exported::find(cluster, namespace).await.map_err(unread)? {
            Some(Exported::From(recipe)) => (recipe.into_record(), true),
            _ => {
                let error = anyhow!("namespace \"{namespace}\" has no record of an installation or of an export");
                let hint = "run `bko-install cluster init`, or apply the export again";
                return Err(Failure::new(Code::Refused, error).hint(hint));
            }
        },
    };
    let mut objects = match record.history.last().filter(|last| !last.objects.is_empty()) {
        Some(last) => record::objects(cluster, namespace, last).await.map_err(unread)?,
        None => Vec::new(),
    };
    // An export records no objects, and a run with `--only` or `--skip` only those of its components.
    let rendered = rendering(cluster, request.platform, namespace, &record).await?;
    let recorded = BTreeSet::from_iter(objects.iter().map(|object| object.component.clone()));
    let all = rendered.iter().flat_map(|rendered| &rendered.objects);
    objects.extend(all.filter(|object| !recorded.contains(&object.component)).cloned());
    objects.iter_mut().for_each(|object| plan::drop_placeholders(&mut object.body));
    Ok(Installed { record, is_exported, rendered, objects })
}

/// Renders the record's profile and values, with the cluster's copy of a profile that is a file.
async fn rendering(
    cluster: &Cluster,
    platform: &'static Platform,
    namespace: &str,
    record: &Record,
) -> Result<Option<Rendered>, Failure> {
    let is_built_in = platform.bundle()?.has_profiles(&record.run.settings.profile);
    let stored = if is_built_in { None } else { stored_profile::load(cluster, namespace).await.map_err(unread)? };
    Ok(render(platform, record, stored.as_ref()))
}

/// Leaves out the cause of a malformed record, which may quote a value.
fn unread(error: record::RecordError) -> Failure {
    let hint = error.hint();
    let error = match error {
        record::RecordError::Request { .. } => error.into(),
        _ => anyhow!("{error}"),
    };
    Failure { code: Code::Failed, error: Some(error), hint }
}

/// As `cluster status` does. Its faults quote values, so they are not told.
fn render(platform: &'static Platform, record: &Record, stored: Option<&StoredProfile>) -> Option<Rendered> {
    let global = Global { kubeconfig: None, context: None, no_color: true, quiet: true, verbose: 0, platform };
    let args = BundleArgs::default().with_stored(stored);
    let recorded = args.recorded(&global, record).ok()?;
    let (profile, values) = args.resolve_quietly(&global, recorded, &record.run.settings.image).ok()?;
    args.render(&global, &profile, &values).ok()
}

/// When the objects of each component are ready. That depends on no value.
fn policies(platform: &Platform) -> Result<Policies, Failure> {
    let components = platform.bundle()?.components.values();
    let policy = |readiness| Policy { readiness, ..Policy::default() };
    Ok(components.map(|component| (component.name.clone(), policy(component.policy.readiness.clone()))).collect())
}
