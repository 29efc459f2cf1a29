//! The files of a cell's `stores/` → its Stores and DataSets, and a word on everything else. IO: none.

use std::collections::BTreeMap;

use bko_base::fault::{Fault, Faults};
use bko_base::{document, printable};
use serde_json::Value;

use crate::api::{API_VERSION, GROUP, bounds};
use crate::manifest::document::Document;
use crate::manifest::resource;
use crate::policy::Cell;
use crate::spelling;

const KINDS: [&str; 2] = ["Store", "DataSet"];
/// Metadata that `kubectl get` prints, and that a write must not carry.
const OF_ONE_CLUSTER: [&str; 4] = ["ownerReferences", "uid", "resourceVersion", "managedFields"];
/// Metadata that it prints, and that a write cannot set.
const IGNORED: [&str; 5] =
    ["creationTimestamp", "generation", "selfLink", "deletionTimestamp", "deletionGracePeriodSeconds"];
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// What a cell's `stores/` holds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Stores {
    /// The Stores and DataSets, placed in the cell's namespace.
    pub objects: Vec<Value>,
    /// What is left out.
    pub warnings: Vec<Fault>,
}

/// Whether a file is read. Flux and Argo CD choose by the same endings.
pub fn is_read(path: &str) -> bool {
    path.ends_with(".yaml") || path.ends_with(".yml")
}

/// Reads files, each given as its path and its text.
pub fn read<'a>(files: impl IntoIterator<Item = (&'a str, &'a str)>, cell: &Cell) -> Result<Stores, Faults> {
    let mut reader = Reader { namespace: cell.namespace(), objects: Vec::new(), places: BTreeMap::new() };
    let (mut faults, mut warnings) = (Vec::new(), Vec::new());
    for (path, text) in files {
        let (documents, malformed) = document::parse(path, text);
        if documents.is_empty() && malformed.is_empty() {
            warnings.push(Fault::of(path, "the file contains no object"));
        }
        faults.extend(malformed);
        let mut spelt = spelling::documents(text);
        for mut parsed in documents {
            let object = parsed.value.take();
            let document = Document::new(path, "object", parsed);
            reader.add(object, &spelt.next().unwrap_or_default(), "", &document);
            faults.extend(document.faults.into_inner());
            warnings.extend(document.warnings.into_inner());
        }
    }
    faults.sort();
    if faults.is_empty() { Ok(Stores { objects: reader.objects, warnings }) } else { Err(Faults(faults)) }
}

struct Reader {
    namespace: String,
    objects: Vec<Value>,
    /// The file of each kind and name so far.
    places: BTreeMap<String, String>,
}

impl Reader {
    /// `within` is empty, or the way to an item of a List with a dot at its end.
    fn add(&mut self, mut object: Value, spelt: &Value, within: &str, document: &Document) {
        let field = |name: &str| format!("{within}{name}");
        let [version, kind] = ["apiVersion", "kind"].map(|key| object[key].as_str().unwrap_or_default().to_owned());
        if let Some(items) = object.get_mut("items").and_then(Value::as_array_mut).filter(|_| kind.ends_with("List")) {
            for (index, item) in items.drain(..).enumerate() {
                self.add(item, &spelt["items"][index], &field(&format!("items[{index}].")), document);
            }
            return;
        }
        let is_ours = version.split('/').next().is_some_and(|group| group.eq_ignore_ascii_case(GROUP));
        let letters = kind.replace([' ', '-', '_'], "");
        let meant = KINDS.into_iter().find(|known| letters.trim_end_matches('s').eq_ignore_ascii_case(known));
        if is_ours || meant.is_some() {
            document.require(version == API_VERSION, &field("apiVersion"), &format!("expected {API_VERSION}"));
            document.require(
                bounds::is_kind(&kind),
                &field("kind"),
                &format!("expected {}", meant.unwrap_or("Store or DataSet")),
            );
        }
        if version != API_VERSION || !KINDS.contains(&kind.as_str()) {
            let what =
                if kind.is_empty() { "a document without a kind".to_owned() } else { printable::line(&kind, 80) };
            return document.warn(&field("kind"), &format!("{what} is skipped; only Stores and DataSets are exported"));
        }
        if forget_cluster(&mut object) {
            let message =
                "uid, ownerReferences and other cluster-specific fields are skipped; remove them for Flux or Argo CD";
            document.warn(&field("metadata"), message);
        }
        resource::check(&kind, &mut object, spelt, within, document);
        let (namespace, given) = (self.namespace.as_str(), &object["metadata"]["namespace"]);
        let message = format!("expected the cell's namespace {namespace:?} or none");
        document.require(given.is_null() || given == namespace, &field("metadata.namespace"), &message);
        let name = format!("{kind} {}", object["metadata"]["name"]);
        if let Some(other) = self.places.insert(name.clone(), document.file.clone()) {
            document.fault(&field("metadata.name"), &format!("{name} is also defined in {other}"));
        }
        object["metadata"]["namespace"] = namespace.into();
        self.objects.push(object);
    }
}

/// Drops what a cluster has added. Says whether some of it would make another cluster refuse the object.
fn forget_cluster(object: &mut Value) -> bool {
    let mut forget = |pointer: &str, key: &str| {
        object.pointer_mut(pointer).and_then(Value::as_object_mut).and_then(|map| map.shift_remove(key)).is_some()
    };
    forget("", "status");
    forget("/metadata/annotations", LAST_APPLIED);
    for key in IGNORED {
        forget("/metadata", key);
    }
    OF_ONE_CLUSTER.map(|key| forget("/metadata", key)).contains(&true)
}
