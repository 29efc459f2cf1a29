//! Layers: compressed tar archives, written reproducibly and read with distrust. Both directions stream.

use std::io::{self, Read, Write};

use bko_base::tar_headers::Allowance;
use flate2::{Compression, read::MultiGzDecoder, write::GzEncoder};
use ring::digest::{Context, SHA256};
use tar::{EntryType, Header};

use super::{Blob, Error, File, Stamp, source, within};

/// The type and the limits of a layer.
#[derive(Debug)]
pub struct Kind {
    /// Its name in messages.
    pub name: &'static str,
    /// Its media type.
    pub media_type: &'static str,
    /// The most compressed bytes.
    pub packed: u64,
    /// The most bytes in its files.
    pub unpacked: u64,
    /// The most files.
    pub files: usize,
    annotation: &'static str,
    level: u32,
}

/// Layer 0: all that the controller downloads.
pub const MANIFESTS: Kind = Kind {
    name: "manifest layer",
    // Despite its name, this is tar and gzip.
    media_type: "application/vnd.infoblox.dk.manifest.v1+yaml",
    packed: 4 << 20,
    unpacked: 16 << 20,
    files: 2000,
    annotation: "manifests",
    level: 6,
};

/// Layer 1: the other files. It is written for every version and rarely read, so speed counts more than size.
pub const CONTENT: Kind = Kind {
    name: "content layer",
    media_type: "application/vnd.oci.image.layer.v1.tar+gzip",
    packed: 4 << 30,
    unpacked: 4 << 30,
    files: 5000,
    annotation: "content",
    level: 1,
};

/// Layer 1 of another tool, when it is searched for manifests in memory.
pub(crate) const SEARCHED: Kind = Kind { packed: 16 << 20, unpacked: 256 << 20, ..CONTENT };

/// The most bytes before an entry's content. The tar parser keeps long names and attributes in memory.
const MAX_HEADERS: u64 = 16 << 10;
/// The most padding after the last entry.
const MAX_TRAILER: u64 = 1 << 20;

impl Kind {
    /// Checks the number and the total size of files.
    ///
    /// # Errors
    /// The limit that they exceed.
    pub fn admit(&self, files: usize, bytes: u64) -> Result<(), Error> {
        if files > self.files {
            return Err(Error::TooLarge { part: self.name, limit: format!("{} files", self.files) });
        }
        within(self.name, bytes, self.unpacked)
    }
}

/// A written layer.
#[derive(Clone, Debug)]
pub struct Packed {
    /// Its descriptor.
    pub blob: Blob,
    /// Its files.
    pub files: Vec<File>,
}

/// All that a layer records of a file beside its content.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Its path within the package.
    pub path: String,
    /// Its size in bytes.
    pub size: u64,
    /// Whether its owner may run it.
    pub executable: bool,
}

/// Writes a layer. The same entries in the same order give the same bytes.
pub struct Writer<'a> {
    archive: tar::Builder<GzEncoder<Hashed<&'a mut dyn Write>>>,
    kind: &'static Kind,
    time: u64,
    files: Vec<File>,
}

impl<'a> Writer<'a> {
    /// Begins a layer.
    pub fn new(kind: &'static Kind, stamp: &Stamp, out: &'a mut dyn Write) -> Self {
        let archive = tar::Builder::new(GzEncoder::new(Hashed::new(out), Compression::new(kind.level)));
        Self { archive, kind, time: stamp.time.as_second().try_into().unwrap_or(0), files: Vec::new() }
    }

    /// Appends a file.
    ///
    /// # Errors
    /// Reading or writing fails, or the content does not have the entry's size.
    pub fn add(&mut self, entry: &Entry, content: &mut dyn Read) -> io::Result<()> {
        let mut header = Header::new_gnu();
        header.set_entry_type(EntryType::Regular);
        header.set_size(entry.size);
        header.set_mode(if entry.executable { 0o755 } else { 0o644 });
        header.set_mtime(self.time);
        header.set_uid(0);
        header.set_gid(0);
        let mut content = Hashed::new(content);
        self.archive.append_data(&mut header, &entry.path, Filled(&mut content))?;
        if content.size != entry.size {
            return Err(io::Error::other("the file changed during the build"));
        }
        self.files.push(File { path: entry.path.clone(), size: entry.size, sha256: content.hex() });
        Ok(())
    }

    /// Ends the layer.
    ///
    /// # Errors
    /// Writing fails.
    pub fn finish(self) -> io::Result<Packed> {
        let mut out = self.archive.into_inner()?.finish()?;
        out.flush()?;
        let blob = Blob {
            media_type: self.kind.media_type.to_owned(),
            size: out.size,
            digest: format!("sha256:{}", out.hex()),
            annotations: [("io.infoblox.dk.layer.type".to_owned(), self.kind.annotation.to_owned())].into(),
        };
        Ok(Packed { blob, files: self.files })
    }
}

