//! Archives as an attacker would write them.
#![expect(clippy::disallowed_methods, reason = "reads what was unpacked")]

use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;

use EntryType::{Block, Char, Directory, Fifo, GNULongName, Link, Regular, Symlink, XGlobalHeader};

use super::*;

/// The kind, the name, and the content or the target.
type Entry<'a> = (EntryType, &'a str, &'a str);

fn tar(entries: &[Entry<'_>]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for &(kind, name, text) in entries {
        let (target, content) = if matches!(kind, Link | Symlink) { (text, "") } else { ("", text) };
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
        header.set_entry_type(kind);
        header.set_mode(if name.ends_with(".sh") { 0o6755 } else { 0o640 });
        header.set_size(content.len() as u64);
        header.set_mtime(1);
        header.set_cksum();
        builder.append(&header, content.as_bytes()).unwrap();
    }
    builder.into_inner().unwrap()
}

fn unpacked(tar: &[u8]) -> (tempfile::TempDir, Result<Size, Error>) {
    let work = tempfile::tempdir().unwrap();
    std::fs::write(work.path().join("token"), "secret").unwrap();
    make_folder(&work.path().join("source")).unwrap();
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(tar).unwrap();
    let size = unpack(&gzip.finish().unwrap()[..], &work.path().join("source"), Size { bytes: 1000, entries: 12 });
    assert_eq!(work.path().read_dir().unwrap().count(), 2);
    assert_eq!(std::fs::read(work.path().join("token")).unwrap(), b"secret");
    (work, size)
}

#[test]
fn modes_and_links_are_kept_but_neither_setuid_nor_times() {
    let (work, size) = unpacked(&tar(&[
        (XGlobalHeader, "pax_global_header", "13 comment=a\n"),
        (Directory, "./", ""),
        (Regular, "./bin/run.sh", "echo"),
        (Regular, "data", "1"),
        (Link, "copy", "./data"),
        (Symlink, "bin/data", "../data"),
        (Symlink, "later", "made/by/the/build"),
    ]));
    size.unwrap();
    let root = work.path().join("source");
    let mode = |name| root.join(name).metadata().unwrap().mode() & 0o7777;
    assert_eq!(["bin", "bin/run.sh", "data", "copy", "bin/data"].map(mode), [0o755, 0o755, 0o640, 0o640, 0o640]);
    assert!(root.join("data").metadata().unwrap().mtime() > 1);
    assert_eq!(root.read_dir().unwrap().count(), 4);
}

#[test]
fn links_stay_links_wherever_they_lead() {
    let links = [("up", "../token"), ("absolute", "/var/www/storage"), ("a", "b"), ("b", "a")];
    let (work, size) = unpacked(&tar(&links.map(|(name, target)| (Symlink, name, target))));
    size.unwrap();
    for (name, target) in links {
        assert_eq!(work.path().join("source").join(name).read_link().unwrap(), Path::new(target));
    }
}

#[test]
fn a_gzip_of_several_members_is_read_to_its_end() {
    let member = |part: &[u8]| {
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(part).unwrap();
        gzip.finish().unwrap()
    };
    let archive: Vec<u8> = tar(&[(Regular, "a", "1"), (Regular, "b", "2")]).chunks(1024).flat_map(member).collect();
    let work = tempfile::tempdir().unwrap();
    assert_eq!(unpack(&archive[..], work.path(), LARGEST).unwrap().entries, 2);
}

#[test]
fn attacks_are_refused() {
    let (half, name) = ("x".repeat(501), "x".repeat(2 << 20));
    let attacks: &[(&[Entry<'_>], &str)] = &[
        (&[(Regular, "../token", "x")], "contains \"..\""),
        (&[(Regular, "a/../../token", "x")], "contains \"..\""),
        (&[(Regular, "/token", "x")], "is absolute"),
        (&[(Symlink, "a", ".."), (Regular, "a/token", "x")], "below a link"),
        (&[(Symlink, "a", "../token"), (Regular, "a", "x")], "twice"),
        (&[(Symlink, "a", ".."), (Directory, "a/", "")], "twice"),
        (&[(Link, "a", "../token")], "hard link"),
        (&[(Link, "a", "/etc/passwd")], "hard link"),
        (&[(Symlink, "a", "../token"), (Link, "b", "a")], "hard link"),
        (&[(Symlink, "a", ".."), (Link, "b", "a/token")], "hard link"),
        (&[(Char, "a", "")], "device"),
        (&[(Block, "a", "")], "device"),
        (&[(Fifo, "a", "")], "pipe"),
        (&[(Regular, "a", &half), (Regular, "b", &half)], "more than 1000 bytes"),
        (&[(Regular, "a", &half), (Link, "b", "a")], "more than 1000 bytes"),
        (&[(Directory, "a", ""); 13], "12 entries"),
        (&[(Regular, "a/b/c/d/e/f/g/h/i/j/k/l/m", "")], "12 entries"),
        (&[(GNULongName, "././@LongLink", &name), (Regular, "a", "")], "header is too long"),
    ];
    for (index, (entries, want)) in attacks.iter().enumerate() {
        let error = unpacked(&tar(entries)).1.unwrap_err().to_string();
        assert!(error.contains(want), "attack {index}: {error}");
    }
}

#[test]
fn half_a_file_is_no_source() {
    assert!(unpacked(&tar(&[(Regular, "a", "0123456789")])[..517]).1.is_err());
}
