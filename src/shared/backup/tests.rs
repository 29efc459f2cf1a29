//! Archives in a folder, whole and spoiled.
#![expect(clippy::disallowed_methods, reason = "tests read the clock, and spoil files")]

use std::fs;
use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::*;

const NAME: &str = "a.tar.zst.age";

fn key() -> Identity {
    Identity::derive(&[7; 32])
}

async fn begin(folder: &Path, name: &str) -> ArchiveWriter {
    ArchiveWriter::begin(&Place::folder(folder), name, &[key().recipient()], Timestamp::now()).await.unwrap()
}

async fn refusal(folder: &Path, identity: Identity) -> String {
    format!("{:#}", Archive::open(&Place::folder(folder), NAME, &[identity]).await.err().unwrap())
}

#[test]
fn keys_are_read_as_age_keygen_writes_them_and_never_quoted() {
    let (secret, public) = (key().expose(), key().recipient().to_string());
    let read = Identity::parse(&format!("# created: today\r\n# public key: {public}\r\n\r\n{secret}\r\n")).unwrap();
    assert_eq!(read[0].recipient().to_string(), public);
    assert_eq!(Recipient::parse_list(&format!("{public}, {public} # two\n")).unwrap().len(), 2);
    let errors = [
        Identity::parse(&secret[..secret.len() - 1]).unwrap_err(),
        Identity::read(Path::new(&secret)).unwrap_err(),
        secret.parse::<Recipient>().unwrap_err(),
    ];
    assert!(errors.iter().all(|error| !format!("{error:#}").contains(&secret[20..40])));
    assert!(Identity::parse(&public).unwrap_err().to_string().contains("line 1 is a public key"));
}

#[test]
fn a_key_file_that_powershell_has_written_is_read() {
    let (file, text) = (tempfile::NamedTempFile::new().unwrap(), format!("\u{feff}{}\r\n", key().expose()));
    for bytes in [text.encode_utf16().flat_map(u16::to_le_bytes).collect(), text.into_bytes()] {
        fs::write(file.path(), bytes).unwrap();
        assert_eq!(Identity::read(file.path()).unwrap()[0].expose(), key().expose());
    }
}

#[tokio::test]
async fn entries_of_every_size_come_back() {
    let (folder, long) = (tempfile::tempdir().unwrap(), format!("{}/x", "d".repeat(200)));
    let entries = [("empty", 0), (long.as_str(), 513), ("one-part", 8 << 20), ("more", (8 << 20) + 1)];
    let mut writer = begin(folder.path(), NAME).await;
    for (fill, (path, size)) in (1..).zip(entries) {
        writer.add_stream(path, 3, vec![fill; size].as_slice()).await.unwrap();
    }
    writer.finish(json!("inside"), json!("outside")).await.unwrap();
    let place = Place::folder(folder.path());
    assert_eq!(newest_good(&place.backups().await.unwrap()).unwrap().about, "outside");
    let archive = Archive::open(&place, NAME, &[key()]).await.unwrap();
    for (fill, (path, size)) in (1..).zip(entries) {
        assert!(archive.bytes(path).unwrap() == vec![fill; size], "{path}");
    }
    assert_eq!((&archive.index().about, archive.index().entries[3].count), (&json!("inside"), 3));
    assert!(place.put(NAME, b"x").await.is_err());
}

#[tokio::test]
async fn a_cut_a_flipped_bit_and_another_key_are_refused_with_or_without_the_record() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, file) = (folder.path(), folder.path().join(NAME));
    let mut writer = begin(folder, NAME).await;
    writer.add("a", 1, b"text").await.unwrap();
    writer.finish(Value::Null, Value::Null).await.unwrap();
    assert!(refusal(folder, Identity::derive(&[8; 32])).await.contains("was not encrypted to"));
    let whole = fs::read(&file).unwrap();
    let (mut flipped, end) = (whole.clone(), whole.len());
    flipped[end - 30] ^= 1;
    for state in ["damaged", "unrecorded"] {
        for spoiled in [&flipped, &whole[..end - 1], &whole[..30], &[]] {
            fs::write(&file, spoiled).unwrap();
            let said = refusal(folder, key()).await;
            assert!(said.contains("damaged"), "{said}");
        }
        assert_eq!(Place::folder(folder).backups().await.unwrap()[0].state.word(), state);
        let _ = fs::remove_file(file.with_extension("age.json"));
    }
}

