//! Recognises the data folder of a database server, whose files are consistent only if nothing writes to them.
//!
//! In: a volume. Out: the first such server that has written lately. IO: lists folders.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::time::SystemTime;

use bko_base::printable;

/// Each program, with entries that its data folder has side by side. One name alone may be a visitor's upload.
const SIGNATURES: [(&str, [&str; 2]); 13] = [
    ("PostgreSQL", ["PG_VERSION", "global"]),
    ("MySQL or MariaDB", ["ibdata1", "mysql"]),
    ("MariaDB", ["aria_log_control", "mysql"]),
    ("MongoDB", ["WiredTiger", "WiredTiger.turtle"]),
    ("RocksDB or LevelDB", ["CURRENT", "LOCK"]),
    ("Badger", ["KEYREGISTRY", "MANIFEST"]),
    ("LMDB", ["data.mdb", "lock.mdb"]),
    ("ClickHouse", ["store", "format_schemas"]),
    ("Elasticsearch or OpenSearch", ["node.lock", "_state"]),
    ("etcd", ["snap", "wal"]),
    ("RabbitMQ", ["schema.DAT", "msg_stores"]),
    ("SQL Server", ["master.mdf", "mastlog.ldf"]),
    ("Neo4j", ["neostore", "neostore.nodestore.db"]),
];

/// Names a database anywhere below `volume` in which a file has changed `since` that time. One that nothing writes to,
/// such as a user's upload, can be read as it is. What cannot be read is skipped: restic reports it.
pub(super) fn find(volume: &Path, since: SystemTime) -> Option<String> {
    let mut folders = vec![(volume.to_owned(), None::<String>)];
    while let Some((folder, outer)) = folders.pop() {
        let entries = Vec::from_iter(fs::read_dir(&folder).into_iter().flatten().flatten());
        let names = BTreeSet::from_iter(entries.iter().map(fs::DirEntry::file_name));
        let database = outer.or_else(|| {
            let (program, _) =
                SIGNATURES.iter().find(|(_, all)| all.iter().all(|name| names.contains(OsStr::new(name))))?;
            let path = folder.strip_prefix(volume).ok()?.to_string_lossy();
            Some(format!("{program} in /{}", printable::line(&path, 100)))
        });
        let has_changed =
            |entry: &fs::DirEntry| entry.metadata().and_then(|it| it.modified()).is_ok_and(|at| at >= since);
        if database.is_some() && entries.iter().any(has_changed) {
            return database;
        }
        let inner = entries.iter().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        folders.extend(inner.map(|entry| (entry.path(), database.clone())));
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_folder_is_found_at_any_depth_and_a_single_name_is_none() {
        for (files, expected) in [
            (["18/docker/PG_VERSION", "18/docker/global/pg_control"], Some("PostgreSQL in /18/docker")),
            (["ibdata1", "mysql/db.opt"], Some("MySQL or MariaDB in /")),
            (["db/WiredTiger", "db/WiredTiger.turtle"], Some("MongoDB in /db")),
            (["uploads/PG_VERSION", "global/site.css"], None),
        ] {
            let volume = tempfile::tempdir().unwrap();
            for file in files.map(|file| volume.path().join(file)) {
                fs::create_dir_all(file.parent().unwrap()).unwrap();
                fs::write(file, "").unwrap();
            }
            assert_eq!(find(volume.path(), SystemTime::UNIX_EPOCH).as_deref(), expected, "{files:?}");
            let later = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(1 << 32);
            assert_eq!(find(volume.path(), later), None, "nothing writes to {files:?}");
            fs::File::open(volume.path().join(files[1])).unwrap().set_modified(later).unwrap();
            assert_eq!(find(volume.path(), later).as_deref(), expected, "{files:?}");
        }
    }
}
