//! Compares a pod with its admitted version: which fields somebody changed, and what that does to a
//! pod. Pure.
//!
//! A field that was sent and comes back changed always counts. One that was not sent counts only
//! where it takes something from the pod: the API server fills in dozens by itself.

use bko_base::quantity::Quantity;
use serde_json::Value;

/// A field that somebody changed.
#[derive(Clone, Debug, PartialEq)]
pub struct Mutation {
    /// `.spec.containers[server].securityContext.allowPrivilegeEscalation`.
    pub path: String,
    /// What was sent.
    pub sent: Option<Value>,
    /// What came back.
    pub got: Option<Value>,
}

/// Fields that count although nobody sent them.
const TAKEN: [&str; 17] = [
    "allowPrivilegeEscalation",
    "privileged",
    "seccompProfile",
    "appArmorProfile",
    "seLinuxOptions",
    "runAsUser",
    "runAsGroup",
    "runAsNonRoot",
    "fsGroup",
    "supplementalGroups",
    "readOnlyRootFilesystem",
    "runtimeClassName",
    "hostUsers",
    "affinity",
    "command",
    "args",
    "lifecycle",
];

/// Fields of which every entry counts.
const MAPS: [&str; 4] = ["limits", "requests", "nodeSelector", "capabilities"];

/// Lists whose every further entry counts.
const LISTS: [&str; 3] = ["containers", "initContainers", "env"];

/// Every change that matters, in the order of the fields.
pub fn mutations(sent: &Value, got: &Value) -> Vec<Mutation> {
    let mut found = Vec::new();
    compare(&mut found, ".spec", &sent["spec"], &got["spec"]);
    found
}

fn compare(found: &mut Vec<Mutation>, path: &str, sent: &Value, got: &Value) {
    match (sent, got) {
        (Value::Object(before), Value::Object(after)) => {
            for (name, sent) in before {
                compare_entry(found, &format!("{path}.{name}"), sent, after.get(name));
            }
            for (name, got) in after.iter().filter(|(name, _)| !before.contains_key(*name)) {
                added(found, path, name, got);
            }
        }
        (Value::Array(before), Value::Array(after)) => compare_lists(found, path, before, after),
        _ if same(sent, got) => {}
        _ => found.push(Mutation { path: path.to_owned(), sent: Some(sent.clone()), got: Some(got.clone()) }),
    }
}

fn compare_entry(found: &mut Vec<Mutation>, path: &str, sent: &Value, got: Option<&Value>) {
    match got {
        Some(got) => compare(found, path, sent, got),
        // An empty list or map is as good as none.
        None if sent.as_array().is_some_and(Vec::is_empty) || sent.as_object().is_some_and(|map| map.is_empty()) => {}
        None => found.push(Mutation { path: path.to_owned(), sent: Some(sent.clone()), got: None }),
    }
}

/// Lists of named entries are compared by name, others as sets.
fn compare_lists(found: &mut Vec<Mutation>, path: &str, before: &[Value], after: &[Value]) {
    let key =
        ["name", "mountPath"].into_iter().find(|key| before.iter().chain(after).all(|item| item.get(key).is_some()));
    let Some(key) = key else {
        let lost = before.iter().filter(|sent| !after.iter().any(|got| contains(got, sent)));
        for sent in lost {
            found.push(Mutation { path: path.to_owned(), sent: Some(sent.clone()), got: None });
        }
        let more = [".drop", ".add", ".args", ".command"].iter().any(|end| path.ends_with(end));
        for got in after.iter().filter(|got| more && !before.contains(got)) {
            found.push(Mutation { path: path.to_owned(), sent: None, got: Some(got.clone()) });
        }
        return;
    };
    for sent in before {
        let name = sent[key].as_str().unwrap_or_default();
        compare_entry(found, &format!("{path}[{name}]"), sent, after.iter().find(|got| got[key] == sent[key]));
    }
    let list = path.rsplit('.').next().unwrap_or_default();
    for got in after.iter().filter(|got| !before.iter().any(|sent| sent[key] == got[key])) {
        if LISTS.contains(&list) {
            found.push(entry(path, got));
        }
    }
}

/// A named entry of a list that nobody sent.
fn entry(path: &str, got: &Value) -> Mutation {
    let path = format!("{path}[{}]", got["name"].as_str().unwrap_or_default());
    let told = [&got["image"], &got["value"]].into_iter().find(|value| !value.is_null());
    Mutation { path, sent: None, got: told.cloned() }
}

fn added(found: &mut Vec<Mutation>, parent: &str, name: &str, got: &Value) {
    let path = format!("{parent}.{name}");
    let open = MAPS.contains(&name) || matches!(name, "securityContext" | "resources");
    let within = MAPS.iter().any(|map| parent.strip_suffix(map).is_some_and(|rest| rest.ends_with('.')));
    match got {
        Value::Null => {}
        Value::Object(map) if open || map.is_empty() => {
            map.iter().for_each(|(name, got)| added(found, &path, name, got));
        }
        Value::Array(list) if LISTS.contains(&name) || list.is_empty() => {
            found.extend(list.iter().map(|got| entry(&path, got)));
        }
        got if within || TAKEN.contains(&name) => {
            found.push(Mutation { path, sent: None, got: Some(got.clone()) });
        }
        _ => {}
    }
}

/// Whether all that was sent is in what came back.
fn contains(got: &Value, sent: &Value) -> bool {
    match (got, sent) {
        (Value::Object(got), Value::Object(sent)) => {
            sent.iter().all(|(name, sent)| got.get(name).is_some_and(|got| contains(got, sent)))
        }
        (got, sent) => same(got, sent),
    }
}

/// `1000m` is `1`.
fn same(a: &Value, b: &Value) -> bool {
    let quantity = |value: &Value| Quantity::parse(value.as_str()?);
    a == b || quantity(a).is_some_and(|a| Some(a) == quantity(b))
}

/// `.spec.containers[server].securityContext.allowPrivilegeEscalation: false`.
impl std::fmt::Display for Mutation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (&self.sent, &self.got) {
            (None, Some(got)) => write!(f, "{} is set to {got}", self.path),
            (None, None) => write!(f, "{} is added", self.path),
            (Some(sent), Some(got)) => write!(f, "{} is {got} instead of {sent}", self.path),
            (Some(sent), None) => write!(f, "{} loses {sent}", self.path),
        }
    }
}
