//! The places that name each kind of add-on, and that its row in `src/apps/core/data_kind.rs` cannot generate.

use bko_apps_addons_core::{dump, restic};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::{BackupMethod, DataKind};
use bko_apps_core::{kinds, project};

use crate::reference::is_current;

/// Whether a rehearsal starts a temporary server for this kind. It refuses a release that is bound to any other.
fn is_rehearsed(kind: AddonKind) -> bool {
    kind != AddonKind::MariaDb
}

/// Each file, and what it must hold.
fn places(kind: AddonKind) -> Vec<(&'static str, String)> {
    let (name, plural, verb, prefix) = (kind.name(), kind.plural(), kind.verb(), kind.prefix());
    // The Rust type, and the variant of the enums.
    let type_name = format!("{kind:?}");
    let mut places = vec![
        ("manifests/apps-crd/crds.yaml", format!("name: \"{plural}.shpyrd.io\"")),
        ("manifests/apps/rbac.yaml", format!("resources: [{plural}]")),
        ("manifests/apps/rbac.yaml", format!("resources: [{plural}/status]")),
        ("manifests/backup/apps.yaml.j2", format!("'{plural}'")),
        ("manifests/console-policy/policy.yaml.j2", format!("'shpyrd.io/{plural}': ['get', 'list', 'watch',")),
        ("manifests/console-policy/policy.yaml.j2", format!("'shpyrd.io/{plural}': ['get', 'list', 'create',")),
        ("manifests/console-policy/policy.yaml.j2", format!("'{plural}',")),
        ("src/apps/addons/term.rs", format!("serve::<{type_name}>")),
        ("manifests/console/rbac.yaml.j2", format!("'{plural}'")),
        ("src/apps/ops/safety.rs", format!("<{type_name}>")),
        ("src/apps/pages/resource-new.html", format!("kind == \"{name}\"")),
        ("src/apps/api/wire/addons.rs", format!("`{prefix}`")),
        ("src/apps/core/api/app.rs", format!("`{name}`")),
        ("docs/apps/addons.md", format!("| `{name}` | `{prefix}_")),
        ("docs/reference/cli.md", format!("app {verb} create")),
        ("src/apps/notify/world.rs", format!("faults::addon(AddonKind::{type_name},")),
        ("src/apps/backup/inventory.rs", format!("=> DataKind::{type_name},")),
    ];
    match DataKind::from(kind).row().backup_method {
        BackupMethod::Restic => places.push(("src/apps/addons/volume_backups.rs", format!("serve::<{type_name}>"))),
        BackupMethod::Dump => places.push(("src/apps/install/addons.rs", format!("AddonKind::{type_name}"))),
    }
    if kind.is_database() && is_rehearsed(kind) {
        places.extend([
            ("src/apps/core/reconcile/rehearsals.rs", format!("AddonKind::{type_name}")),
            ("src/apps/core/rehearsal_request.rs", format!("AddonKind::{type_name}")),
        ]);
    }
    if kind.has_server() {
        let server = kind.container();
        places.extend([
            ("manifests/images.yaml", format!("\n{server}:")),
            ("manifests/apps/component.yaml", format!("apps.addons.images.{server}:")),
            ("manifests/apps/controller.yaml.j2", format!("apps.addons.images.{server}")),
            ("src/apps/pages/resource.html", format!("\"{name}\": \"{verb} ")),
            ("src/apps/pages/terminal.html", format!("\"{name}\": ")),
        ]);
    }
    places
}

/// The code that the deletion of an add-on and an uninstall rely on: each file, and what it must hold.
fn deletion_places(kind: AddonKind) -> Vec<(&'static str, String)> {
    // The file with the kind's plan, and the call by which a deleted add-on waits for a final backup, if it gets one.
    let (plan, final_backup) = match kind {
        AddonKind::Postgres => ("src/apps/addons/core/postgres.rs", Some("backups::let_go(")),
        AddonKind::MariaDb => ("src/apps/addons/core/mariadb.rs", Some("backups::let_go(")),
        AddonKind::Redis => ("src/apps/addons/core/redis.rs", None),
        AddonKind::ObjectBucket => ("src/apps/addons/bucket.rs", None),
    };
    // `Pass::new` adds the finalizer by which an uninstall recognises an object that holds data.
    ["Pass::new("].into_iter().chain(final_backup).map(|call| (plan, call.to_owned())).collect()
}

/// The code that copies a kind's data into a preview, or `None` if a preview begins without that data.
fn preview_place(kind: DataKind) -> Option<(&'static str, String)> {
    match kind {
        DataKind::Postgres => Some(("src/apps/core/preview/data.rs", format!("AddonKind::{kind}.name()"))),
        DataKind::MariaDb | DataKind::Volume | DataKind::Redis | DataKind::ObjectBucket => None,
    }
}

