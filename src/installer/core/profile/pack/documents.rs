//! Reads manifests that other people and tools wrote, as kubectl would read them. Pure.
//!
//! No message quotes a value, because the file may hold a Secret.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_base::document::{self, Document, kind_of};
use bko_base::fault::Fault;
use bko_base::object::{Live, ObjectId};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::spelling;
use crate::plan::is_secret;

/// Largest object as JSON, in bytes: etcd stores no larger one by default.
const MAX_OBJECT_BYTES: usize = 1536 << 10;

/// Metadata that the API server sets, and that manifests taken from a cluster still have.
const SERVER_METADATA: [&str; 6] =
    ["creationTimestamp", "generation", "managedFields", "resourceVersion", "selfLink", "uid"];

/// Annotations in which tools repeat the whole object, with the data of a Secret.
const COPY_ANNOTATIONS: [&str; 3] =
    ["kubectl.kubernetes.io/last-applied-configuration", "kapp.k14s.io/original", "objectset.rio.cattle.io/applied"];

/// One object of a file.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The line at which it begins.
    pub line: usize,
    /// The object. A Secret has only `data`, and no `stringData`.
    pub body: Value,
}

/// The objects of a file. The items of a `List` count as objects.
pub(crate) fn read(path: &str, text: &str, faults: &mut Vec<Fault>) -> Vec<Manifest> {
    let (documents, syntax_faults) = document::parse(path, text);
    faults.extend(syntax_faults.into_iter().map(without_value));
    let lines: Vec<&str> = text.lines().collect();
    let mut manifests = Vec::new();
    for mut document in documents {
        let mut value = document.value.take();
        read_as_yaml_1_1(&mut value, &mut Vec::new(), &document, &lines);
        for Manifest { line, mut body } in flatten(value, &[], &document) {
            match prepare(&mut body) {
                Ok(()) => manifests.push(Manifest { line, body }),
                Err(message) => faults.push(Fault::at(path, line, message)),
            }
        }
    }
    manifests
}

/// The parser quotes a tag and a number that is too large. Either may be a password that lacks its quotes.
fn without_value(fault: Fault) -> Fault {
    let message = if fault.message.starts_with("tag ") {
        "YAML tags are not supported: a value that begins with ! needs quotes"
    } else if ["invalid type: ", "invalid value: "].iter().any(|words| fault.message.contains(*words)) {
        "this value cannot be read: put it in quotes"
    } else {
        return fault;
    };
    Fault { message: message.to_owned(), ..fault }
}

/// The cluster keeps a template's text, so it must hold no Secret, even in a branch that is not rendered.
pub(crate) fn secret_in_template(path: &str, text: &str) -> Option<Fault> {
    let is_secret_kind = |line: &str| {
        let kind = line.strip_prefix("kind:").and_then(|rest| rest.split_whitespace().next());
        kind.is_some_and(|kind| kind.trim_matches(['"', '\'']) == "Secret")
    };
    Some(Fault::at(path, text.lines().position(is_secret_kind)? + 1, SECRET_IN_TEMPLATE))
}

/// The message for a Secret in a template.
pub(crate) const SECRET_IN_TEMPLATE: &str =
    "a template cannot hold a Secret, because the cluster stores its text: move the Secret to a .yaml file";

fn flatten(mut value: Value, at: &[String], document: &Document) -> Vec<Manifest> {
    let kind = Live(&value).kind().unwrap_or_default();
    let is_list = kind == "List" || (kind.ends_with("List") && Live(&value).name().is_none());
    match value.get_mut("items").filter(|_| is_list).map(Value::take) {
        Some(Value::Array(items)) => {
            let item = |(position, item): (usize, Value)| {
                flatten(item, &[at, &["items".to_owned(), position.to_string()][..]].concat(), document)
            };
            items.into_iter().enumerate().flat_map(item).collect()
        }
        Some(Value::Null) => Vec::new(),
        _ => vec![Manifest { line: document.line(at), body: value }],
    }
}

