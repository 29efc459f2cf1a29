//! Whether the settings of a process have the value that Compose has resolved for a part of its service.

use std::path::Path;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::{Map, Value, json};

use super::{Part, list, text};

static OPTIONAL: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\$\$|\$\{\w+:?-([^{}]*)\}").unwrap());
static IN_COMMAND: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\$\$|\$\((\w+)\)").unwrap());

pub(super) struct Process<'v> {
    settings: &'v Value,
    resolved: &'v Value,
    folder: &'v Path,
    own: &'v Value,
    /// The templates of its variables.
    env: Map<String, Value>,
}

/// The value of a template while no config var is set. Compose prints a dollar sign as `$$` too.
fn with_defaults(template: &Value) -> String {
    let default = |found: &Captures<'_>| found.get(1).map_or("$$", |default| default.as_str()).to_owned();
    OPTIONAL.replace_all(&text(template), default).into_owned()
}

fn bytes(quantity: &Value) -> Option<u64> {
    let units = [("Gi", 30), ("Mi", 20)];
    units.into_iter().find_map(|(unit, bits)| Some(quantity.as_str()?.strip_suffix(unit)?.parse::<u64>().ok()? << bits))
}

/// The name and the settings of the process that a service has become.
fn find<'v>(service: &str, settings: &'v Value) -> Option<(&'v String, &'v Value)> {
    let mut all = settings["processes"].as_object()?.iter();
    all.find(|(name, process)| *name == service || list(&process["hostNames"]).contains(&json!(service)))
}

impl<'v> Process<'v> {
    pub(super) fn of(service: &str, settings: &'v Value, resolved: &'v Value, folder: &'v Path) -> Self {
        let own = find(service, settings).map_or(&Value::Null, |(_, process)| process);
        let entries = |mapping: &Value| mapping.as_object().cloned().unwrap_or_default();
        let mut env = Map::new();
        // A process that runs the app's image also gets the app's variables.
        if own.is_object() && own["image"].is_null() && own["build"].is_null() {
            let config = entries(&settings["config"]).into_iter();
            env.extend(config.filter_map(|(name, var)| Some((name, var.get("from")?.clone()))));
            let literal = |(name, value): (String, Value)| (name, json!(text(&value).replace('$', "$$")));
            env.extend(entries(&settings["env"]).into_iter().map(literal));
        }
        env.extend(entries(&own["env"]));
        Self { settings, resolved, folder, own, env }
    }

    fn variable(&self, name: &str) -> Option<String> {
        self.env.get(name).map(with_defaults)
    }

    fn build(&self) -> &Value {
        self.own.get("build").unwrap_or(&self.settings["build"])
    }

    /// False also for an attribute that no setting is known to carry.
    pub(super) fn has(&self, part: &Part) -> bool {
        let (own, want, item) = (self.own, &part.value, part.item.as_deref().unwrap_or_default());
        match part.attribute.as_str() {
            "image" | "user" | "hostname" => own[&part.attribute] == *want,
            "working_dir" => own["workingDir"] == *want,
            "command" => self.words(&own["args"]) == *want,
            "entrypoint" => self.words(&own["command"]) == *want,
            "environment" if want.is_null() => self.variable(item).is_none_or(|value| value.is_empty()),
            "environment" => self.variable(item) == Some(text(want)),
            "build.context" => {
                let folder = self.build().get("context").or(self.settings.get("subPath")).map(text);
                self.folder.join(folder.unwrap_or_default()) == Path::new(&text(want))
            }
            "build.dockerfile" => *want == self.build()["dockerfile"].as_str().unwrap_or("Dockerfile"),
            "build.args" => self.build()["env"][item] == *want,
            "ports" => self.has_port(want),
            "volumes" => self.has_mount(want),
            "configs" => self.has_file(&text(&want["target"]), &self.resolved["configs"][item]["file"]),
            "tmpfs" => list(want).iter().all(|path| list(&own["temporaryFolders"]).contains(path)),
            "depends_on" => {
                find(item, self.settings).is_some_and(|(name, _)| list(&own["after"]).contains(&json!(name)))
            }
            "healthcheck.test" if want[0] == "CMD" => list(&own["healthCheck"]["command"]) == &list(want)[1..],
            "healthcheck.test" => own["healthCheck"]["command"] == json!(["/bin/sh", "-c", want[1]]),
            "healthcheck.interval" => own["healthCheck"]["interval"] == *want,
            "healthcheck.timeout" => own["healthCheck"]["timeout"] == *want,
            "stop_grace_period" => own["stopTimeout"] == *want,
            "deploy.replicas" => own["replicas"] == *want,
            "deploy.resources.limits.memory" => bytes(&own["memory"]) == text(want).parse().ok(),
            "shm_size" => bytes(&own["sharedMemory"]) == text(want).parse().ok(),
            _ => false,
        }
    }