/// The code that notifies of a kind's failed backups, and that gives it a line in the list of data.
fn report_places(kind: DataKind) -> [(&'static str, String); 2] {
    let (notification, line) = match kind {
        DataKind::Postgres => ("faults::dumps(".to_owned(), ".database(database)".to_owned()),
        DataKind::MariaDb => ("faults::dumps_of(AddonKind::MariaDb".to_owned(), ".mariadb(database)".to_owned()),
        DataKind::Volume | DataKind::Redis | DataKind::ObjectBucket => (
            format!("faults::data(({:?}, {:?}),", kind.row().noun, kind.verb()),
            format!("(DataKind::{kind}, BackupSource::from("),
        ),
    };
    [("src/apps/notify/world.rs", notification), ("src/apps/ops/safety.rs", line)]
}

#[test]
fn every_addon_has_the_endpoint_by_which_an_uninstall_sees_that_it_runs() {
    let definitions = std::fs::read_to_string("manifests/apps-crd/crds.yaml").unwrap();
    for kind in AddonKind::ALL {
        let name = format!("name: \"{}.shpyrd.io\"", kind.plural());
        let definition = definitions.split("\n---").find(|text| text.contains(&name)).expect(&name);
        let has_endpoint = definition.split_once(" status:\n").is_some_and(|(_, rest)| rest.contains(" endpoint:\n"));
        assert!(has_endpoint, "is_running in src/apps/install/lib.rs reads status.endpoint, which {kind} lacks");
    }
}

#[test]
fn the_table_lists_every_kind_whose_spec_has_a_recovery() {
    let definitions = std::fs::read_to_string("manifests/apps-crd/crds.yaml").unwrap();
    let with_data = Vec::from_iter(definitions.split("\n---").filter(|text| text.contains(" recovery:\n")));
    assert_eq!(with_data.len(), DataKind::ALL.len(), "DataKind::ALL or AddonKind::ALL lacks a kind");
    for kind in DataKind::ALL {
        let name = format!("name: \"{}.shpyrd.io\"", kind.row().plural);
        assert!(with_data.iter().any(|text| text.contains(&name)), "{kind} has no spec.recovery");
        assert_eq!(DataKind::from_name(kind.name()), Some(kind));
    }
}

#[test]
fn every_kind_has_its_own_folder_in_the_backup_location() {
    let in_restic = restic::Kind::ALL.map(DataKind::from);
    let mut folders = std::collections::BTreeSet::new();
    for kind in DataKind::ALL {
        match kind.row().backup_method {
            BackupMethod::Restic => assert!(in_restic.contains(&kind), "restic::Kind::ALL lacks {kind}"),
            BackupMethod::Dump => assert!(
                folders.insert(dump::folder_of(kind.addon().unwrap(), "app-shop", b"seed", "db")),
                "a {kind} would share the dumps of another database of the same name"
            ),
        }
    }
}

#[test]
fn a_rehearsal_may_reach_the_port_of_every_server() {
    for endpoint in AddonKind::ALL.into_iter().filter(|kind| is_rehearsed(*kind)).filter_map(AddonKind::endpoint) {
        assert!(bko_apps_core::render::rehearsal::PORTS.contains(&endpoint.port), "{endpoint:?}");
    }
}

#[test]
fn the_templates_have_the_rows_of_the_table() {
    let rows = AddonKind::ALL.map(|kind| {
        let noun = DataKind::from(kind).row().noun;
        format!("  \"{kind}\": {{\"noun\": {noun:?}, \"prefix\": {:?}}},\n", kind.prefix())
    });
    let with_server = Vec::from_iter(AddonKind::ALL.into_iter().filter(|kind| kind.has_server()).map(AddonKind::name));
    let lines = [
        "{# The kinds of add-ons. tests/it/addon_kinds.rs generates this file from src/apps/core/data_kind.rs. #}\n",
        &format!("{{% set rows = {{\n{}}} %}}\n", rows.concat()),
        &format!("{{% set names = {:?} %}}\n", AddonKind::ALL.map(AddonKind::name)),
        &format!("{{% set with_server = {with_server:?} %}}\n"),
    ];
    is_current("src/apps/pages/kinds.html", &lines.concat(), "addon_kinds");
}

#[test]
fn no_place_forgets_a_kind() {
    let mut forgotten = Vec::new();
    let mut wanted = Vec::from_iter(AddonKind::ALL.into_iter().flat_map(places));
    wanted.extend(AddonKind::ALL.into_iter().flat_map(deletion_places));
    wanted.extend(DataKind::ALL.into_iter().filter_map(preview_place));
    wanted.extend(DataKind::ALL.into_iter().flat_map(report_places));
    for (file, text) in wanted {
        if !std::fs::read_to_string(file).unwrap().contains(&text) {
            forgotten.push(format!("{file} lacks {text}"));
        }
    }
    for kind in AddonKind::ALL {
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
    assert_eq!(serde_json::json!(specs), serde_json::json!([{}, {"persistent": true}, {}, {}]));
}
