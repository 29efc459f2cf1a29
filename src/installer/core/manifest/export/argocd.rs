//! One `Application` of Argo CD per level, and one above them.

use std::collections::BTreeMap;

use bko_base::names::INSTALLATION;
use bko_base::object::{Live, Object, Runlevel};
use serde::Serialize;
use serde_json::Value;

use super::{File, Group, Manifest, Metadata, below, document, documents, levels};

/// Folder of the levels' applications.
pub(super) const FOLDER: &str = "apps";

/// The application that holds the others.
pub(super) const ROOT: &str = "root.yaml";

const WAVE: &str = "argocd.argoproj.io/sync-wave";

/// Argo CD ignores new commits while it retries, so the retries must end: these take about twelve minutes.
/// `retry.refresh` would be another way, but older versions refuse an Application with that field.
const RETRIES: i8 = 15;

/// Where Argo CD finds the export.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Argo {
    /// URL of the repository.
    pub repository: String,
    /// Branch, tag or commit.
    pub revision: String,
    /// Folder of the export within it.
    pub path: String,
    /// Namespace of the applications.
    pub namespace: String,
    /// Project of the applications.
    pub project: String,
}

type Application<'a> = Manifest<'a, Spec<'a>>;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Spec<'a> {
    project: &'a str,
    source: Source<'a>,
    destination: Destination<'a>,
    sync_policy: SyncPolicy,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Source<'a> {
    #[serde(rename = "repoURL")]
    repository: &'a str,
    target_revision: &'a str,
    path: String,
}

#[derive(Serialize)]
struct Destination<'a> {
    server: &'static str,
    namespace: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SyncPolicy {
    automated: Automated,
    sync_options: [&'static str; 1],
    retry: Retry,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Automated {
    prune: bool,
    self_heal: bool,
}

/// Retries let a level that started too early succeed later.
#[derive(Serialize)]
struct Retry {
    limit: i8,
    backoff: Backoff,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Backoff {
    duration: &'static str,
    factor: u8,
    max_duration: &'static str,
}

pub(super) fn files(groups: &[Group<'_>], options: &Argo, operator_namespace: &str) -> Vec<File> {
    let mut files = Vec::new();
    for group in groups {
        let bodies: Vec<Value> = group.objects.iter().map(|object| in_wave(object)).collect();
        files.push((format!("{}/{}", group.runlevel, group.file_name()), documents(&bodies)));
    }
    for (level, _) in levels(groups) {
        let annotations = BTreeMap::from([(WAVE, wave(level))]);
        let name = format!("{INSTALLATION}-{level}");
        let application = application(name, &level.to_string(), annotations, options, operator_namespace);
        files.push((format!("{FOLDER}/{level}.yaml"), document(&application)));
    }
    let root = application(root_name(), FOLDER, BTreeMap::new(), options, &options.namespace);
    files.push((ROOT.to_owned(), document(&root)));
    files
}

/// Not the installation's own name. Argo CD may track by the label `app.kubernetes.io/instance`, and
/// an application of that name would then prune whatever is made in the cluster.
fn root_name() -> String {
    format!("{INSTALLATION}-root")
}

pub(super) fn has_other_root(earlier: impl Fn(&str) -> Option<String>) -> bool {
    earlier(ROOT).is_some_and(|text| !text.contains(&root_name()))
}

pub(super) fn changeover(Argo { namespace, .. }: &Argo) -> String {
    format!(
        "If Argo CD has an application named `{INSTALLATION}`, it may prune the Secrets. Before you apply `{ROOT}`, \
         delete that application alone: `kubectl -n {namespace} patch applications.argoproj.io {INSTALLATION} --type \
         merge -p '{{\"metadata\":{{\"finalizers\":null}}}}' && kubectl -n {namespace} delete \
         applications.argoproj.io {INSTALLATION}`. Everything else goes on running."
    )
}

fn wave(level: Runlevel) -> String {
    (level as u8).to_string()
}

/// Annotates an object with its sync wave, for users of a single application. A wave of its own stays.
fn in_wave(object: &Object) -> Value {
    let mut body = Value::clone(&object.body);
    if Live(&body).annotation(WAVE).is_none() {
        body["metadata"]["annotations"][WAVE] = wave(object.runlevel).into();
    }
    body
}

fn application<'a>(
    name: String,
    folder: &str,
    annotations: BTreeMap<&'static str, String>,
    options: &'a Argo,
    namespace: &'a str,
) -> Application<'a> {
    Application {
        api_version: "argoproj.io/v1alpha1",
        kind: "Application",
        metadata: Metadata { name, namespace: &options.namespace, annotations },
        spec: Spec {
            project: &options.project,
            source: Source {
                repository: &options.repository,
                target_revision: &options.revision,
                path: below(&options.path, folder),
            },
            destination: Destination { server: "https://kubernetes.default.svc", namespace },
            sync_policy: SyncPolicy {
                automated: Automated { prune: true, self_heal: true },
                sync_options: ["ServerSideApply=true"],
                retry: Retry { limit: RETRIES, backoff: Backoff { duration: "5s", factor: 2, max_duration: "1m" } },
            },
        },
    }
}
