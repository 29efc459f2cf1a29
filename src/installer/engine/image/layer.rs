//! The layers: what every version shares, the libraries of a dynamic executable, and the
//! executable. All are plain tar, so that no compressor's version changes a digest. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Component, Path, PathBuf};

use bko_base::pem;
use tar::{EntryType, Header};

use super::libraries::Libraries;
use super::{ENTRYPOINT, USER};

const BLOCK: u64 = 512;

/// Where TLS libraries look for authorities, and what `SSL_CERT_FILE` says.
pub(super) const CERTIFICATES: &str = "/etc/ssl/certs/ca-certificates.crt";

/// Where the libraries are, and what `LD_LIBRARY_PATH` says: loaders differ in where they look by themselves.
pub(super) const LIBRARIES: &str = "/lib";

/// The lowest layer, the same for every version and architecture:
/// public authorities, the users, and a folder for scratch files.
pub(super) fn base() -> Vec<u8> {
    let passwd = format!("root:x:0:0:root:/:/sbin/nologin\nnonroot:x:{USER}:{USER}:nonroot:/tmp:/sbin/nologin\n");
    let group = format!("root:x:0:\nnonroot:x:{USER}:\n");
    let mut tar = Vec::new();
    for (path, mode) in [("etc/", 0o755), ("etc/ssl/", 0o755), ("etc/ssl/certs/", 0o755), ("tmp/", 0o1777)] {
        tar.extend_from_slice(header(path, EntryType::Directory, mode, 0).as_bytes());
    }
    for (path, content) in [
        (CERTIFICATES.trim_start_matches('/'), authorities()),
        ("etc/group", group.into_bytes()),
        ("etc/passwd", passwd.into_bytes()),
    ] {
        let size = content.len() as u64;
        tar.extend_from_slice(header(path, EntryType::Regular, 0o644, size).as_bytes());
        tar.extend(content);
        tar.resize(tar.len() + padding(size), 0);
    }
    tar.resize(tar.len() + 2 * BLOCK as usize, 0);
    tar
}

/// The public authorities that Mozilla trusts, in PEM, sorted by content: the package does not
/// guarantee an order.
fn authorities() -> Vec<u8> {
    let mut all: Vec<&[u8]> = webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter().map(AsRef::as_ref).collect();
    all.sort_unstable();
    all.into_iter().flat_map(|der| pem::encode(pem::CERTIFICATE, der).into_bytes()).collect()
}

/// The layer of a dynamic executable's loader and libraries. It has regular files only, whatever is a link here.
pub(super) fn libraries(libraries: &Libraries) -> io::Result<Vec<u8>> {
    let shared = libraries.shared.iter().map(|one| (format!("{LIBRARIES}/{}", one.name), 0o755, &one.content[..]));
    let loader = (libraries.loader.name.clone(), 0o755, &libraries.loader.content[..]);
    // Without this file, an older glibc asks DNS before it reads /etc/hosts.
    let lookup = ("/etc/nsswitch.conf".to_owned(), 0o644, &b"passwd: files\ngroup: files\nhosts: files dns\n"[..]);
    let (mut folders, mut files) = (BTreeSet::new(), BTreeMap::new());
    for (path, mode, content) in shared.chain([loader, lookup]) {
        let mut walked = PathBuf::new();
        for component in Path::new(&path).components() {
            folders.insert(walked.clone());
            match component {
                Component::Normal(name) => walked.push(name),
                Component::ParentDir => drop(walked.pop()),
                _ => {}
            }
        }
        files.insert(walked, (mode, content));
    }
    // The builder writes a path of any length.
    let mut tar = tar::Builder::new(Vec::new());
    // The lowest layer has given /tmp its mode.
    for folder in folders.iter().filter(|folder| !["", "tmp"].map(Path::new).contains(&folder.as_path())) {
        tar.append_data(&mut header("", EntryType::Directory, 0o755, 0), folder, io::empty())?;
    }
    for (path, (mode, content)) in files {
        tar.append_data(&mut header("", EntryType::Regular, mode, content.len() as u64), path, content)?;
    }
    tar.into_inner()
}

/// The layer that holds the executable, but for its content.
pub(super) struct ExecutableLayer {
    header: Header,
    size: u64,
}

impl ExecutableLayer {
    pub(super) fn new(size: u64) -> Self {
        let path = ENTRYPOINT.trim_start_matches('/');
        Self { header: header(path, EntryType::Regular, 0o755, size), size }
    }

    /// What comes before the content.
    pub(super) fn head(&self) -> &[u8] {
        self.header.as_bytes()
    }

    /// What comes after the content.
    pub(super) fn tail(&self) -> Vec<u8> {
        vec![0; padding(self.size) + 2 * BLOCK as usize]
    }

    /// Bytes of the whole layer.
    pub(super) fn size(&self) -> u64 {
        BLOCK + self.size + self.tail().len() as u64
    }
}

/// An entry whose every field is fixed: owner root, time zero, no names.
pub(crate) fn header(path: &str, kind: EntryType, mode: u32, size: u64) -> Header {
    let mut header = Header::new_ustar();
    // Every path here is a literal or a digest, shorter than the field's 100 bytes.
    let field = &mut header.as_old_mut().name;
    for (byte, value) in field.iter_mut().zip(path.bytes()) {
        *byte = value;
    }
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_size(size);
    header.set_cksum();
    header
}

/// Zeros that fill the last block of an entry.
pub(crate) fn padding(size: u64) -> usize {
    (size.next_multiple_of(BLOCK) - size) as usize
}
