//! Which dumps of a folder an archive takes.

use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::dump::Proof;
use serde_json::{Value, json};

use super::*;
use crate::cluster_backup::data_object::tests::in_use;
use crate::cluster_backup::summary;

const SEED: &[u8] = b"abc";

fn folder(place: &Place) -> Place {
    place.below(&dump::folder("app-shop", SEED, "db")).unwrap()
}

/// Leaves the dump of a day, under this installation's key. Its record names no key.
async fn leave(place: &Place, day: u32, key: &[u8], is_proved: bool) {
    let (name, proof) = (format!("2026030{day}-020000"), Proof { format: 1, ..Proof::default() });
    let recipient = Identity::from_hex(&dump::secret(key, "app-shop", SEED)).unwrap().recipient();
    let (file, begun) = (format!("{name}{DUMP}"), dump::begun(&name).unwrap() + Duration::from_secs(32));
    let mut upload = Upload::begin(&folder(place), &file, &[recipient], begun).await.unwrap();
    upload.write(b"rows").await.unwrap();
    upload.finish(About { proof, is_proved, ..About::default() }.to_value()).await.unwrap();
}

/// The days of the dumps that it holds, and what it lacks.
async fn saved(place: &Place, may_lack: bool) -> Result<(String, String)> {
    saved_with(place, may_lack, &Value::Null).await
}

/// The same for a database with this status.
async fn saved_with(place: &Place, may_lack: bool, status: &Value) -> Result<(String, String)> {
    let metadata = |name| json!({"name": name, "namespace": "app-shop"});
    let objects = [
        json!({"kind": "Secret", "metadata": metadata(dump::SEED_SECRET), "data": {"seed": "YWJj"}}),
        json!({"kind": "Postgres", "metadata": metadata("db"), "status": status}),
    ];
    let (mut dumps, mut all) =
        (Dumps { location: Ok(Some(place.clone())), key: b"ours", is_saved_elsewhere: may_lack }, Default::default());
    dumps.save(&ProjectState::decode("shop", &objects)?, &mut all).await?;
    let newest = all.data.first().and_then(|data| data.name.strip_suffix("-020000.dump.age.json")?.chars().last());
    let dated = newest.map(|day| format!("database db of the project shop as of 2026-03-0{day}T02:00:00Z, "));
    assert!(
        all.dated.len() * 2 == all.data.len() && dated.is_none_or(|it| all.dated[0].contains(&it)),
        "{:?}",
        all.dated
    );
    let days = all.data.iter().filter_map(|data| data.name.strip_suffix("-020000.dump.age")?.chars().last());
    all.missed.extend(all.failed.iter().map(|what| format!("FAILED {what}")));
    Ok((days.collect(), all.missed.join("\n")))
}

#[tokio::test]
async fn a_damaged_dump_is_reported_and_the_one_before_it_is_saved() {
    for is_truncated in [false, true] {
        let root = tempfile::tempdir().unwrap();
        let (place, name) = (&Place::folder(root.path()), "20260302-020000.dump.age");
        leave(place, 1, b"ours", true).await;
        leave(place, 2, b"ours", true).await;
        let mut bytes = folder(place).read(name).await.unwrap().bytes(1 << 20).await.unwrap();
        let last = bytes.pop().unwrap();
        bytes.extend((!is_truncated).then_some(!last));
        folder(place).delete(name).await.unwrap();
        folder(place).put(name, &bytes).await.unwrap();
        let (days, missed) = saved(place, false).await.unwrap();
        assert!(days == "1" && missed.starts_with("FAILED") && missed.contains(name), "{days}: {missed}");
    }
}

#[tokio::test]
async fn an_archive_that_goes_elsewhere_fails_without_a_dump_of_each_database() {
    let (root, status) = (tempfile::tempdir().unwrap(), log_status("True"));
    let (_, missed) = saved_with(&Place::folder(root.path()), true, &status).await.unwrap();
    assert!(missed.starts_with("FAILED") && missed.contains("pg backup db --app shop"), "{missed}");
}

#[tokio::test]
async fn an_archive_counts_only_a_proved_dump_that_its_own_key_opens() {
    let root = tempfile::tempdir().unwrap();
    let place = &Place::folder(root.path());
    for (day, key, is_proved, held, lacks) in [
        (1, "lost", true, "", "key cannot decrypt its dump 20260301-020000"),
        (2, "ours", false, "2", "20260302-020000, which the archive contains, is not verified"),
        (3, "ours", true, "3", ""),
        (4, "ours", false, "43", "later than 2026-03-03T02:00:00Z"),
        (5, "ours", false, "53", "20260305-020000"),
        (6, "lost", true, "53", "key cannot decrypt its dump 20260306-020000"),
    ] {
        leave(place, day, key.as_bytes(), is_proved).await;
        let (days, missed) = saved(place, false).await.unwrap();
        assert!(days == held && missed.contains(lacks) && missed.is_empty() == lacks.is_empty(), "{days}: {missed}");
    }
}

#[tokio::test]
async fn only_an_archive_that_goes_elsewhere_does_without_a_place_that_cannot_be_read() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let place = &Place::folder(file.path());
    assert!(saved(place, false).await.is_err());
    let (days, missed) = saved(place, true).await.unwrap();
    assert_eq!(days, "");
    assert!(missed.starts_with("FAILED"), "{missed}");
    assert!(missed.contains("database db of the project shop, since the backup location cannot be read"), "{missed}");
}

#[tokio::test]
async fn an_archive_lacks_nothing_of_a_new_database_whose_log_is_proved() {
    let root = tempfile::tempdir().unwrap();
    for (holds, lacks) in [("True", false), ("False", true)] {
        let status = log_status(holds);
        let (_, missed) = saved_with(&Place::folder(root.path()), false, &status).await.unwrap();
        assert_eq!(!missed.is_empty(), lacks, "{missed}");
    }
}

fn log_status(status: &str) -> Value {
    json!({"conditions": [condition::new(LOG, status == "True", "", "", None, Timestamp::UNIX_EPOCH)]})
}

#[tokio::test]
async fn the_summary_names_data_of_every_kind_that_has_no_backup() {
    let root = tempfile::tempdir().unwrap();
    let mut dumps = Dumps { location: Ok(Some(Place::folder(root.path()))), key: b"ours", is_saved_elsewhere: false };
    for kind in DataKind::ALL {
        let project = ProjectState::decode("shop", &[in_use(kind)]).unwrap();
        let mut all = Contribution::default();
        dumps.save(&project, &mut all).await.unwrap();
        summary::add(&project, None, &mut all);
        let want = format!("{} one of the project shop, which has no verified", kind.row().archive_noun);
        assert!(all.missed.len() == 1 && all.missed[0].contains(&want), "{kind}: {:?}", all.missed);
    }
}
