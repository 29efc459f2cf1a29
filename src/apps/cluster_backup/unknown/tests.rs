use bko_apps_data_core::dump::log::Piece;
use bko_apps_data_core::dump::{SEED, SEED_SECRET};
use k8s_openapi::ByteString;
use serde_json::json;

use super::*;

const ARCHIVED: &str = "2026-03-01T12:00:00Z";

fn archive() -> Vec<Saved> {
    let objects = [
        json!({"kind": "App", "metadata": {"name": "shop"}}),
        json!({"kind": "Secret", "metadata": {"name": SEED_SECRET}, "data": {SEED: ByteString("abc".into())}}),
        json!({"kind": "Postgres", "metadata": {"name": "db"}, "spec": {"recovery": {"from": "db"}}}),
        json!({"kind": "Postgres", "metadata": {"name": "copy"}, "spec": {"recovery": {"from": "db"}}}),
        json!({"kind": "Volume", "metadata": {"name": "unbound"}, "spec": {}}),
    ];
    objects.map(|object| Saved { project: Some("shop".into()), object }).into()
}

/// What is unknown in a location with this one file. `SHOP` stands for the folder of the archive's project.
async fn found(path: &str, projects: &[String]) -> Option<Unknown> {
    let folder = tempfile::tempdir().unwrap();
    let (root, path) = (Place::folder(folder.path()), path.replace("SHOP", "app-shop/ba7816bf8f01cfea"));
    let (parent, name) = path.rsplit_once('/').unwrap();
    root.below(parent).unwrap().put(name, b"{}").await.unwrap();
    compare(&root, &archive(), projects, |_| ARCHIVED.parse().ok()).await.unwrap().pop()
}

fn log(begun: &str, until: &str) -> String {
    let piece = Piece { from: 0, to: 1, until: format!("2026-03-01T{until}Z").parse().unwrap() };
    format!("logs/SHOP/db2/v1-20260301-{begun}-7-1/{}", piece.name(1))
}

#[tokio::test]
async fn newer_data_of_each_kind_is_named_with_its_command() {
    for (folder, command) in [
        ("databases/SHOP/db2", "app pg restore db2 --as db2 --app shop`"),
        ("logs/SHOP/db2/bases", "app attach db2 --replace OLD"),
        ("databases/SHOP/copy", "app pg restore copy --as copy-restored --to 2026-03-01T13:00:00Z"),
        ("volumes/SHOP/volume/db", "app volumes restore db --as db-restored"),
        ("volumes/SHOP/volume/unbound", "app volumes restore unbound"),
        ("volumes/SHOP/bucket/files", "app bucket restore files"),
        ("volumes/SHOP/redis/queue", "app redis restore queue"),
        ("databases/app-shop/0123/db", "run `bko-install cluster recover import shop --tag 0123"),
        ("databases/app-late/4567/db", "app create late` and `bko-install cluster recover import late --tag 4567"),
    ] {
        let unknown = found(&format!("{folder}/20260301-130000.any.age.json"), &[]).await.expect(folder);
        let advice = unknown.advice();
        assert!(unknown.is_newer && advice.contains(command), "{folder}: {advice}");
        assert_eq!(advice.contains("cluster recover start"), !folder.contains("late"), "{advice}");
    }
}

#[tokio::test]
async fn data_that_was_deleted_before_the_archive_holds_nothing() {
    for (path, is_newer) in [
        ("databases/SHOP/old/20260301-115959.dump.age.json".into(), false),
        ("volumes/app-gone/0123/volume/files/20260201-020000.password.age.json".into(), false),
        (log("100000", "12:00:30"), false),
        (log("100000", "12:30:00"), true),
        (log("120010", "12:00:30"), true),
    ] {
        assert_eq!(found(&path, &[]).await.unwrap().is_newer, is_newer, "{path}");
    }
}

#[tokio::test]
async fn known_data_unfinished_backups_and_other_projects_are_not_named() {
    for path in [
        "databases/SHOP/db/20260301-130000.dump.age.json",
        "databases/SHOP/db2/20260301-130000.dump.age.begun",
        "databases/SHOP/@eaDir/20260301-130000.dump.age.json",
        "databases/app-late/4567/db/20260301-130000.dump.age.json",
    ] {
        assert!(found(path, &["shop".into()]).await.is_none(), "{path}");
    }
}

#[tokio::test]
async fn the_data_of_a_scratch_app_is_not_named() {
    for (project, is_named) in [("verify-00000000aa", false), ("verify-signatures", true), ("verify-2", true)] {
        let path = format!("databases/app-{project}/4567/db/20260301-130000.dump.age.json");
        assert_eq!(found(&path, &[]).await.is_some(), is_named, "{project}");
    }
}
