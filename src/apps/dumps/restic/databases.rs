//! Recognises the data folder of a database server, whose files are consistent only if nothing writes to them.
//!
//! In: a volume. Out: the name of the first such server. IO: lists folders.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::Path;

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

/// A database server that has its files anywhere below `volume`. What cannot be read is skipped: restic reports it.
pub(super) fn find(volume: &Path) -> Option<&'static str> {
    let mut folders = vec![volume.to_owned()];
    while let Some(folder) = folders.pop() {
        let mut names = BTreeSet::new();
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                folders.push(entry.path());
            }
            names.insert(entry.file_name());
        }
        let found = SIGNATURES.iter().find(|(_, entries)| entries.iter().all(|name| names.contains(OsStr::new(name))));
        if let Some((program, _)) = found {
            return Some(program);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_folder_is_found_at_any_depth_and_a_single_name_is_none() {
        for (files, expected) in [
            (["18/docker/PG_VERSION", "18/docker/global/pg_control"], Some("PostgreSQL")),
            (["ibdata1", "mysql/db.opt"], Some("MySQL or MariaDB")),
            (["db/WiredTiger", "db/WiredTiger.turtle"], Some("MongoDB")),
            (["uploads/PG_VERSION", "global/site.css"], None),
        ] {
            let volume = tempfile::tempdir().unwrap();
            for file in files.map(|file| volume.path().join(file)) {
                fs::create_dir_all(file.parent().unwrap()).unwrap();
                fs::write(file, "").unwrap();
            }
            assert_eq!(find(volume.path()), expected, "{files:?}");
        }
    }
}
