//! The places that name each kind of add-on, and that its row in `src/apps/core/bindings.rs` cannot make.

use bko_apps_core::bindings::AddonKind;
use bko_apps_core::{kinds, project};

/// Each file, and what it must hold.
fn places(kind: AddonKind) -> Vec<(&'static str, String)> {
    let (name, plural, verb, prefix) = (kind.name(), kind.plural(), kind.verb(), kind.prefix());
    vec![
        ("manifests/apps-crd/crds.yaml", format!("name: \"{plural}.shpyrd.io\"")),
        ("manifests/apps/rbac.yaml", format!("resources: [{plural}]")),
        ("manifests/apps/rbac.yaml", format!("resources: [{plural}/status]")),
        ("manifests/backup/apps.yaml.j2", format!("'{plural}'")),
        ("manifests/console-policy/policy.yaml.j2", format!("'shpyrd.io/{plural}': ['get', 'list', 'watch',")),
        ("manifests/console-policy/policy.yaml.j2", format!("'shpyrd.io/{plural}': ['get', 'list', 'create',")),
        ("manifests/console-policy/policy.yaml.j2", format!("'{plural}',")),
        ("src/apps/addons/term.rs", format!("serve::<{name}>")),
        ("src/apps/pages/resources.html", format!("\"{name}\"]")),
        ("src/apps/pages/resource-new.html", format!("\"{name}\": \"")),
        ("src/apps/pages/resource-attach.html", format!("\"{name}\": \"{prefix}\"")),
        ("src/apps/api/wire/addons.rs", format!("`{prefix}`")),
        ("src/apps/core/api/app.rs", format!("`{name}`")),
        ("docs/apps/addons.md", format!("| `{name}` | `{prefix}_")),
        ("docs/reference/cli.md", format!("app {verb} create")),
    ]
}

#[test]
fn no_place_forgets_a_kind() {
    let mut forgotten = Vec::new();
    for kind in AddonKind::ALL {
        for (file, text) in places(kind) {
            if !std::fs::read_to_string(file).unwrap().contains(&text) {
                forgotten.push(format!("{file} lacks {text}"));
            }
        }
        if !"".parse::<AddonKind>().unwrap_err().contains(kind.name()) {
            forgotten.push(format!("WANT_KIND in src/apps/core/bindings.rs lacks {kind}"));
        }
    }
    assert!(forgotten.is_empty(), "{}", forgotten.join("\n"));
}

#[test]
fn the_writer_knows_every_kind_that_the_roles_let_the_controller_write() {
    for (group, resource, verbs) in [project::CLUSTER, project::PROJECT, project::EDGE].concat() {
        let plural = resource.trim_end_matches("/status");
        let is_written = verbs.iter().any(|verb| ["create", "update", "delete"].contains(verb));
        let is_known = kinds::WRITTEN.iter().any(|kind| kind.group == group && kind.plural == plural);
        assert!(is_known || !is_written, "src/apps/core/kinds.rs lacks {resource}");
    }
}

#[test]
fn only_a_store_gets_more_than_its_defaults_from_a_deploy() {
    let specs = AddonKind::ALL.map(AddonKind::default_spec);
    assert_eq!(serde_json::json!(specs), serde_json::json!([{}, {"persistent": true}, {}]));
}
