//! What `export` asks of a cluster: the values that `init` would use, and whether objects can be changed.
//!
//! IO: reads and dry runs. Nothing is written.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bko_base::object::Object;
use bko_core::derive::Derivation;
use bko_core::family;
use bko_core::manifest::Rendered;
use bko_core::manifest::export::describe_immutable;
use bko_core::plan::{self, Record};
use bko_core::preflight::access::pod_namespaces;
use bko_core::preflight::requirements::Listed;
use bko_core::profile::{self, Values};
use futures::{StreamExt as _, stream};
use serde_json::Value;

use super::bundle::Source;
use super::pull_secret;
use crate::cli::bundle::BundleArgs;
use crate::cli::exit::Failure;
use crate::cli::{Global, block_on, report, session};
use crate::cluster::apply::Mode;
use crate::cluster::{Cluster, RequestError};
use crate::collect;
use crate::install::InstallError;

const CONCURRENCY: u16 = 16;
const TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// What a cluster contributes to the values of an export.
pub(crate) struct ClusterValues {
    /// The installer's record or an export's recipe, whichever is newer.
    pub(crate) installed: Option<Record>,
    /// The defaults that `init` would use: those that the installation keeps, and those derived now.
    pub(crate) defaults: BTreeMap<String, Value>,
    /// Names of the values that could not be derived.
    pub(crate) not_derived: Vec<&'static str>,
}

/// Reads the values as `cluster plan` does. `earlier` is the export in the folder, and counts if nothing is installed.
pub(crate) fn read(args: &BundleArgs, global: &Global, earlier: Option<Record>) -> Result<ClusterValues, Failure> {
    // The export renders the cluster's copy of the installed profile, so the defaults must come from that copy too.
    let args = &args.as_installed();
    block_on(async {
        let cluster = open(global).await?;
        let source = Source::new(&cluster, global, args)?;
        let installed = source.current().await?;
        let wanted = if installed.is_some() { source.wanted(false).await? } else { source.on_top_of(earlier).await? };
        // Most values are read only by a first installation, so one that began as an export may never have read them.
        let began_as_export = installed.is_some() && wanted.record.is_none();
        let mut not_derived = Vec::new();
        for derivation in at_their_default(global, &wanted.values) {
            let was_skipped = began_as_export && !derivation.is_late;
            if was_skipped || is_forbidden(&cluster, derivation.lists).await.map_err(failure)? {
                not_derived.push(derivation.value);
            }
        }
        Ok(ClusterValues { installed, defaults: wanted.values.defaults().clone(), not_derived })
    })
}

/// The derivations of the enabled families whose value nobody has set and no cluster has given.
pub(crate) fn at_their_default(global: &Global, values: &Values) -> Vec<Derivation> {
    let is_default = |source: &profile::Source| match source {
        profile::Source::Brought { onto, .. } => **onto == profile::Source::Default,
        source => *source == profile::Source::Default,
    };
    let unset: BTreeSet<&str> =
        values.iter().filter(|(_, entry)| is_default(&entry.source)).map(|(name, _)| name).collect();
    let mut families = global.platform.families();
    families.retain(|family| values.get(&format!("{}.enabled", family.name)) == Some(&Value::Bool(true)));
    let all = families.iter().flat_map(|family| family.derivations);
    all.filter(|derivation| unset.contains(derivation.value)).copied().collect()
}

async fn is_forbidden(cluster: &Cluster, lists: &[&str]) -> Result<bool, RequestError> {
    for path in lists {
        if matches!(collect::list(cluster, path).await?, Listed::Forbidden) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The namespaces in which `init` would create its pull Secret.
pub(crate) fn pull_secret_namespaces(global: &Global, built_in: &Rendered) -> BTreeSet<String> {
    let mut namespaces = pod_namespaces(built_in, &family::requirements(&global.platform.families(), built_in));
    namespaces.extend(built_in.objects.iter().filter_map(pull_secret::namespace_of_later_pods));
    namespaces
}

/// The API server's verdict on the objects of an export.
#[derive(Default)]
pub(crate) struct DryRuns<'a> {
    /// A line for each object that cannot be changed.
    pub(crate) immutable: Vec<String>,
    /// The objects on which it gave no verdict.
    pub(crate) unchecked: Vec<&'a Object>,
}

/// Sends each object that would change as a dry run.
pub(crate) fn dry_run<'a>(global: &Global, objects: &'a [Object]) -> Result<DryRuns<'a>, Failure> {
    // The data of a Secret is in no export.
    let objects: Vec<&Object> = objects.iter().filter(|object| !plan::is_secret(&object.body)).collect();
    let answers: Vec<_> = block_on(async {
        let cluster = open(global).await?;
        let requests = stream::iter(&objects).map(|object| why_immutable(&cluster, object));
        Ok(requests.buffered(CONCURRENCY.into()).collect::<Vec<_>>().await)
    })?;
    let (mut dry_runs, mut reasons) = (DryRuns::default(), Vec::new());
    for (object, answer) in objects.into_iter().zip(answers) {
        match answer {
            Ok(why) => dry_runs.immutable.extend(why.map(|why| describe_immutable(object, &why))),
            Err(error @ RequestError::Forbidden { .. }) => {
                dry_runs.unchecked.push(object);
                reasons.push(error.to_string());
            }
            Err(error @ (RequestError::Refused { .. } | RequestError::Malformed { .. })) => {
                dry_runs.unchecked.push(object);
                report::message(global, &format!("warning: a dry run failed: {error}"));
            }
            Err(error) => return Err(failure(error)),
        }
    }
    if let Some(first) = reasons.first() {
        let count = reasons.len();
        let problem = format!("cannot check {count} of the objects for changes of immutable fields in the cluster");
        report::message(global, &format!("warning: {problem}: {first}"));
    }
    Ok(dry_runs)
}

async fn why_immutable(cluster: &Cluster, object: &Object) -> Result<Option<String>, RequestError> {
    let live = match cluster.get(&object.id).await {
        Err(RequestError::NotServed { .. }) => None,
        live => live?,
    };
    if live.is_none_or(|live| plan::is_noop_apply(&live, &object.body)) {
        return Ok(None);
    }
    // Flux and Argo CD take over the fields of other managers too.
    let Err(error) = cluster.apply(&object.id, &object.body, Mode::DryRun { force: true }).await else {
        return Ok(None);
    };
    match &error {
        RequestError::Refused { code, causes, .. } => plan::immutable(*code, causes).map(Some).ok_or(error),
        _ => Err(error),
    }
}

async fn open(global: &Global) -> Result<Cluster, Failure> {
    session::open(global, CONCURRENCY, TIMEOUT, report::warnings(global)).await
}

fn failure(error: RequestError) -> Failure {
    session::failure(InstallError::Observe(vec![error]))
}
