//! Blobs in a folder.
#![expect(clippy::disallowed_methods, reason = "tests damage files")]

use std::io::Cursor;

use bko_backup::SUFFIX;
use futures::future::LocalBoxFuture;
use jiff::SignedDuration;
use serde_json::json;

use super::*;

fn identity(number: u8) -> Identity {
    Identity::derive(&[number; 32])
}

fn digest(text: &str) -> Digest {
    let mut hasher = Hasher::default();
    hasher.update(text.as_bytes());
    hasher.digest()
}

fn day(number: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_hours(24 * number)
}

/// Its source gives other bytes for the part `rotten`.
fn image(parts: &'static [&'static str]) -> Blobs {
    let open = move |blob: &Digest| -> LocalBoxFuture<'static, Result<Reader>> {
        let text = parts.iter().find(|part| digest(part) == *blob).unwrap().replace("rotten", "others");
        Box::pin(async move { Ok(Box::pin(Cursor::new(text)) as Reader) })
    };
    Blobs {
        what: parts.join("+"),
        project: "shop".into(),
        digests: parts.iter().copied().map(digest).collect(),
        open: Box::new(open),
    }
}

/// A folder that is gone at the end of the test.
struct Shelf(Place, tempfile::TempDir);

impl Shelf {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        Self(Place::folder(folder.path()), folder)
    }

    /// A run as far as its blobs.
    async fn begin(&self, now: Timestamp, key: u8, all: &[Blobs]) -> (ArchiveWriter, Tally) {
        let (name, recipients) = (name_at(now, SUFFIX), [identity(key).recipient()]);
        let archive = ArchiveWriter::begin(&self.0, &name, &recipients, now).await.unwrap();
        let store = Store::beside((&self.0, &name), &recipients, all, now).await.unwrap();
        (archive, store.save(all, &Countdown::new(None)).await.unwrap())
    }

    async fn back_up(&self, now: Timestamp, key: u8, all: &[Blobs]) -> Tally {
        let (archive, tally) = self.begin(now, key, all).await;
        archive.finish(json!({}), json!({IS_LISTED: true})).await.unwrap();
        tally
    }

    async fn keep(&self, last: usize, now: Timestamp) -> Result<usize> {
        self.0.prune(&Keep { last, ..Keep::NEWEST }, now).await?;
        prune(&self.0, now).await
    }

    /// What a restore of the archive of this time gets of a part.
    async fn read(&self, now: Timestamp, key: u8, part: &str) -> Result<String> {
        let (identities, tag) = (vec![identity(key)], tag(&[identity(key).recipient()]));
        let archive = Archive::open(&self.0, &name_at(now, SUFFIX), &identities).await?;
        let (found, mut text) = (Found::new(&self.0, Some(&tag), identities).await?, String::new());
        ensure!(found.has(&archive, &digest(part)), "it is not there");
        found.read(&archive, &digest(part)).await?.read_to_string(&mut text).await?;
        Ok(text)
    }
}

#[tokio::test]
async fn a_save_shares_the_parts_of_archives_and_protects_its_own() {
    let (shelf, recipients, images) = (Shelf::new(), [identity(1).recipient()], [image(&["base", "new"])]);
    shelf.back_up(day(1), 1, &[image(&["base", "old"])]).await;
    let saves = shelf.0.below(SAVES).unwrap();
    let store = Store::of_save((&saves, "1.age"), &recipients, &images, day(2)).await.unwrap();
    assert_eq!(store.save(&images, &Countdown::new(None)).await.unwrap().new, 1);
    assert_eq!(shelf.keep(1, day(2)).await.unwrap(), 0, "while the save is written");

    saves.put("1.age", b"save").await.unwrap();
    prune_lists_of_saves(&saves).await.unwrap();
    assert_eq!(shelf.keep(1, day(3)).await.unwrap(), 0);
    saves.delete("1.age").await.unwrap();
    prune_lists_of_saves(&saves).await.unwrap();
    assert_eq!(shelf.keep(1, day(3)).await.unwrap(), 1);
    assert_eq!(shelf.read(day(1), 1, "base").await.unwrap(), "base");
}

