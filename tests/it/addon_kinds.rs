//! What each kind of add-on needs beside its row of `DataKind`: a definition, rights, a folder and a port.

use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::{BackupMethod, DataKind};
use bko_apps_core::{kinds, project};
use bko_apps_data_core::{dump, restic};

use crate::apps::{apps, list};
use crate::reference::is_current;

/// Whether a rehearsal starts a temporary server for this kind. It refuses a release that is bound to any other.
fn is_rehearsed(kind: AddonKind) -> bool {
    kind != AddonKind::MariaDb
}

#[test]
fn every_addon_has_the_endpoint_by_which_an_uninstall_sees_that_it_runs() {
    let definitions = std::fs::read_to_string("manifests/apps-crd/crds.yaml").unwrap();
    for kind in AddonKind::ALL {
        let name = format!("name: \"{}.shpyrd.io\"", kind.plural());
        let definition = definitions.split("\n---").find(|text| text.contains(&name)).expect(&name);
        let has_endpoint = definition.split_once(" status:\n").is_some_and(|(_, rest)| rest.contains(" endpoint:\n"));
        assert!(has_endpoint, "an uninstall reads status.endpoint, which {kind} lacks");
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
    is_current("src/apps/data/pages/kinds.html", &lines.concat(), "addon_kinds");
}

#[test]
fn the_controller_the_console_and_the_backup_may_list_every_kind() {
    let recipients = format!("backup.recipients=[{}]", bko_backup::Identity::derive(&[7; 32]).recipient());
    let rendered = apps(&["backup.url=s3://backups/one", "backup.secret=s3", &recipients]);
    for component in ["apps", "console", "backup"] {
        let objects = rendered.objects.iter().filter(|object| object.component == component);
        let rules = objects.flat_map(|object| list(&object.body["rules"]));
        let listing = rules.filter(|rule| list(&rule["verbs"]).any(|verb| verb == "list"));
        let listed = Vec::from_iter(listing.flat_map(|rule| list(&rule["resources"])).filter_map(|name| name.as_str()));
        for kind in AddonKind::ALL {
            assert!(listed.contains(&kind.plural()), "{component} may not list {kind}");
        }
    }
}

#[test]
fn an_unknown_kind_is_answered_with_all_that_exist() {
    let said = "".parse::<AddonKind>().unwrap_err();
    for kind in AddonKind::ALL {
        assert!(said.contains(kind.name()), "{kind}: {said}");
    }
}

#[test]
fn the_writer_knows_every_kind_that_the_roles_let_the_controller_write() {
    for (group, resource, verbs) in [project::CLUSTER, project::PROJECT, project::EDGE].concat() {
        let plural = resource.trim_end_matches("/status");
        let is_written = verbs.iter().any(|verb| ["create", "update", "delete"].contains(verb));
        let is_known = kinds::WRITTEN.iter().any(|kind| kind.group == group && kind.plural == plural);
        assert!(is_known || !is_written, "kinds::WRITTEN lacks {resource}");
    }
}

#[test]
fn only_a_store_gets_more_than_its_defaults_from_a_deploy() {
    let specs = AddonKind::ALL.map(AddonKind::default_spec);
    assert_eq!(serde_json::json!(specs), serde_json::json!([{}, {"persistent": true}, {}, {}]));
}
