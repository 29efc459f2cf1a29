//! Who gets a copy of another app's data.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use super::making::preview;
use super::{config, shop};
use crate::api::{App, Postgres};
use crate::preview::data::{self, CONSENTS};

fn parent(uid: &str) -> App {
    let mut parent = shop(json!({"bindings": [{"kind": "Postgres", "name": "db"}]}));
    parent.metadata.uid = Some(uid.into());
    parent.spec.review.get_or_insert_default().data_from = Some("staging".into());
    parent
}

fn staging(text: &str) -> ObjectMeta {
    bko_base::json::from_value(&json!({"name": "app-staging", "annotations": {CONSENTS: text}})).unwrap()
}

const GIVEN: &str = r#"[{"app": "shop", "uid": "1", "database": "main", "into": "db", "scrub": "TRUNCATE mail"}]"#;

fn objects(parent: &App, from_fork: bool, addons: &[Value]) -> Vec<Value> {
    preview(parent, from_fork).objects(parent, &ObjectMeta::default(), addons, &config())
}

#[test]
fn a_consent_holds_for_one_database_and_the_previews_of_one_app_but_for_no_fork() {
    let asked = |uid: &str, from_fork: bool, database: &str, given: &str| {
        let own = bko_base::json::from_value(&objects(&parent(uid), from_fork, &[])[0]["metadata"]).unwrap();
        data::consent(&own, ("staging", database), &staging(given)).map(|consent| consent.scrub)
    };
    assert_eq!(asked("1", false, "main", GIVEN).unwrap(), "TRUNCATE mail");
    assert_eq!(asked("1", true, "main", GIVEN).unwrap_err(), "previews of forks do not get a copy of the data");
    for (uid, database, given) in [("later", "main", GIVEN), ("1", "other", GIVEN), ("1", "main", "[{")] {
        let said = asked(uid, false, database, given).unwrap_err();
        assert!(said.contains(&format!("allow shop --database {database} --scrub FILE -a staging")), "{said}");
    }
    let itself = data::consent(&parent("1").metadata, ("staging", "main"), &staging(GIVEN));
    assert!(itself.unwrap_err().starts_with("only a preview"));
    let counts = [parent("1"), parent("later"), shop(json!({}))].map(|it| data::given_to(&it, &staging(GIVEN)).len());
    assert_eq!(counts, [1, 0, 0]);
}

#[test]
fn a_preview_that_was_created_without_a_source_never_gets_a_copy() {
    let namespace = |parent: &App, from_fork: bool| -> ObjectMeta {
        bko_base::json::from_value(&objects(parent, from_fork, &[])[0]["metadata"]).unwrap()
    };
    let (with_source, mut without) = (parent("1"), parent("1"));
    without.spec.review.get_or_insert_default().data_from = None;
    let all = [namespace(&with_source, false), namespace(&with_source, true), namespace(&without, false)];
    assert_eq!(all.each_ref().map(data::is_ruled_out), [false, true, true]);
    let refusal = data::consent(&all[2], ("staging", "main"), &staging(GIVEN)).unwrap_err();
    assert!(refusal.contains("created without data"), "{refusal}");
}

#[test]
fn a_copy_can_hold_its_source_and_a_fork_gets_an_empty_database() {
    let own =
        json!({"kind": "Postgres", "metadata": {"name": "db"}, "spec": {"version": "16", "extensions": ["cube"]}});
    let made = |from_fork: bool, version: &str| -> Postgres {
        let spec = json!({"storage": "50Gi", "extensions": ["vector"]});
        let model = json!({"metadata": {"name": "main"}, "spec": spec, "status": {"version": version}});
        let (parent, model) = (parent("1"), bko_base::json::from_value(&model).unwrap());
        let mut all = objects(&parent, from_fork, std::slice::from_ref(&own));
        preview(&parent, from_fork).copy(&mut all, "db", ("staging", &model), &config());
        bko_base::json::from_value(&all.pop().unwrap()).unwrap()
    };
    let copy = made(false, "18");
    let recovery = json!({"from": "staging/main"});
    let want = json!({
        "version": "18", "size": "shared-m", "storage": "50Gi", "extensions": ["cube", "vector"], "recovery": recovery,
    });
    assert_eq!(json!(copy.spec), want);
    assert!(data::is_copy(&copy.metadata) && data::claimed(&copy) == Some(("staging", "main")));
    assert_eq!(made(false, "15").spec.version.as_deref(), Some("16"));
    let empty = made(true, "18");
    let small = json!({"version": "16", "extensions": ["cube"], "size": "shared-m", "storage": "1Gi"});
    assert!(json!(empty.spec) == small && !data::is_copy(&empty.metadata));
}
