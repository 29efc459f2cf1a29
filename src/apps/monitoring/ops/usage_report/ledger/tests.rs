//! The accounts of one server with something of every kind.

use std::sync::Arc;

use bko_base::json::from_value;
use serde_json::json;

use super::*;

fn server() -> Observed {
    let objects = Objects::of([
        ("App", "shop", "shop", json!({"spec": {"bindings": [{"kind": "Postgres", "name": "db"}]}})),
        ("App", "shop-pr-1", "shop-pr-1", json!({"metadata": {"labels": {preview::PARENT: "shop"}}})),
        ("Postgres", "shop", "db", json!({})),
        ("Postgres", "shop", "old", json!({})),
        ("Volume", "shop", "data", json!({"spec": {"size": "1Gi"}})),
        ("ObjectBucket", "shop", "files", json!({"status": {"bytes": 25}})),
    ]);
    let claims = [
        ("app-shop", "vol-data", 300),
        ("app-shop", "postgres-db", 90),
        ("app-shop", "postgres-old", 80),
        ("app-shop-pr-1", "postgres-db", 70),
        ("app-gone", "vol-data", 60),
        ("bko-apps", "registry", 50),
        ("builds", "cache-buildkitd-p1-0", 40),
        ("bko-apps", "garage", 30),
        ("bko-console", "data", 20),
        ("app-shop", "vol-deleted", 4),
        ("app-shop", "redis-foreign", 3),
    ];
    let claims = claims.map(|(namespace, name, used)| json!({"namespace": namespace, "name": name, "usedBytes": used}));
    let disk =
        json!({"node": "one", "capacityBytes": 2000, "availableBytes": 1000, "imageBytes": 100, "claims": claims});
    let samples = json!({
        "claims": {"app-shop/vol-deleted": {"labels": {"shpyrd.io/volume": "deleted"}}, "bko-console/unmounted": {}},
        "pods": {
            "app-shop/shop-web-a": {"reservedBytes": 8, "usedBytes": 2},
            "app-shop/shop-web-b": {"reservedBytes": 8},
            "app-shop/db-postgres-0": {"labels": {"shpyrd.io/postgres": "db"}, "reservedBytes": 16, "usedBytes": 5},
        },
    });
    Observed {
        objects,
        kept: vec!["gone".into()],
        farm_namespaces: vec!["builds".into()],
        caches: [("p1".into(), "shop".into())].into(),
        disks: vec![from_value(&disk).unwrap()],
        samples: from_value(&samples).unwrap(),
        backup_bytes: None,
    }
}

#[test]
fn local_backups_are_an_item_and_no_longer_part_of_the_rest() {
    let usage = account(&Observed { backup_bytes: Some(53), ..server() }, Vec::new());
    let bytes = |kind: &str, name: &str| {
        usage.items.iter().find(|it| it.kind == kind && it.name == name).and_then(|it| it.amounts.disk_bytes)
    };
    assert_eq!([bytes("backups", "/var/lib/bko-backups"), bytes("other", "one")], [Some(53), Some(100)]);
}

#[test]
fn every_byte_of_a_disk_belongs_to_one_item() {
    let usage = account(&server(), Vec::new());
    let items = usage.items.iter().map(|it| (&*it.kind, it.project.as_deref(), &*it.name, it.amounts.disk_bytes));
    let want = [
        ("volumes", Some("shop"), "data", Some(300)),
        ("other", None, "one", Some(153)),
        ("node-images", None, "one", Some(100)),
        ("databases", Some("shop"), "db", Some(90)),
        ("unused-databases", Some("shop"), "old", Some(80)),
        ("previews", Some("shop"), "shop-pr-1", Some(70)),
        ("kept-data", Some("gone"), "gone", Some(60)),
        ("registry", None, "registry", Some(50)),
        ("build-caches", Some("shop"), "p1", Some(40)),
        ("buckets", Some("shop"), "files", Some(25)),
        ("platform", None, "bko-console", Some(20)),
        ("buckets", None, "garage", Some(5)),
        ("kept-data", Some("shop"), "vol-deleted", Some(4)),
        ("other", Some("shop"), "redis-foreign", Some(3)),
        ("processes", Some("shop"), "shop", None),
    ];
    assert_eq!(Vec::from_iter(items), want);
    assert_eq!(usage.kinds.iter().filter_map(|kind| kind.amounts.disk_bytes).sum::<u64>(), 1000);
    assert_eq!(usage.items[0].command.as_deref(), Some("bko-install app volumes shell data -a shop"));
    assert!(usage.items[3].command.as_ref().unwrap().contains("pg psql db -a shop  # then TRUNCATE"));
    assert_eq!(usage.items[13].command, None);
}

#[test]
fn totals_have_what_is_measured_and_notes_count_the_rest() {
    let usage = account(&server(), Vec::new());
    let shop = json!({"name": "shop", "diskBytes": 612, "memoryBytes": 7, "reservedMemoryBytes": 32});
    assert_eq!(json!(usage.projects[0]), shop);
    assert_eq!(usage.items[3].amounts.memory_bytes, Some(5));
    assert!(usage.notes.len() == 2 && usage.notes.iter().all(|note| note.ends_with(": 1")), "{:?}", usage.notes);
}

#[test]
fn the_advice_for_the_rest_of_a_disk_covers_separate_mounts() {
    let usage = account(&server(), Vec::new());
    let want = "du -xh -d 3 / $(findmnt -nlo TARGET -t ext4,xfs,btrfs,zfs) | sort -h  # on the node";
    assert_eq!(usage.items[1].command.as_deref(), Some(want));
}

#[test]
fn the_pod_of_a_build_is_no_process() {
    let key = server().pod_key("app-shop", "shop-b2-x", &[(label::BUILD.to_owned(), "2".to_owned())].into());
    assert_eq!((key.kind, key.project.as_deref(), key.command.as_deref()), ("builds", Some("shop"), None));
}

#[test]
fn the_log_store_counts_with_the_platform() {
    let samples = json!({
        "claims": {"bko-apps/logs": {"usedBytes": 9}},
        "pods": {"bko-apps/logs-0": {"reservedBytes": 48, "usedBytes": 30}},
    });
    let usage = account(&Observed { samples: from_value(&samples).unwrap(), ..server() }, Vec::new());
    let item = usage.items.iter().find(|item| item.kind == "platform" && item.name == NAMESPACE).unwrap();
    let UsageAmounts { disk_bytes, memory_bytes, reserved_memory_bytes } = item.amounts;
    assert_eq!([disk_bytes, memory_bytes, reserved_memory_bytes], [Some(9), Some(30), Some(48)]);
}

#[test]
fn an_unused_database_is_backed_up_before_its_deletion_and_one_being_restored_gets_no_advice() {
    let advice = |observed: &Observed| {
        let item = account(observed, Vec::new()).items.into_iter().find(|item| item.name == "old").unwrap();
        (item.kind, item.command)
    };
    let mut observed = server();
    let want = "bko-install app pg backup old -a shop && bko-install app pg delete old --delete-data -a shop";
    assert_eq!(advice(&observed), ("unused-databases".into(), Some(want.into())));
    Arc::make_mut(&mut observed.objects.data[1]).recovery = from_value(&json!({"from": "db"})).unwrap();
    assert_eq!(advice(&observed), ("databases".into(), None));
}
