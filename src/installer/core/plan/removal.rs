//! Decides what an uninstallation deletes, in which order, and what it keeps.
//!
//! In: [`Observed`], [`Options`]. Out: [`Step`], the verdict or the list that it
//! still needs. A refusal comes before the lists that it makes needless. No IO.

use std::collections::BTreeSet;

use bko_base::object::{Live, ObjectId};
use serde::Serialize;
use serde_json::Value;

use super::entry::InventoryEntry;
use super::orphan::{Custody, KEEP, custody};
use super::prune::{Deletion, sort_in_reverse};

/// How many objects of a namespace a message names.
const SHOWN: usize = 3;

/// What the uninstallation was asked for.
#[derive(Clone, Copy, Debug)]
pub struct Options<'a> {
    /// The namespace of the record.
    pub namespace: &'a str,
    /// The title of the stage that deletes data.
    pub data_title: &'static str,
}

/// What is known of an installation so far.
pub struct Observed<'a> {
    /// Its objects that still exist.
    pub recorded: &'a [(InventoryEntry, Value)],
    /// The answer to [`Step::ListInstances`].
    pub instances: Option<Vec<Instance>>,
    /// The answer to [`Step::ListData`].
    pub data: Option<Vec<Data>>,
    /// The answer to [`Step::ListNamespaces`].
    pub foreign: Option<Vec<ObjectId>>,
}

/// A custom resource whose definition goes.
pub struct Instance {
    /// How it is deleted.
    pub deletion: Deletion,
    /// The name of the work that deleting it would cut without consent.
    pub in_use: Option<&'static str>,
}

/// An object that holds data, and stays by default.
pub struct Data {
    /// How it is deleted.
    pub deletion: Deletion,
    /// The garbage collector deletes it with its owner anyway.
    pub collected: bool,
    /// Its deletion was asked for.
    pub consented: bool,
    /// The reason to print when it stays.
    pub why_kept: String,
}

/// What the caller does next.
#[derive(Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// List the objects of these definitions, and decide again.
    ListInstances(Vec<(&'a InventoryEntry, &'a Value)>),
    /// List the objects that hold data, and decide again.
    ListData,
    /// List the foreign objects in these namespaces, and decide again.
    ListNamespaces(Vec<String>),
    /// Refuse: these GitOps tools would bring these objects back.
    Tracked(Vec<(ObjectId, String)>),
    /// Refuse: these custom resources are in use.
    InUse(&'static str, Vec<String>),
    /// The verdict.
    Remove {
        /// The deletions in order. The last stage is [`LAST`], and may be empty.
        stages: Vec<Stage>,
        /// What stays.
        kept: Vec<Kept>,
    },
}

/// Objects that go together.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Stage {
    /// `custom resources`.
    pub title: &'static str,
    /// What goes, in order.
    pub deletions: Vec<Deletion>,
}

/// Something that stays.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Kept {
    /// What.
    #[serde(flatten)]
    pub id: ObjectId,
    /// Why.
    pub why: String,
}

/// The title of the stage that goes last.
pub const LAST: &str = "namespace of the record";

