use bko_apps_core::data_kind::DataKind;
use jiff::Timestamp;
use serde_json::json;

use super::*;

const DUMP: &str = "20260301-020000.dump.age";
const CHAIN: &str = "v1-20260301-010000-7-1";

#[tokio::test]
async fn the_new_key_opens_a_copied_dump_and_log_and_a_wrong_identity_copies_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let (root, operator) = (Place::folder(folder.path()), Identity::derive(&[1; 32]));
    let operators = vec![operator.recipient()];
    let [from, to] = ["old", "new"].map(|tag| Stored {
        project: "late".into(),
        tag: tag.into(),
        kind: DataKind::Postgres,
        name: "db".into(),
    });
    let dumps = |data: &Stored| root.below(&data.folder()).unwrap();
    let log = |data: &Stored| root.below(&(data.log_folder().unwrap() + CHAIN)).unwrap();
    let seal = |bytes: &[u8]| {
        let mut cipher = bko_backup::encrypt(&operators, Vec::new()).unwrap();
        cipher.write_all(bytes).unwrap();
        cipher.finish().unwrap()
    };
    let piece = Piece { from: 0, to: 3, until: Timestamp::UNIX_EPOCH }.name(1);
    log(&from).put(&piece, &seal(b"log")).await.unwrap();
    let mut upload = Upload::begin(&dumps(&from), DUMP, &operators, Timestamp::UNIX_EPOCH).await.unwrap();
    upload.write(b"rows").await.unwrap();
    upload.finish(json!({"rows": 7, "key": "lost", "settings": hex::encode(seal(b"settings"))})).await.unwrap();

    let (secret, identities) = ("ab".repeat(32), vec![Identity::derive(&[2; 32])]);
    let key = [Identity::from_hex(&secret).unwrap()];
    let mut importer = Importer { root: root.clone(), tag: "new".into(), secret, identities, operators };
    assert!(importer.copy(&from, &to).await.is_err() && to.activity(&root).await.unwrap().is_none());
    importer.identities = vec![operator];
    for _ in 0..2 {
        assert!(importer.has_only_copies(&to, &from).await.unwrap());
        importer.copy(&from, &to).await.unwrap();
    }

    for (place, name, plain) in [(dumps(&to), DUMP, "rows"), (log(&to), &piece, "log")] {
        assert_eq!(place.open(name).await.unwrap().decrypted(&key).bytes(99).await.unwrap(), plain.as_bytes());
    }
    let Record { about, created, .. } = dumps(&to).backups().await.unwrap()[0].record().unwrap().clone();
    assert!(created == Timestamp::UNIX_EPOCH && about["rows"] == 7 && about["key"] == dump::key_id(&importer.secret));
    let settings = hex::decode(about["settings"].as_str().unwrap()).unwrap();
    assert_eq!(std::io::read_to_string(bko_backup::decrypt(&key, &settings[..]).unwrap()).unwrap(), "settings");

    dumps(&to).put("20260302-020000.dump.age", b"of another database").await.unwrap();
    assert!(!importer.has_only_copies(&to, &from).await.unwrap());
}
