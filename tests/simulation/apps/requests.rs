//! The controller's requests: what is checked of them, and those that the model does not answer.

use bko_apps_core::api::{annotation, label};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::project::Rule;
use bko_apps_core::{edge, job, project};
use bko_apps_data_core::names::BACKUP_NAMESPACE;
use bko_simulation::{
    Call, Cluster, Event, Kind, Model, ModelRefusal, NOT_FOUND, Weather, Write, Written, percent, reach, require,
};
use serde_json::{Value, json};

use crate::apps::kubelet::Pod;
use crate::apps::namespaces::is_apply;
use crate::apps::world::{Project, State, World, second};

/// What every container prints before it crashes.
pub(crate) const LAST_WORDS: &str = "fatal: no database\n";

/// No history needs nearly so many. A controller in a loop is stopped here.
const MOST_WRITES: u64 = 3000;

/// The ClusterRole of `manifests/apps/previews.yaml`.
const PREVIEWS: &[Rule] = &[
    ("", "namespaces", &["create", "delete"]),
    ("", "resourcequotas", &["create"]),
    ("shpyrd.io", "apps", &["create", "delete"]),
    ("rbac.authorization.k8s.io", "roles", &["patch"]),
    ("rbac.authorization.k8s.io", "rolebindings", &["patch"]),
];

/// The Role of `manifests/apps/backup.yaml.j2`, without what only the write-ahead log needs.
const BACKUPS: &[Rule] =
    &[("batch", "jobs", &["list", "create", "delete"]), ("", "pods", &["list"]), ("", "secrets", &["get", "create"])];

impl Cluster for World {
    fn model<T>(&self, with: impl FnOnce(&mut Model) -> T) -> T {
        with(&mut self.state().model)
    }

    /// Faults hit writes most, so that passes get that far.
    fn weather(&self, call: &Call) -> Weather {
        let weather = self.state().servers.weather;
        if call.is_write() || percent(10) { weather } else { Weather { lost: 0, ..weather } }
    }

    fn intercept(&self, call: &Call) -> Option<Result<String, ModelRefusal>> {
        let role = match call.namespace.as_str() {
            "" => &[],
            edge::NAMESPACE => project::EDGE,
            BACKUP_NAMESPACE => BACKUPS,
            _ => project::PROJECT,
        };
        require(is_allowed(call, role), format_args!("no role allows to {} {}", call.method, call.plural));
        if let Some(refusal) = self.refusal(call) {
            return Some(Err(refusal));
        }
        if call.is_write() {
            return Some(self.serve_write(call));
        }
        let answer = match (call.plural.as_str(), call.name.is_empty()) {
            _ if call.is_watch() || call.namespace == edge::NAMESPACE => return None,
            ("nodes", _) => {
                let node = json!({"metadata": {"name": "node", "labels": {"kubernetes.io/arch": "amd64"}}});
                json!({"metadata": {"resourceVersion": "1"}, "items": [node]})
            }
            // CloudNativePG is not installed, and the servers of add-ons have no pods here.
            ("clusters", _) => return Some(Err(NOT_FOUND)),
            ("pods", true) if is_for_an_addon(call) => json!({"items": []}),
            ("pods", true) if is_for_data_jobs(call) => json!({"items": self.state().data_pods(call)}),
            ("events", _) => json!({"items": []}),
            ("pods", true) => {
                self.project(call, |it| json!({"items": Vec::from_iter(it.pods.iter().map(Pod::object))}))
            }
            ("pods", false) => {
                let of_data_job = self.state().data_log(&call.name);
                return Some(Ok(of_data_job.unwrap_or_else(|| self.project(call, |project| log(project, call)))));
            }
            ("apps", false) => {
                let app = self.get(Kind::App, &format!("{}/{}", call.namespace, call.name))?;
                self.project(call, |project| project.readers.insert(call.sender.name.clone(), (app, false)));
                return None;
            }
            _ => return None,
        };
        Some(Ok(answer.to_string()))
    }

    fn written(&self, _: &str, _: Option<&Value>, event: &Event) {
        self.state().changed(event);
    }
}

impl World {
    fn project<T>(&self, call: &Call, with: impl FnOnce(&mut Project) -> T) -> T {
        let mut state = self.state();
        let at = state.project_in(&call.namespace);
        with(&mut state.projects[at])
    }

    fn refusal(&self, call: &Call) -> Option<ModelRefusal> {
        let state = self.state();
        let at = state.find_project(if call.kind == Some(Kind::Namespace) { &call.name } else { &call.namespace })?;
        state.projects[at].refusal(call, !is_allowed(call, &[]))
    }

    fn apply_or_create(&self, call: &Call) -> Written {
        let (kind, name) = (call.kind.unwrap(), &format!("{}/{}", call.namespace, call.name));
        if !is_apply(call) || self.get(kind, name).is_some() {
            return self.apply(call);
        }
        let write = Write { method: "POST", kind, name, status: false, dry_run: false, body: &call.body };
        self.write(&call.sender.name, write)
    }