/// Decides what goes and what stays.
pub fn decide<'a>(observed: &Observed<'a>, options: Options<'_>) -> Step<'a> {
    let Sorted { definitions, mut namespaces, mut rest, mut kept, tracked } = Sorted::new(observed.recorded);
    if !tracked.is_empty() {
        return Step::Tracked(tracked);
    }
    let Some(instances) = &observed.instances else { return Step::ListInstances(definitions) };
    if let Some(work) = instances.iter().find_map(|one| one.in_use) {
        let busy = instances.iter().filter(|one| one.in_use == Some(work));
        return Step::InUse(work, busy.map(|one| one.deletion.id.to_string()).collect());
    }
    let Some(data) = &observed.data else { return Step::ListData };
    let Some(foreign) = &observed.foreign else {
        return Step::ListNamespaces(namespaces.into_iter().map(|namespace| namespace.id.name).collect());
    };

    let instances: Vec<_> = instances.iter().map(|instance| instance.deletion.clone()).collect();
    // A custom resource that was applied is deleted once.
    rest.retain(|applied| instances.iter().all(|instance| instance.id != applied.id));
    let (going, staying): (Vec<_>, Vec<_>) = data.iter().partition(|data| data.consented || data.collected);
    kept.extend(staying.iter().map(|data| Kept { id: data.deletion.id.clone(), why: data.why_kept.clone() }));
    let gone = instances.iter().chain(&rest).chain(going.iter().map(|data| &data.deletion));
    let gone: BTreeSet<_> = gone.map(|deletion| deletion.id.to_ref()).collect();
    namespaces.retain(|namespace| {
        let staying = foreign.iter().filter(|id| !gone.contains(&id.to_ref())).chain(kept.iter().map(|kept| &kept.id));
        let Some(why) = holds(&namespace.id.name, staying) else { return true };
        kept.push(Kept { id: namespace.id.clone(), why });
        false
    });
    let (last, namespaces) = namespaces.into_iter().partition(|namespace| namespace.id.name == options.namespace);
    let data = data.iter().filter(|data| data.consented).map(|data| data.deletion.clone()).collect();
    let definitions = definitions.into_iter().map(|(entry, live)| deletion(entry, live)).collect();
    let stages = vec![
        Stage { title: "custom resources, while their controller runs", deletions: instances },
        Stage { title: "everything that was applied, in reverse", deletions: rest },
        Stage { title: options.data_title, deletions: data },
        Stage { title: "definitions", deletions: definitions },
        Stage { title: "namespaces", deletions: namespaces },
        Stage { title: LAST, deletions: last },
    ];
    Step::Remove { stages, kept }
}

/// The recorded objects, by what happens to them.
#[derive(Default)]
struct Sorted<'a> {
    definitions: Vec<(&'a InventoryEntry, &'a Value)>,
    namespaces: Vec<Deletion>,
    rest: Vec<Deletion>,
    kept: Vec<Kept>,
    tracked: Vec<(ObjectId, String)>,
}

impl<'a> Sorted<'a> {
    fn new(recorded: &'a [(InventoryEntry, Value)]) -> Self {
        let mut sorted = Self::default();
        for (entry, live) in recorded {
            let kept = |why| Kept { id: entry.id.clone(), why };
            match (custody(entry, live), entry.id.kind.as_str()) {
                (Custody::Foreign(why), _) => sorted.kept.push(kept(why.to_owned())),
                (Custody::Kept, _) => sorted.kept.push(kept(format!("annotation {KEEP} protects it"))),
                (Custody::Tracked(owner), _) => sorted.tracked.push((entry.id.clone(), owner)),
                (Custody::Ours, "CustomResourceDefinition") => sorted.definitions.push((entry, live)),
                (Custody::Ours, "Namespace") => sorted.namespaces.push(deletion(entry, live)),
                (Custody::Ours, _) => sorted.rest.push(deletion(entry, live)),
            }
        }
        sort_in_reverse(&mut sorted.rest);
        sorted
    }
}

fn deletion(entry: &InventoryEntry, live: &Value) -> Deletion {
    let InventoryEntry { id, component, runlevel, .. } = entry.clone();
    Deletion { id, uid: Live(live).uid().unwrap_or_default().to_owned(), component, runlevel, guards: Vec::new() }
}

/// Why a namespace stays, if one of these objects is in it.
fn holds<'a>(namespace: &str, staying: impl Iterator<Item = &'a ObjectId>) -> Option<String> {
    let inside = staying.filter(|id| id.namespace.as_deref() == Some(namespace));
    let names: BTreeSet<String> = inside.map(|id| format!("{} {}", id.kind, id.name)).collect();
    let more = if names.len() > SHOWN { format!(" and {} more", names.len() - SHOWN) } else { String::new() };
    let shown: Vec<String> = names.into_iter().take(SHOWN).collect();
    (!shown.is_empty()).then(|| format!("it contains {}{more}", shown.join(", ")))
}

#[cfg(test)]
mod tests {
    use bko_base::names::INSTALLER_MANAGER;
    use bko_base::object::Runlevel;
    use serde_json::json;