#[tokio::test]
async fn a_part_is_stored_once_and_goes_with_the_last_archive_that_needs_it() {
    let shelf = Shelf::new();
    let first = shelf.back_up(day(1), 1, &[image(&["base", "shop"]), image(&["base", "blog"])]).await;
    assert_eq!((first.count, first.bytes, first.new, first.held.len()), (3, 12, 3, 2));
    let second = shelf.back_up(day(2), 1, &[image(&["base", "shop 2"]), image(&["base", "blog"])]).await;
    assert_eq!((second.count, second.new, second.new_bytes), (3, 1, 6));

    assert_eq!(shelf.keep(2, day(2)).await.unwrap(), 0);
    assert_eq!(shelf.read(day(1), 1, "shop").await.unwrap(), "shop");
    assert_eq!(shelf.keep(1, day(2)).await.unwrap(), 1);
    assert!(shelf.read(day(2), 1, "shop").await.is_err());
    for part in ["base", "blog", "shop 2"] {
        assert_eq!(shelf.read(day(2), 1, part).await.unwrap(), part);
    }
    assert_eq!(shelf.0.below(FOLDER).unwrap().list().await.unwrap().len(), 3 * 2 + 1);
}

#[tokio::test]
async fn the_key_of_an_archive_opens_its_parts_after_the_recipients_have_changed() {
    let shelf = Shelf::new();
    for key in [1_u8, 2] {
        assert_eq!(shelf.back_up(day(key.into()), key, &[image(&["base"])]).await.new, 1);
    }
    assert_eq!(shelf.keep(2, day(2)).await.unwrap(), 0);
    for key in [1_u8, 2] {
        assert_eq!(shelf.read(day(key.into()), key, "base").await.unwrap(), "base");
    }
}

#[tokio::test]
async fn a_part_that_is_damaged_at_its_source_costs_only_its_own_image() {
    let (shelf, all) = (Shelf::new(), [image(&["base", "rotten"]), image(&["base", "blog"])]);
    let beside = shelf.back_up(day(1), 1, &all).await;
    let (name, recipients) = (name_at(day(2), SUFFIX), [identity(2).recipient()]);
    let mut archive = ArchiveWriter::begin(&shelf.0, &name, &recipients, day(2)).await.unwrap();
    let inside = Store::Inside(&mut archive).save(&all, &Countdown::new(None)).await.unwrap();
    archive.finish(json!({}), json!({})).await.unwrap();
    for (key, tally) in [(1_u8, beside), (2, inside)] {
        assert_eq!(tally.held, ["base+blog"]);
        assert!(matches!(&tally.missed[..], [one] if one.starts_with("base+rotten, since its part")), "{tally:?}");
        assert_eq!(shelf.read(day(key.into()), key, "blog").await.unwrap(), "blog");
        assert!(shelf.read(day(key.into()), key, "rotten").await.is_err());
    }
}

#[tokio::test]
async fn a_stored_part_that_rots_is_never_restored_and_is_replaced_within_a_week() {
    let (shelf, all) = (Shelf::new(), [image(&["base"])]);
    shelf.back_up(day(1), 1, &all).await;
    let name = shelf.0.below(FOLDER).unwrap().backups().await.unwrap().remove(0).name;
    let file = shelf.1.path().join(FOLDER).join(name);
    let mut bytes = std::fs::read(&file).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    std::fs::write(&file, bytes).unwrap();
    assert!(shelf.read(day(1), 1, "base").await.unwrap_err().to_string().contains("damaged"));

    let mut new = 0;
    for number in 2..=8 {
        new += shelf.back_up(day(number), 1, &all).await.new;
    }
    assert_eq!((new, shelf.keep(8, day(8)).await.unwrap(), file.exists()), (1, 1, false));
    assert_eq!(shelf.read(day(1), 1, "base").await.unwrap(), "base");
}

#[tokio::test]
async fn a_run_under_way_keeps_its_parts_and_one_that_has_failed_does_not() {
    let shelf = Shelf::new();
    shelf.back_up(day(1), 1, &[image(&["base"])]).await;
    let (running, _) = shelf.begin(day(2), 1, &[image(&["base", "new"])]).await;
    assert_eq!(prune(&shelf.0, day(2)).await.unwrap(), 0);
    running.abort().await;
    assert_eq!(prune(&shelf.0, day(2)).await.unwrap(), 1);
    assert_eq!(shelf.read(day(1), 1, "base").await.unwrap(), "base");
}

#[tokio::test]
async fn nothing_goes_while_it_is_not_known_what_an_archive_needs() {
    let shelf = Shelf::new();
    shelf.back_up(day(1), 1, &[image(&["base"])]).await;
    let (place, list) = (shelf.0.below(FOLDER).unwrap(), name_at(day(1), SUFFIX) + LIST);
    place.delete(&list).await.unwrap();
    assert!(shelf.keep(1, day(1)).await.unwrap_err().to_string().contains("no longer exists"));
    place.put(&list, br#"{"format": 2, "blobs": []}"#).await.unwrap();
    assert!(format!("{:#}", shelf.keep(1, day(1)).await.unwrap_err()).contains("a later release"));
    assert_eq!(shelf.read(day(1), 1, "base").await.unwrap(), "base");
}
