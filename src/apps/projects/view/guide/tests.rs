use bko_apps_core::api::label;
use bko_apps_core::config::CatalogueSource;
use bko_backup_cluster::LOCAL_FOLDER;
use bko_base::json::from_value;
use serde_json::{Value, json};

use super::*;

const BUCKET: &str = "s3://acme/prod";

fn owner(has_two_factor: Option<bool>) -> Caller {
    Caller { id: Some("1".into()), has_two_factor, ..Caller::admin() }
}

fn server(domain: &str, location: &str) -> Config {
    let mut config = Config { dedicated_cluster: true, ..Config::default() };
    config.routing.mode = RoutingMode::Edge;
    config.routing.domain = domain.into();
    config.backup.url = location.into();
    config
}

fn backups(url: &str, is_verified: bool) -> Status {
    let mut status = Status { enabled: true, url: url.into(), ..Status::default() };
    status.outcome.last_success = is_verified.then_some(jiff::Timestamp::UNIX_EPOCH);
    status
}

fn ledger(fields: &Value) -> Ledger {
    from_value(fields).unwrap()
}

fn app(name: &str, labels: &Value, live_release: Option<u32>) -> Arc<App> {
    let metadata = json!({"name": name, "labels": labels});
    Arc::new(from_value(&json!({"metadata": metadata, "spec": {}, "status": {"liveRelease": live_release}})).unwrap())
}

fn states(guide: &SetupGuide) -> Vec<State> {
    guide.steps.iter().map(|step| step.verdict.state).collect()
}

#[test]
fn a_new_server_has_every_step_open_with_a_reason_and_a_way() {
    let guide = SetupGuide::of(Facts {
        caller: &owner(Some(false)),
        config: Some(&server("203-0-113-7.sslip.io", LOCAL_FOLDER)),
        backups: Some(&backups(LOCAL_FOLDER, true)),
        notifications: Some(&Ledger::default()),
        apps: Some(&[]),
    });
    assert_eq!(states(&guide), [State::Open; 6]);
    assert!(guide.steps.iter().all(|step| step.verdict.detail.is_some()));
    let ways = guide.steps.iter().filter_map(|step| step.verdict.page.as_deref().or(step.verdict.command.as_deref()));
    let want = [
        "bko-install cluster setup --domain DOMAIN",
        "/backups/location",
        "bko-install cluster notify add team --slack",
        "/account/two-factor",
        "bko-install cluster init --set apps.templates.repository=https://github.com/Dokploy/templates",
        "/apps/-/new",
    ];
    assert_eq!(Vec::from_iter(ways), want);
    assert_eq!(guide.server_loss, Coverage::OwnDisk.warning());
}

#[test]
fn a_complete_installation_has_every_step_done_and_no_warning() {
    let config = Config { catalogue: Some(CatalogueSource::default()), ..server("apps.example.com", BUCKET) };
    let guide = SetupGuide::of(Facts {
        caller: &owner(Some(true)),
        config: Some(&config),
        backups: Some(&backups(BUCKET, true)),
        notifications: Some(&ledger(&json!({"receivers": {"team": {"deliveredAt": "2026-01-01T00:00:00Z"}}}))),
        apps: Some(&[app("shop", &json!({}), Some(1))]),
    });
    assert_eq!((states(&guide), guide.server_loss), (vec![State::Done; 6], None));
}

#[test]
fn what_cannot_be_read_is_unknown() {
    let facts = Facts { caller: &Caller::admin(), config: None, backups: None, notifications: None, apps: None };
    let guide = SetupGuide::of(facts);
    assert_eq!((states(&guide), guide.server_loss), (vec![State::Unknown; 6], None));
    assert_eq!(backup(Some(&server("", BUCKET)), None).state, State::Unknown);
}

#[test]
fn an_outside_location_counts_only_with_a_verified_backup_of_its_own() {
    let config = server("", BUCKET);
    for status in [backups(BUCKET, false), backups(LOCAL_FOLDER, true)] {
        assert_eq!(backup(Some(&config), Some(&status)).state, State::Open);
        assert!(server_loss(Some(&config), Some(&status)).unwrap().ends_with("has been verified yet"));
    }
    assert_eq!(server_loss(Some(&server("", "")), None), Coverage::NoLocation.warning());
}

#[test]
fn a_folder_counts_only_on_another_disk() {
    let (config, mut status) = (server("", "/srv/backups"), backups("/srv/backups", true));
    assert_eq!(server_loss(Some(&config), Some(&status)), None);
    status.changes.own_disk_folder = Some("/srv/backups".into());
    assert_eq!(server_loss(Some(&config), Some(&status)), Coverage::OwnDisk.warning());
    assert_eq!(backup(Some(&config), Some(&status)).state, State::Open);
}

#[test]
fn a_cluster_gets_its_domain_from_init() {
    let command = |config: &Config| domain(Some(config)).command.unwrap();
    assert_eq!(command(&server("apps.localhost", "")), "bko-install cluster init --set apps.routing.domain=DOMAIN");
    assert!(command(&Config::default()).contains("init --set apps.routing.mode=edge --set"));
}

#[test]
fn neither_a_heartbeat_nor_a_receiver_that_was_never_reached_is_a_channel() {
    for fields in [json!({"heartbeats": {"uptime": {}}}), json!({"receivers": {"team": {"error": "HTTP 404"}}})] {
        assert_eq!(notifications(Some(&ledger(&fields))).state, State::Open, "{fields}");
    }
}

#[test]
fn a_person_without_a_password_is_not_asked_for_a_second_factor() {
    assert!(two_factor(&owner(None)).is_none());
}

#[test]
fn neither_a_test_app_nor_an_empty_one_is_the_first_app() {
    let apps = [app("a-test", &json!({label::SCRATCH: "true"}), Some(1)), app("shop", &json!({}), None)];
    let verdict = first_app(Some(&apps));
    assert_eq!((verdict.state, verdict.page.as_deref()), (State::Open, Some("/apps/shop")));
}