/// Kubernetes' tools read YAML 1.1, in which an unquoted `yes` is a boolean and `0644` is a number. Our parser reads
/// YAML 1.2, and returns both as strings.
fn read_as_yaml_1_1(value: &mut Value, at: &mut Vec<String>, document: &Document, lines: &[&str]) {
    let children: Vec<(String, &mut Value)> = match value {
        Value::Object(map) => map.iter_mut().map(|(key, inner)| (key.clone(), inner)).collect(),
        Value::Array(list) => list.iter_mut().enumerate().map(|(index, inner)| (index.to_string(), inner)).collect(),
        scalar => {
            let line = || lines.get(document.line(at.as_slice()).saturating_sub(1)).copied().unwrap_or_default();
            let typed = scalar.as_str().and_then(|text| yaml_1_1_value(text).filter(|_| is_unquoted(text, line())));
            if let Some(typed) = typed {
                *scalar = typed;
            }
            return;
        }
    };
    for (step, inner) in children {
        at.push(step);
        read_as_yaml_1_1(inner, at, document, lines);
        at.pop();
    }
}

fn yaml_1_1_value(text: &str) -> Option<Value> {
    match text {
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => Some(true.into()),
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => Some(false.into()),
        _ => {
            u32::from_str_radix(text.strip_prefix('0').filter(|rest| !rest.starts_with('+'))?, 8).ok().map(Value::from)
        }
    }
}

fn is_unquoted(text: &str, line: &str) -> bool {
    let is_quoted = [format!("\"{text}\""), format!("'{text}'"), "!!str".to_owned()].iter().any(|it| line.contains(it));
    let code = line.split(" #").next().unwrap_or_default();
    !is_quoted && code.split([' ', '\t', ',', '[', ']', '{', '}']).any(|word| word == text)
}

/// Checks an object, and removes what only the API server may write.
fn prepare(body: &mut Value) -> Result<(), String> {
    if !body.is_object() {
        return Err(format!("expected a Kubernetes object, found {}", kind_of(body)));
    }
    if body["apiVersion"].as_str().is_some_and(|version| version.starts_with("kustomize.config.k8s.io/")) {
        return Err("this file configures Kustomize: use the output of `kustomize build` as the component".into());
    }
    let id = ObjectId::of(body).map_err(|missing| format!("{missing}: a component's files may hold only manifests"))?;
    spelling::check_kind(&id)?;
    if Live(body).annotation("helm.sh/hook").is_some() {
        return Err(format!(
            "{id} is a Helm hook, and hooks are not run: render the chart with `helm template --no-hooks`, or remove \
             the annotation helm.sh/hook to install it like any other object"
        ));
    }
    if body.get("sops").is_some() {
        return Err(format!("{id} is encrypted with SOPS: decrypt it first"));
    }
    remove_server_fields(body);
    if body["metadata"].get("labels").is_some_and(|labels| !labels.is_object()) {
        return Err(format!("{id}: metadata.labels must be a mapping"));
    }
    if is_secret(body) {
        encode_secret(body).map_err(|problem| format!("{id}: {problem}"))?;
    }
    if body.to_string().len() > MAX_OBJECT_BYTES {
        return Err(format!("{id} is larger than the limit of 1.5 MiB"));
    }
    Ok(())
}

fn remove_server_fields(body: &mut Value) {
    // The controller manager fills in the rules of an aggregated ClusterRole, and an empty list would contest them.
    let is_aggregated = body["kind"] == "ClusterRole" && body["aggregationRule"].is_object();
    if let Value::Object(fields) = body {
        fields.retain(|key, value| !(value.is_null() || key == "status" || (is_aggregated && key == "rules")));
    }
    if let Some(Value::Object(metadata)) = body.get_mut("metadata") {
        metadata.retain(|key, value| !value.is_null() && !SERVER_METADATA.contains(&key.as_str()));
    }
    if let Some(Value::Object(annotations)) = body.pointer_mut("/metadata/annotations") {
        annotations.retain(|key, _| !COPY_ANNOTATIONS.contains(&key.as_str()));
    }
}