    /// The variables, mounts and public ports that it has although Compose's result lacks them.
    pub(super) fn surplus(&self, parts: &[Part]) -> Vec<String> {
        let variables = self.env.keys().cloned();
        // These hold the variables that only a command reads.
        let variables = variables.filter(|name| !name.starts_with("COMPOSE_"));
        let mounts = list(&self.own["volumes"]).iter().chain(list(&self.own["files"])).map(|it| text(&it["path"]));
        let ports = list(&self.own["publicPorts"]).iter().map(|open| {
            format!("{}/{}", open.get("target").unwrap_or(&open["port"]), open["transport"].as_str().unwrap_or("tcp"))
        });
        let is_resolved = |name: &String| {
            let mut names =
                parts.iter().flat_map(|part| [part.item.as_deref(), part.value["target"].as_str()]).flatten();
            names.any(|known| Path::new(known).starts_with(name))
        };
        variables.chain(mounts).chain(ports).filter(|name| !is_resolved(name)).collect()
    }

    /// A command as the kubelet expands it.
    fn words(&self, command: &Value) -> Value {
        let value = |found: &Captures<'_>| {
            found.get(1).map_or_else(|| "$$".to_owned(), |name| self.variable(name.as_str()).unwrap_or_default())
        };
        list(command).iter().map(|word| IN_COMMAND.replace_all(&text(word), &value).into_owned()).collect()
    }

    fn has_port(&self, want: &Value) -> bool {
        let sites = self.own["sites"].as_object().into_iter().flatten().map(|(_, site)| &site["port"]);
        let own_host = (self.settings["exposure"] != "internal").then(|| &self.own["port"]);
        let is_served = want["protocol"] == "tcp" && sites.chain(own_host).any(|port| *port == want["target"]);
        is_served
            || list(&self.own["publicPorts"]).iter().any(|open| {
                text(&open["port"]) == text(want.get("published").unwrap_or(&want["target"]))
                    && *open.get("target").unwrap_or(&open["port"]) == want["target"]
                    && want["protocol"] == open["transport"].as_str().unwrap_or("tcp")
            })
    }

    fn has_file(&self, target: &str, source: &Value) -> bool {
        let want = std::fs::read_to_string(text(source)).unwrap();
        list(&self.own["files"]).iter().filter(|file| file["path"] == target).any(|file| {
            match file["source"].as_str() {
                Some(path) => std::fs::read_to_string(self.folder.join(path)).is_ok_and(|content| content == want),
                None => file["content"] == want,
            }
        })
    }

    fn has_mount(&self, want: &Value) -> bool {
        if want["type"] == "bind" && Path::new(&text(&want["source"])).is_file() {
            return self.has_file(&text(&want["target"]), &want["source"]);
        }
        let mounted = |process: &'v Value, mount: &Value| {
            list(&process["volumes"]).iter().find(|one| one["path"] == mount["target"])
        };
        let Some(own) = mounted(self.own, want) else { return false };
        // Two mounts share their files here if and only if they do in Compose.
        let identity = |mount: &Value| self.resolved["volumes"][text(&mount["source"])]["name"].clone();
        let shares_alike = self.resolved["services"].as_object().unwrap().iter().all(|(name, service)| {
            let process = find(name, self.settings).map_or(&Value::Null, |(_, process)| process);
            list(&service["volumes"]).iter().filter(|other| !identity(other).is_null()).all(|other| {
                let is_same = identity(other) == identity(want);
                mounted(process, other).is_none_or(|theirs| (theirs["name"] == own["name"]) == is_same)
            })
        });
        shares_alike && (own["readOnly"] == true) == (want["read_only"] == true)
    }
}