/// Receives each file of a layer. It need not read the content.
pub type Visit<'a> = dyn FnMut(&Entry, &mut dyn Read) -> Result<(), Error> + 'a;

/// Reads a layer and returns its files. Folders are checked and skipped.
pub(super) fn read(kind: &Kind, packed: &mut dyn Read, visit: &mut Visit<'_>) -> Result<Vec<File>, Error> {
    let malformed = |error: io::Error| Error::malformed(kind.name, &error);
    let allowance = Allowance::new(MAX_HEADERS);
    let mut archive = tar::Archive::new(allowance.meter(MultiGzDecoder::new(packed)));
    let (mut files, mut folders, mut bytes) = (Vec::new(), 0, 0_u64);
    for raw in archive.entries().map_err(malformed)? {
        let mut raw = raw.map_err(malformed)?;
        if let Some(entry) = admit(&raw.path_bytes(), raw.header(), raw.size())? {
            bytes = bytes.saturating_add(entry.size);
            kind.admit(files.len() + 1, bytes)?;
            allowance.renew(entry.size);
            let mut content = Hashed::new(&mut raw as &mut dyn Read);
            visit(&entry, &mut content)?;
            io::copy(&mut content, &mut io::sink()).map_err(malformed)?;
            if content.size != entry.size {
                return Err(Error::entry(&entry.path, "it is truncated"));
            }
            files.push(File { path: entry.path, size: entry.size, sha256: content.hex() });
        } else {
            folders += 1;
            kind.admit(folders, 0)?;
        }
        allowance.renew(0);
    }
    // Reading to the end verifies gzip's checksum, and shows entries that only another parser would find.
    allowance.renew(MAX_TRAILER - MAX_HEADERS);
    let mut trailer = Vec::new();
    archive.into_inner().read_to_end(&mut trailer).map_err(malformed)?;
    if trailer.iter().any(|byte| *byte != 0) {
        return Err(Error::malformed(kind.name, &"data follows the end of the archive"));
    }
    Ok(files)
}

/// The file that a header describes, or `None` for a folder.
fn admit(path: &[u8], header: &Header, size: u64) -> Result<Option<Entry>, Error> {
    let refuse = |reason| Error::entry(&String::from_utf8_lossy(path), reason);
    let path = str::from_utf8(path).map_err(|_| refuse("the path is not UTF-8"))?;
    let path = path.strip_prefix("./").unwrap_or(path);
    match header.entry_type() {
        EntryType::Directory if size > 0 => Err(refuse("a folder has content")),
        EntryType::Directory if matches!(path, "" | ".") => Ok(None),
        EntryType::Directory => source::check_path(path.trim_end_matches('/')).map(|()| None).map_err(refuse),
        EntryType::Regular => {
            source::check_path(path).map_err(refuse)?;
            Ok(Some(Entry {
                path: path.to_owned(),
                size,
                executable: header.mode().is_ok_and(|mode| mode & 0o100 != 0),
            }))
        }
        EntryType::Symlink | EntryType::Link => Err(refuse("it is a link")),
        _ => Err(refuse("it is neither a file nor a folder")),
    }
}

/// Whether a reader has exactly the bytes that a descriptor names.
///
/// # Errors
/// Reading fails.
pub fn verify(blob: &Blob, bytes: &mut dyn Read) -> io::Result<bool> {
    let mut hashed = Hashed::new(bytes);
    let size = io::copy(&mut (&mut hashed).take(blob.size.saturating_add(1)), &mut io::sink())?;
    Ok(size == blob.size && blob.digest == format!("sha256:{}", hashed.hex()))
}

/// Counts and hashes what passes through.
struct Hashed<T> {
    inner: T,
    hash: Context,
    size: u64,
}

impl<T> Hashed<T> {
    fn new(inner: T) -> Self {
        Self { inner, hash: Context::new(&SHA256), size: 0 }
    }

    fn passed(&mut self, bytes: &[u8]) -> usize {
        self.hash.update(bytes);
        self.size += bytes.len() as u64;
        bytes.len()
    }

    fn hex(self) -> String {
        hex::encode(self.hash.finish())
    }
}

impl<T: Read> Read for Hashed<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        Ok(self.passed(&buffer[..count]))
    }
}

impl<T: Write> Write for Hashed<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.inner.write(bytes)?;
        Ok(self.passed(&bytes[..count]))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// Hides a file system's short reads: the compressor's output may depend on how its input is cut.
struct Filled<'a>(&'a mut dyn Read);

impl Read for Filled<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.0.read(&mut buffer[filled..]) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }
}
