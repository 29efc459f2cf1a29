//! The bundled database as the installer sees it: its volume, and the version that can read it. Pure.

use bko_base::object::Live;
use bko_core::family::Data;
use bko_core::manifest::Rendered;
use bko_core::preflight::access::Permission;
use bko_core::preflight::requirements::{Listed, Observed, Requirements};
use bko_core::preflight::{Check, Finding};
use serde_json::Value;

pub(super) const NAMESPACE: &str = "bko-console";
pub(super) const DATA: Data =
    Data { singular: "database", plural: "databases", selector: "app.kubernetes.io/name=bko-control-plane-db" };

const NAME: &str = "control-plane-db";
const SETS: &str = "/apis/apps/v1/namespaces/bko-console/statefulsets";
const VERSION: Check = Check::new(167, "database-version");

fn wanted(rendered: &Rendered) -> Option<&Value> {
    let set = rendered.objects.iter().find(|object| object.component == NAME && object.id.kind == "StatefulSet");
    set.map(|set| &*set.body)
}

/// Whether the console has a database, bundled or managed.
pub(super) fn is_given(rendered: &Rendered) -> bool {
    wanted(rendered).is_some() || rendered.expected.iter().any(|it| it.namespace == NAMESPACE && it.key == "url")
}

pub(super) fn requirements(rendered: &Rendered) -> Requirements {
    let permission = |verb: &str, group: &str, resource: &str| Permission {
        namespace: Some(NAMESPACE.into()),
        group: group.into(),
        resource: resource.into(),
        name: None,
        verb: verb.into(),
    };
    let mut permissions =
        vec![permission("list", "apps", "statefulsets"), permission("list", "", "persistentvolumeclaims")];
    if is_given(rendered) {
        // A rollback waits for the later console's pods to stop, and then downgrades the database.
        permissions.extend([permission("list", "apps", "replicasets"), permission("list", "", "pods")]);
        permissions.extend(["get", "create"].map(|verb| permission(verb, "", "pods/portforward")));
    }
    Requirements {
        lists: wanted(rendered).map(|_| SETS.to_owned()).into_iter().collect(),
        permissions,
        ..Requirements::default()
    }
}

/// Refuses to replace a server that runs by one of another major version. The pod checks the data itself, so a server
/// that does not run may be the wrong one, and can be replaced.
pub(super) fn check(rendered: &Rendered, observed: &Observed) -> Vec<Finding> {
    let Listed::Items(sets) = observed.list(SETS) else { return Vec::new() };
    let live = sets.iter().find(|set| Live(set).name() == Some(NAME) && set["status"]["readyReplicas"] == 1);
    let Some((live, wanted)) = live.and_then(major).zip(wanted(rendered).and_then(major)) else { return Vec::new() };
    if live == wanted {
        return vec![VERSION.ok(format!("the console's database stays at PostgreSQL {live}"))];
    }
    vec![VERSION.fail(
        format!("the console's database was created by PostgreSQL {live}, and version {wanted} cannot read it"),
        format!(
            "set console.database.image to an image of version {live}, or dump and restore as in \
                 docs/console/install.md#another-major-version"
        ),
    )]
}

/// The number with which the tag of a workload's image begins.
fn major(set: &Value) -> Option<u32> {
    let image = set["spec"]["template"]["spec"]["containers"][0]["image"].as_str()?;
    let (_, tag) = image.split('@').next()?.rsplit('/').next()?.split_once(':')?;
    tag.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}