    use super::*;

    const OPTIONS: Options<'_> = Options { namespace: "home", data_title: "data" };

    fn installation() -> [(InventoryEntry, Value); 5] {
        [
            (Runlevel::Rc0, "CustomResourceDefinition", None, "things"),
            (Runlevel::Rc0, "Namespace", None, "home"),
            (Runlevel::Rc0, "Namespace", None, "work"),
            (Runlevel::Rc1, "ConfigMap", Some("home"), "early"),
            (Runlevel::Rc3, "Service", Some("home"), "late"),
        ]
        .map(|(runlevel, kind, namespace, name)| {
            let id = ObjectId::core(kind, namespace, name);
            let live = json!({"metadata": {"labels": {"app.kubernetes.io/managed-by": INSTALLER_MANAGER}}});
            (
                InventoryEntry { id, uid: None, component: "c".into(), runlevel, digest: String::new(), added: None },
                live,
            )
        })
    }

    fn thing(name: &str) -> Deletion {
        Deletion::unrecorded(ObjectId::core("Thing", Some("work"), name), None, "c")
    }

    fn instances(in_use: bool) -> Option<Vec<Instance>> {
        Some(vec![Instance { deletion: thing("one"), in_use: in_use.then_some("jobs") }])
    }

    #[test]
    fn a_refusal_comes_before_further_lists() {
        let (ours, mut tracked) = (installation(), installation());
        tracked[4].1["metadata"]["labels"]["argocd.argoproj.io/instance"] = "x".into();
        let namespaces = vec!["home".into(), "work".into()];
        for (recorded, instances, data, step) in [
            (&tracked, None, None, Step::Tracked(vec![(ours[4].0.id.clone(), "Argo CD application x".into())])),
            (&ours, None, None, Step::ListInstances(vec![(&ours[0].0, &ours[0].1)])),
            (&ours, instances(true), None, Step::InUse("jobs", vec!["Thing work/one".into()])),
            (&ours, instances(false), None, Step::ListData),
            (&ours, instances(false), Some(Vec::new()), Step::ListNamespaces(namespaces)),
        ] {
            let observed = Observed { recorded, instances, data, foreign: None };
            assert_eq!(decide(&observed, OPTIONS), step);
        }
    }

    #[test]
    fn a_namespace_goes_only_when_nothing_stays_in_it() {
        let many = "work: it contains Thing a, Thing b, Thing c and 1 more";
        let annotated = "late: annotation bko-install/keep protects it; home: it contains Service late";
        for (delete_data, collected, keep, foreign, goes, stays) in [
            (true, false, false, "one disk", "one|late early|disk|things|work|home", ""),
            (false, true, false, "one disk", "one|late early||things|work|home", ""),
            (false, false, false, "disk", "one|late early||things||home", "disk: data; work: it contains Thing disk"),
            (true, false, false, "d c b a", "one|late early|disk|things||home", many),
            (true, true, true, "", "one|early|disk|things|work|", annotated),
        ] {
            let mut recorded = installation();
            recorded[4].1["metadata"]["annotations"][KEEP] = keep.to_string().into();
            let observed = Observed {
                recorded: &recorded,
                instances: instances(false),
                data: Some(vec![Data {
                    deletion: thing("disk"),
                    collected,
                    consented: delete_data,
                    why_kept: "data".into(),
                }]),
                foreign: Some(foreign.split_whitespace().map(|name| thing(name).id).collect()),
            };
            let step = decide(&observed, OPTIONS);
            let Step::Remove { stages, kept } = step else { panic!("{step:?}") };
            let names = |stage: Stage| stage.deletions.into_iter().map(|d| d.id.name).collect::<Vec<_>>().join(" ");
            assert_eq!(stages.into_iter().map(names).collect::<Vec<_>>().join("|"), goes);
            let kept: Vec<_> = kept.iter().map(|kept| format!("{}: {}", kept.id.name, kept.why)).collect();
            assert_eq!(kept.join("; "), stays);
        }
    }
}
