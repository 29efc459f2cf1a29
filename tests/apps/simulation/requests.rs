//! The controller's requests: what is checked of them, and those that the model does not answer.

use bko_apps_core::api::{annotation, label};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::{edge, job, project};
use bko_simulation::{Call, Cluster, Event, Kind, Model, ModelRefusal, NOT_FOUND, Weather, percent, reach, require};
use serde_json::{Value, json};

use crate::kubelet::Pod;
use crate::world::{Project, State, World, second};

/// What every container prints before it crashes.
pub(crate) const LAST_WORDS: &str = "fatal: no database\n";

/// No history needs nearly so many. A controller in a loop is stopped here.
const MOST_WRITES: u64 = 3000;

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
        require(is_allowed(call), format_args!("no role allows to {} {}", call.method, call.plural));
        if call.is_write() {
            return Some(self.serve_write(call));
        }
        let answer = match (call.plural.as_str(), call.name.is_empty()) {
            _ if call.is_watch() || call.namespace == edge::NAMESPACE => return None,
            ("nodes", _) => {
                let node = json!({"metadata": {"name": "node", "labels": {"kubernetes.io/arch": "amd64"}}});
                json!({"metadata": {"resourceVersion": "1"}, "items": [node]})
            }
            ("namespaces", _) => {
                json!({"metadata": {"name": call.name, "labels": {label::APP: call.name.strip_prefix("app-")}}})
            }
            // CloudNativePG is not installed, and the servers of add-ons have no pods here.
            ("clusters", _) => return Some(Err(NOT_FOUND)),
            ("pods", true) if is_for_an_addon(call) => json!({"items": []}),
            ("events", _) => json!({"items": []}),
            ("pods", true) => {
                self.project(call, |it| json!({"items": Vec::from_iter(it.pods.iter().map(Pod::object))}))
            }
            ("pods", false) => return Some(Ok(self.project(call, |project| log(project, call)))),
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

    fn serve_write(&self, call: &Call) -> Result<String, ModelRefusal> {
        let is_deposed = {
            let mut state = self.state();
            (state.servers.writes, state.last_write) = (state.servers.writes + 1, second());
            require(state.servers.writes <= MOST_WRITES, "it never becomes still");
            state.servers.is_deposed(&call.sender)
        };
        let is_of_a_project = call.namespace != edge::NAMESPACE;
        if is_deposed && is_of_a_project && is_forgotten(&self.state(), call) {
            return Err(ModelRefusal { code: 503, reason: "Forgotten" });
        }
        let answer = self.apply(call);
        match &answer {
            Ok(_) if is_of_a_project => self.project(call, |project| check_written(project, call)),
            Ok(_) => {}
            Err(refused) => {
                require(matches!(refused.code, 404 | 409), format_args!("a write is invalid: {}", call.body))
            }
        }
        if is_deposed && answer.is_ok() {
            reach("a deposed controller writes");
        }
        answer.map(|stored| stored.json.to_string())
    }
}

fn is_for_an_addon(call: &Call) -> bool {
    call.query.get("labelSelector").is_some_and(|it| AddonKind::ALL.iter().any(|kind| it.starts_with(kind.label())))
}

/// Whether the controller's roles allow a request. Everybody may read the version.
fn is_allowed(call: &Call) -> bool {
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
    let role = match call.namespace.as_str() {
        "" => &[],
        edge::NAMESPACE => project::EDGE,
        _ => project::PROJECT,
    };
    let mut rules = project::CLUSTER.iter().chain(role);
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
    let answered = project.app().status.as_ref().and_then(|status| Some(status.rollback.as_ref()?.request.clone()));
    let (app, has_written) = project.readers.get_mut(&call.sender.name).unwrap();
    if call.kind == Some(Kind::App) && std::mem::replace(has_written, true) {
        reach("a pass plans again without reading");
    }
    if call.kind == Some(Kind::Secret) && call.body["metadata"]["name"] == project::config_secret(project.name) {
        let asked = &app["metadata"]["annotations"][annotation::ROLLBACK_TO];
        require(answered.is_none_or(|request| *asked != request), "config vars are overwritten after their rollback");
    }
}

fn log(project: &Project, call: &Call) -> String {
    if call.query["previous"] == "true" {
        return LAST_WORDS.into();
    }
    let printed = project.pods.iter().find(|pod| pod.name == call.name).and_then(|pod| pod.printed.as_deref());
    printed.map_or("build | a line\n".into(), |report| format!("{}{report}\n", job::REPORT))
}