    fn serve_write(&self, call: &Call) -> Result<String, ModelRefusal> {
        let is_deposed = {
            let mut state = self.state();
            (state.servers.writes, state.last_write) = (state.servers.writes + 1, second());
            require(state.servers.writes <= MOST_WRITES, "it never becomes still");
            state.servers.is_deposed(&call.sender)
        };
        let is_of_a_project = !["", edge::NAMESPACE, BACKUP_NAMESPACE].contains(&call.namespace.as_str());
        if is_deposed && is_of_a_project && is_forgotten(&self.state(), call) {
            return Err(ModelRefusal { code: 503, reason: "Forgotten" });
        }
        let before = self.state().model.version();
        let answer = self.apply_or_create(call);
        match &answer {
            Ok(_) if call.is("DELETE", Kind::Namespace) => {
                let state = self.state();
                state.check_deletion(state.project_in(&call.name));
            }
            Ok(_) if is_of_a_project => self.project(call, |project| check_written(project, call)),
            Ok(_) => {}
            Err(refused) => {
                require(matches!(refused.code, 404 | 409), format_args!("a write is invalid: {}", call.body))
            }
        }
        if let Ok(created) = &answer
            && call.method == "POST"
            && !call.query.contains_key("dryRun")
        {
            let mut state = self.state();
            let is_late = is_deposed && !state.servers.die_at_each_step;
            state.check_created(&created.value, is_late);
        }
        if is_deposed && answer.is_ok() {
            reach("a deposed controller writes");
        }
        // A new controller knows no traffic, and so takes a drowsy app for busy. To fall asleep is one step.
        if !is_deposed && !call.is("PUT", Kind::Ingress) && self.state().model.version() != before {
            self.after_step();
        }
        answer.map(|stored| stored.json.to_string())
    }
}

fn is_for_an_addon(call: &Call) -> bool {
    call.query.get("labelSelector").is_some_and(|it| AddonKind::ALL.iter().any(|kind| it.starts_with(kind.label())))
}

fn is_for_data_jobs(call: &Call) -> bool {
    let selector = call.query.get("labelSelector").and_then(|selector| selector.split_once(['=', ',']));
    call.namespace == BACKUP_NAMESPACE
        || selector.is_some_and(|(name, _)| [label::DATA, label::REHEARSAL].contains(&name))
}

/// Whether the controller's ClusterRoles or this Role allow a request. Everybody may read the version.
fn is_allowed(call: &Call, role: &[Rule]) -> bool {
    let verb = match call.method.as_str() {
        "GET" if call.is_watch() => "watch",
        "GET" if call.name.is_empty() => "list",
        "GET" => "get",
        "POST" => "create",
        "PUT" => "update",
        "PATCH" => "patch",
        "DELETE" => "delete",
        other => other,
    };
    let resource = format!("{}/{}", call.plural, call.subresource);
    let mut rules = project::CLUSTER.iter().chain(PREVIEWS).chain(role);
    call.plural.is_empty() || rules.any(|rule| rule.1 == resource.trim_end_matches('/') && rule.2.contains(&verb))
}

/// Whether a Release or Build is made whose number has been pruned. Nothing can fence a POST, so it is assumed
/// that no pause outlasts all that an app keeps: 50 in an installation, but only 3 here.
fn is_forgotten(state: &State, call: &Call) -> bool {
    let ledger = &state.projects[state.project_in(&call.namespace)].ledger;
    let made = if call.kind == Some(Kind::Release) { ledger.releases.len() } else { ledger.builds.len() };
    let number = call.body["spec"]["number"].as_u64().filter(|_| call.method == "POST");
    number.is_some_and(|number| number as usize + state.settings.config.keep <= made)
}

/// A write has just succeeded.
fn check_written(project: &mut Project, call: &Call) {
    if call.is("DELETE", Kind::App) {
        require(project.is_leaving(), format_args!("an App is deleted before its namespace: {}", project.name));
    }
    if !project.is_alive() {
        return;
    }
    let answered = project.app().status.as_ref().and_then(|status| Some(status.rollback.as_ref()?.request.clone()));
    // The loop of previews writes without that read.
    let Some((app, has_written)) = project.readers.get_mut(&call.sender.name) else { return };
    if call.kind == Some(Kind::App) && std::mem::replace(has_written, true) {
        reach("a pass plans again without reading");
    }
    if call.kind == Some(Kind::Secret) && call.body["metadata"]["name"] == project::config_secret(project.name) {
        let asked = &app["metadata"]["annotations"][annotation::ROLLBACK_TO];
        require(answered.is_none_or(|request| *asked != request), "config vars are overwritten after their rollback");
    }
}

fn log(project: &Project, call: &Call) -> String {
    if call.query.get("previous").is_some_and(|previous| previous == "true") {
        return LAST_WORDS.into();
    }
    let printed = project.pods.iter().find(|pod| pod.name == call.name).and_then(|pod| pod.printed.as_deref());
    printed.map_or("build | a line\n".into(), |report| format!("{}{report}\n", job::REPORT))
}