/// Merges `stringData` into `data`, as the API server would. Server-side apply cannot track the keys of `stringData`.
fn encode_secret(secret: &mut Value) -> Result<(), String> {
    let mut data = Map::new();
    for field in ["data", "stringData"] {
        let Some(entries) = secret.as_object_mut().and_then(|fields| fields.shift_remove(field)) else { continue };
        let Value::Object(entries) = entries else { return Err(format!("{field} must be a mapping")) };
        for (key, value) in entries {
            let text = if value.is_null() { Some("") } else { value.as_str() };
            let text = text.ok_or_else(|| format!("{field}.{key} is {}: put it in quotes", kind_of(&value)))?;
            let bytes = match field {
                "data" => STANDARD
                    .decode(text.replace(['\r', '\n'], ""))
                    .map_err(|_| format!("data.{key} is not base64: encode it, or move it to stringData"))?,
                _ => text.as_bytes().to_vec(),
            };
            data.insert(key, STANDARD.encode(bytes).into());
        }
    }
    if !data.is_empty() {
        secret["data"] = data.into();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const HEAD: &str = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\n";

    fn objects(text: &str) -> Vec<Manifest> {
        let mut faults = Vec::new();
        let manifests = read("f.yaml", text, &mut faults);
        assert!(faults.is_empty(), "{faults:?}");
        manifests
    }

    fn fault(text: &str) -> String {
        let mut faults = Vec::new();
        assert!(read("f.yaml", text, &mut faults).is_empty());
        faults[0].to_string()
    }

    #[test]
    fn empty_documents_and_lists_of_a_windows_file_are_read() {
        let text = "\u{feff}---\n# Source: empty.yaml\n---\nkind: List\nitems:\n- apiVersion: v1\n  kind: Pod\n  \
                    metadata: &m {name: a}\n- {apiVersion: v1, kind: Node, metadata: *m}\n---\nkind: List\nitems: []\n";
        let found = objects(&text.replace('\n', "\r\n"));
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.line)), [6, 9]);
        assert_eq!(found[1].body, json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}}));
    }

    #[test]
    fn scalars_mean_what_they_mean_to_kubectl() {
        let spec =
            "spec:\n  mode: 0644\n  quoted: \"0644\"\n  a: yes\n  b: 'no' # no\n  c: [off, x]\n  d: \"{{ x }}\"\n";
        let expected = json!({"mode": 420, "quoted": "0644", "a": true, "b": "no", "c": [false, "x"], "d": "{{ x }}"});
        assert_eq!(objects(&format!("{HEAD}{spec}"))[0].body["spec"], expected);
    }

    #[test]
    fn fields_of_the_server_are_removed() {
        let text = "apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata:\n  name: a\n  uid: x\n  \
                    labels:\naggregationRule: {}\nrules: []\nstatus: {}\n";
        let body = objects(text).remove(0).body;
        assert_eq!(body["metadata"], json!({"name": "a"}));
        assert!(body.get("rules").is_none() && body.get("status").is_none());
    }

    #[test]
    fn what_is_no_plain_manifest_is_refused_with_its_line() {
        let secret = HEAD.replace("Pod", "Secret");
        for (text, expected) in [
            ("---\n\nreplicas: 2\n".to_owned(), "f.yaml:3: object without apiVersion"),
            ("- a\n".to_owned(), "expected a Kubernetes object, found a list"),
            ("apiVersion: kustomize.config.k8s.io/v1beta1\n".to_owned(), "kustomize build"),
            (HEAD.replace("a}", "a, annotations: {helm.sh/hook: test}}"), "Pod a is a Helm hook"),
            (HEAD.replace("Pod", "secret"), "no kind \"secret\" in v1; did you mean \"Secret\"?"),
            (secret.replace("v1", "core/v1"), "no kind \"Secret\" in core/v1"),
            (HEAD.replace("v1", "a.example/v1").replace("Pod", "Widget."), "must be ASCII letters"),
            (format!("{secret}sops: {{}}\n"), "encrypted with SOPS"),
            (format!("{secret}data: {{k: hunter-2}}\n"), "data.k is not base64"),
            (format!("{secret}stringData: {{k: 1234}}\n"), "stringData.k is a number"),
            (format!("{secret}stringData:\n  k: !hunter2\n"), "begins with ! needs quotes"),
            (format!("{secret}stringData:\n  k: {}\n", "1234".repeat(6)), "put it in quotes"),
            (format!("{HEAD}x: {}\n", "x".repeat(MAX_OBJECT_BYTES)), "limit of 1.5 MiB"),
        ] {
            let said = fault(&text);
            assert!(said.contains(expected) && !said.contains("hunter") && !said.contains("1234"), "{said}");
        }
        assert_eq!(secret_in_template("t", &format!("{{% if false %}}\n{secret}")).unwrap().line, Some(3));
    }
}
