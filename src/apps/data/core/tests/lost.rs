//! Servers whose disk was wiped or replaced.

use bko_apps_core::data_loss::{self, ANSWER, FOLDER_LOST};
use serde_json::{Value, json};

use super::{CLAIM, World, read};
use crate::project::text;

const KINDS: [(&str, &str); 3] = [("Postgres", "pg"), ("MariaDB", "mariadb"), ("Redis", "redis")];

fn ready(kind: &str) -> World {
    let mut world = World::new(kind, json!({"persistent": true}));
    world.settle();
    assert!(!expects_data(&world), "a new server may make its data");
    world.start();
    world.says("Ready", "");
    world
}

fn expects_data(world: &World) -> bool {
    world.project.secrets.iter().any(|secret| text(secret, "has-data") == Some("true"))
}

fn set_container(world: &mut World, state: Value) {
    let container = json!({"name": "c", "image": "", "imageID": "", "ready": false, "restartCount": 1, "state": state});
    world.project.pods = vec![read(json!({"metadata": {}, "status": {"containerStatuses": [container]}}))];
    world.object("StatefulSet")["status"] = json!({"replicas": 1});
}

fn wiped(kind: &str) -> World {
    let mut world = ready(kind);
    world.object(CLAIM)["metadata"]["uid"] = json!("old");
    set_container(&mut world, json!({"terminated": {"exitCode": 86}}));
    world.says("Failed DataLost", "its disk was wiped or replaced");
    world
}

fn answer(world: &mut World) {
    let conditions: Vec<_> = read(world.addon["status"]["conditions"].clone());
    world.addon["metadata"]["annotations"] = json!({ANSWER: data_loss::find(&conditions).map(data_loss::id)});
}

#[test]
fn a_server_that_misses_its_data_stays_failed_and_names_the_restore() {
    for (kind, verb) in KINDS {
        let mut world = wiped(kind);
        set_container(&mut world, json!({"running": {}}));
        world.says("Failed DataLost", &format!("`bko-install app {verb} restore db --as db --app shop`"));
        assert!(expects_data(&world) && world.object(CLAIM)["metadata"]["uid"] == "old");
    }
}

#[test]
fn an_answer_gives_the_server_a_new_disk_that_is_not_ready_before_its_restore() {
    for (kind, _) in KINDS {
        let mut world = wiped(kind);
        world.config.backup.url = "s3://backups".into();
        world.addon["spec"]["recovery"] = json!({"from": "db"});
        answer(&mut world);
        world.says("", "the old disk is being deleted");
        assert!(world.project.objects.iter().all(|object| object["kind"] != CLAIM), "the old pod still runs");
        world.project.pods.clear();
        world.says("Restoring", "");
        assert!(!expects_data(&world) && world.object(CLAIM)["metadata"]["uid"].is_null());
    }
}

#[test]
fn a_disk_that_comes_back_is_used_even_after_an_answer() {
    let mut world = wiped("Postgres");
    answer(&mut world);
    world.project.pods.clear();
    world.object("StatefulSet")["status"] = json!({"readyReplicas": 1, "updatedReplicas": 1});
    world.says("Ready", "");
    assert_eq!(world.object(CLAIM)["metadata"]["uid"], "old");
}

#[test]
fn a_missing_folder_and_a_claim_that_went_with_its_server_are_losses() {
    let mut world = ready("Postgres");
    world.object(CLAIM)["metadata"]["annotations"][FOLDER_LOST] = json!("FolderMissing");
    world.says("Failed DataLost", "its folder is missing on the node");
    let mut world = ready("Postgres");
    world.project.objects.clear();
    world.says("Failed DataLost", "was deleted");
}

#[test]
fn the_secret_of_a_lost_cluster_does_not_keep_a_restored_server_from_starting() {
    for (kind, _) in KINDS {
        let mut world = ready(kind);
        world.project.objects.clear();
        world.create(json!({"persistent": true}));
        world.says("Pending Starting", "");
        assert!(!expects_data(&world) && world.object("StatefulSet").is_object());
    }
}

#[test]
fn the_scripts_refuse_only_a_disk_that_should_have_data_and_has_none() {
    for (kind, file) in [
        ("Postgres", "data-17/PG_VERSION"),
        ("MariaDB", "data/mysql/db"),
        ("MariaDB", "data.imported"),
        ("Redis", "appendonlydir/a"),
    ] {
        let mut world = ready(kind);
        let script = &world.object("StatefulSet")["spec"]["template"]["spec"]["containers"][0]["command"][2];
        let check = script.as_str().unwrap().split_inclusive("\nfi\n").next().unwrap().replace("/var/lib/addon", ".");
        let code = |has_data: &str, file: &str| {
            let run = r#"folder=$(mktemp -d) && cd "$folder" || exit; mkdir -p "$1"; sh -c "$0"; code=$?; rm -r "$folder"; exit $code"#;
            let mut shell = std::process::Command::new("sh");
            shell.args(["-c", run, &check, file]).env("HAS_DATA", has_data).output().unwrap().status.code().unwrap()
        };
        assert_eq!([code("", "other"), code("true", file), code("true", "other")], [0, 0, 86], "{kind}");
    }
}
