//! The archive of a release: `bko-install-VERSION-ARCH-linux/bko-install` in a tar file, with or without gzip.
//!
//! In: a file. Out: its executable. IO: reads it once, and holds none of it in memory.

use std::io::{self, Read, Seek, Write};

use bko_base::VERSION;
use bko_base::printable;
use bko_base::tar_headers::Allowance;
use flate2::read::GzDecoder;

/// Most bytes of an archive, unpacked.
const LARGEST: u64 = 1 << 30;

/// Most bytes of headers before one of its files.
const LONGEST_HEADER: u64 = 64 << 10;

/// Why an archive gives no executable.
#[derive(Debug, thiserror::Error)]
pub enum ReleaseError {
    /// It is damaged or cut short, or there is no room for its executable.
    #[error("the archive cannot be unpacked")]
    Unpack(#[from] io::Error),
    /// It is not laid out as a release's.
    #[error("the archive has no file bko-install-VERSION-ARCH-linux/bko-install")]
    Foreign,
    /// Its executable need not know the arguments that this one gives it.
    #[error("the archive is release {0}, but this executable is release {VERSION}")]
    Version(String),
    /// It is larger than any release.
    #[error("the archive unpacks to more than {} MiB", LARGEST >> 20)]
    TooLarge,
}

impl ReleaseError {
    /// How to mend it.
    pub(super) fn hint(&self) -> String {
        match self {
            Self::Unpack(_) => {
                "compare the archive with its .sha256 file, and check that the temporary folder has enough disk space"
                    .into()
            }
            Self::Version(found) => format!("name the archive of {VERSION}, or run bko-install {found}"),
            Self::Foreign | Self::TooLarge => {
                format!("name a release's archive for Linux, such as {}, or a Linux executable", example())
            }
        }
    }
}

/// What an archive of this release is called.
pub(super) fn example() -> String {
    format!("bko-install-{VERSION}-x86_64-linux.tar.gz")
}

/// How an archive is packed.
pub(super) enum Packing {
    Gzip,
    /// Safari takes the gzip off a download.
    Plain,
}

impl Packing {
    /// That of a file, if it is an archive.
    pub(super) fn of(file: &mut (impl Read + Seek)) -> io::Result<Option<Self>> {
        let mut start = Vec::new();
        file.take(512).read_to_end(&mut start)?;
        file.rewind()?;
        Ok(match start.as_slice() {
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            _ => (start.get(257..262) == Some(b"ustar")).then_some(Self::Plain),
        })
    }

    /// Writes the executable of an archive to `out`.
    pub(super) fn unpack(self, file: impl Read, out: &mut impl Write) -> Result<(), ReleaseError> {
        match self {
            Self::Gzip => unpack_release(file, VERSION, out),
            Self::Plain => extract(file, VERSION, out),
        }
    }
}

/// Writes the executable of the `.tar.gz` archive of release `version` to `out`.
///
/// # Errors
/// The archive is damaged, too large or of another release, or `out` cannot be written.
pub fn unpack_release(file: impl Read, version: &str, out: &mut impl Write) -> Result<(), ReleaseError> {
    extract(GzDecoder::new(file), version, out)
}

fn extract(stream: impl Read, version: &str, out: &mut impl Write) -> Result<(), ReleaseError> {
    let allowance = Allowance::new(LONGEST_HEADER);
    let mut archive = tar::Archive::new(allowance.meter(stream));
    let (mut left, mut is_found) = (LARGEST, false);
    for entry in archive.entries()? {
        let mut entry = entry?;
        left = left.checked_sub(entry.size().saturating_add(512)).ok_or(ReleaseError::TooLarge)?;
        allowance.renew(entry.size());
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        match version_of(&path).filter(|_| entry.header().entry_type().is_file() && !is_found) {
            Some(other) if other != version => return Err(ReleaseError::Version(printable::line(other, 40))),
            Some(_) if io::copy(&mut entry, out)? == entry.size() => is_found = true,
            Some(_) => return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
            None => {}
        }
    }
    // The checksum of gzip comes last.
    allowance.renew(0);
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    if is_found { Ok(()) } else { Err(ReleaseError::Foreign) }
}

/// The version in the path of a release's executable.
fn version_of(path: &str) -> Option<&str> {
    let name = path.trim_start_matches("./").strip_prefix("bko-install-")?.strip_suffix("-linux/bko-install")?;
    Some(name.rsplit_once('-').filter(|_| !name.contains('/'))?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_that_of_the_executable_s_folder() {
        for (path, version) in [
            ("bko-install-0.2.0-x86_64-linux/bko-install", Some("0.2.0")),
            ("./bko-install-1.0.0-rc.1-aarch64-linux/bko-install", Some("1.0.0-rc.1")),
            ("bko-install-0.2.0-aarch64-macos/bko-install", None),
            ("bko-install-0.2.0-x86_64-linux/completions/bko-install", None),
            ("bko-install-0.2.0/old-x86_64-linux/bko-install", None),
            ("bko-install", None),
        ] {
            assert_eq!(version_of(path), version, "{path}");
        }
    }
}