#[tokio::test]
async fn what_another_writer_made_wrong_is_refused() {
    let entry = json!({"path": "a", "count": 1, "size": 1, "sha256": "00"});
    let index = json!({"format": 1, "version": "0", "created": Timestamp::now(), "entries": [entry]}).to_string();
    for (files, why) in [
        (&[("format", "2\n")][..], "has the format 2"),
        (&[("a", "1")], "not a bko-install archive"),
        (&[("format", "1"), ("../a", "x")], "not a safe path"),
        (&[("format", "1"), ("/a", "x")], "not a safe path"),
        (&[("format", "1"), ("a", "x")], "it has no index"),
        (&[("format", "1"), ("index.json", &index)], "lists 1 entries, but the archive contains 0"),
        (&[("format", "1"), ("a", "x"), ("index.json", &index)], "does not match the index"),
    ] {
        let (folder, mut tar) = (tempfile::tempdir().unwrap(), tar::Builder::new(Vec::new()));
        for (path, text) in files {
            let mut header = tar::Header::new_gnu();
            header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
            header.set_size(text.len() as u64);
            header.set_cksum();
            tar.append(&header, text.as_bytes()).unwrap();
        }
        let mut file = encrypt(&[key().recipient()], fs::File::create(folder.path().join(NAME)).unwrap()).unwrap();
        zstd::stream::copy_encode(tar.into_inner().unwrap().as_slice(), &mut file, 1).unwrap();
        file.finish().unwrap();
        let said = refusal(folder.path(), key()).await;
        assert!(said.contains(why), "{said}");
    }
}

#[tokio::test]
async fn a_huge_extension_header_is_refused_before_it_is_read() {
    for kind in [tar::EntryType::GNULongName, tar::EntryType::GNULongLink, tar::EntryType::XHeader] {
        let (folder, mut header) = (tempfile::tempdir().unwrap(), tar::Header::new_gnu());
        header.set_entry_type(kind);
        header.set_size(3 << 30);
        header.set_cksum();
        let tar = [header.as_bytes().as_slice(), &vec![b'a'; 1 << 20]].concat();
        let mut file = encrypt(&[key().recipient()], fs::File::create(folder.path().join(NAME)).unwrap()).unwrap();
        zstd::stream::copy_encode(tar.as_slice(), &mut file, 1).unwrap();
        file.finish().unwrap();
        let said = refusal(folder.path(), key()).await;
        assert!(said.contains("a header is too long: expected at most 65536 bytes"), "{said}");
    }
}

#[tokio::test]
async fn the_values_of_all_entries_are_counted_before_they_are_built() {
    let folder = tempfile::tempdir().unwrap();
    let mut writer = begin(folder.path(), NAME).await;
    let many = format!("[{}1]", r#"{"a":1},"#.repeat(1_200_000));
    for (path, text) in [("a", "[1,2,3]"), ("b", "[1,2,3]"), ("many", many.as_str())] {
        writer.add(path, 1, text.as_bytes()).await.unwrap();
    }
    writer.finish(Value::Null, Value::Null).await.unwrap();
    let open = async || Archive::open(&Place::folder(folder.path()), NAME, &[key()]).await.unwrap();
    assert!(open().await.json::<Value>("many").unwrap_err().to_string().contains("more than 10000000 JSON values"));
    let archive = open().await.with_most_values(7);
    assert_eq!(["a", "a", "b"].map(|path| archive.json::<Value>(path).is_ok()), [true, true, false]);
}

#[tokio::test]
async fn the_head_of_a_file_shows_which_key_opens_it() {
    let folder = tempfile::tempdir().unwrap();
    begin(folder.path(), NAME).await.finish(Value::Null, Value::Null).await.unwrap();
    let place = Place::folder(folder.path());
    for (digits, opens) in [("07", true), ("08", false)] {
        let identity = Identity::from_hex(&digits.repeat(32)).unwrap();
        assert_eq!(place.read(NAME).await.unwrap().is_opened_by(&identity).await.unwrap(), opens);
    }
}

#[tokio::test]
async fn an_archive_with_a_failed_entry_cannot_be_finished() {
    let folder = tempfile::tempdir().unwrap();
    let mut writer = begin(folder.path(), NAME).await;
    assert!(writer.add_sized("a", 1, 5, &b"four"[..]).await.is_err());
    assert!(writer.finish(Value::Null, Value::Null).await.unwrap_err().to_string().contains("incomplete"));
    assert_eq!(Place::folder(folder.path()).list().await.unwrap(), []);
}

#[tokio::test]
async fn what_a_killed_run_left_never_counts_and_is_swept_and_a_foreign_file_stays() {
    let folder = tempfile::tempdir().unwrap();
    let place = Place::folder(folder.path());
    std::mem::forget(begin(folder.path(), "killed.age").await);
    place.put("theirs.age", b"x").await.unwrap();
    let later = Timestamp::now() + SignedDuration::from_hours(25);
    assert_eq!(newest_good(&place.backups().await.unwrap()), None);
    assert!(place.prune(&Keep::NEWEST, later).await.unwrap().is_empty());
    let writer = ArchiveWriter::begin(&place, NAME, &[key().recipient()], later).await.unwrap();
    writer.finish(Value::Null, Value::Null).await.unwrap();
    assert_eq!(place.prune(&Keep::NEWEST, later).await.unwrap(), ["killed.age"]);
    let left: Vec<_> = place.list().await.unwrap().into_iter().map(|object| object.name).collect();
    assert_eq!(left, [NAME, "a.tar.zst.age.json", "theirs.age"]);
}
