//! An executable as an OCI image, without Docker: an archive that
//! `ctr images import`, `docker load`, `skopeo` and `kind load` read.
//!
//! In: Linux executables, and the libraries of a dynamic one. Out: a tar archive, the same bytes for the
//! same input, or that image in a registry. IO: reads executables twice, once for digests and once to copy, and holds
//! none of them in memory.

mod archive;
pub mod elf;
mod given;
mod layer;
mod libraries;
mod push;
mod reference;
mod release;
mod relink;
mod search;
mod transplant;

use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};

use bko_base::VERSION;
use bko_base::arch::Arch;
use bko_registry::Digest;
use serde::Serialize;

use crate::sha256::Sha256;
pub use given::{Executables, Given};
use layer::ExecutableLayer;
pub(crate) use layer::{header, padding};
pub use libraries::LibraryError;
pub use push::{PushError, push, reference_in};
pub(crate) use reference::normalize_reference;
pub use release::{ReleaseError, unpack_release};
pub use transplant::transplant;

/// User and group that the image runs as.
pub const USER: u32 = 65_532;

/// Where the executable is within the image.
pub const ENTRYPOINT: &str = "/bko-install";

/// Where an image is that was never pushed: nodes have it by import only.
pub const DEFAULT_REPOSITORY: &str = "docker.io/library/bko-install";

/// The running executable on Linux, whatever became of its file.
const OWN: &str = "/proc/self/exe";

/// One executable of the image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Platform {
    /// What it runs on.
    pub arch: Arch,
    /// Where it is.
    pub executable: PathBuf,
}

/// What was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Written {
    /// Name of the image, in full.
    pub reference: String,
    /// `sha256:…` of its manifest, or of its index when there are several platforms.
    pub digest: String,
    /// Architectures, in order.
    pub architectures: Vec<Arch>,
    /// Bytes of the archive, or of the blobs that the registry has.
    pub size: u64,
}

/// Why there is no image.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// An executable cannot be opened or read.
    #[error("cannot read executable \"{path}\"")]
    Read {
        /// The path.
        path: String,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// It is no executable that can run in an image.
    #[error("executable \"{path}\" cannot be used for the {arch} image")]
    Unfit {
        /// The path.
        path: String,
        /// What it should run on.
        arch: Arch,
        /// The cause.
        #[source]
        source: elf::ElfError,
    },
    /// It is dynamically linked, and what it needs cannot be put beside it.
    #[error("cannot put the libraries of executable \"{path}\" into the image")]
    Libraries {
        /// The path.
        path: String,
        /// The cause.
        #[source]
        source: LibraryError,
    },
    /// It changed between its two readings.
    #[error("executable \"{path}\" changed while it was read")]
    Changed {
        /// The path.
        path: String,
    },
    /// An archive gives no executable.
    #[error("cannot take an executable from archive \"{path}\"")]
    Release {
        /// The path.
        path: String,
        /// The cause.
        #[source]
        source: ReleaseError,
    },
    /// Two executables are of one architecture.
    #[error("--executable names {0} twice")]
    Twice(Arch),
    /// The running executable is one for the system that is named.
    #[error("this executable is for {0}, and an image needs one for Linux")]
    NotLinux(&'static str),
    /// There is nothing to make an image of.
    #[error("no executable given")]
    Empty,
    /// The archive cannot be written.
    #[error("cannot write the image archive")]
    Write(#[source] io::Error),
}

impl ImageError {
    /// How to mend it, where there is a way.
    pub fn hint(&self) -> Option<String> {
        let (arch, source) = match self {
            Self::Unfit { arch, source, .. } => (arch, source),
            Self::Libraries { source, .. } => return Some(source.hint()),
            Self::Release { source, .. } => return Some(source.hint()),
            Self::NotLinux(_) => {
                let archive = release::example();
                return Some(format!("name the archive for the nodes' architecture, as in `--executable {archive}`"));
            }
            _ => return None,
        };
        Some(match source {
            elf::ElfError::Machine { .. } => {
                "give the architecture of each executable: --executable ARCH=PATH".to_owned()
            }
            elf::ElfError::NotElf | elf::ElfError::Malformed(_) => {
                format!(
                    "an image contains Linux executables: build one for {arch} and pass it with --executable \
                         {arch}=PATH"
                )
            }
        })
    }
}

/// Architecture that this program runs on, if images exist for it.
pub fn native_arch() -> Option<Arch> {
    std::env::consts::ARCH.parse().ok()
}

/// The running executable. On Linux that stays true when its file is replaced
/// while it runs.
///
/// # Errors
/// An error of the operating system.
pub fn running_executable() -> io::Result<PathBuf> {
    let link = Path::new(OWN);
    if link.exists() { Ok(link.to_owned()) } else { std::env::current_exe() }
}

/// A path for messages: what the running executable is called.
fn shown(path: &Path) -> String {
    let own = (path == Path::new(OWN)).then(|| path.read_link().ok()).flatten();
    own.as_deref().unwrap_or(path).display().to_string()
}

/// The reference that names this executable's image unless another is given:
/// `docker.io/library/bko-install:<version>-<12 hex of its SHA-256>`. What
/// `image` writes and `cluster init` installs thus agree without a registry.
///
/// # Errors
/// The executable cannot be read.
pub fn default_reference(executable: &Path) -> Result<String, ImageError> {
    Ok(reference_of(&checksum(executable)?))
}

/// The SHA-256 of an executable.
///
/// # Errors
/// It cannot be read.
pub fn checksum(executable: &Path) -> Result<[u8; 32], ImageError> {
    let error = |source| ImageError::Read { path: shown(executable), source };
    let mut hash = Sha256::new();
    copy(&mut File::open(executable).map_err(error)?, |bytes| hash.write_all(bytes)).map_err(error)?;
    Ok(hash.finalize())
}

fn reference_of(digest: &[u8]) -> String {
    format!("{DEFAULT_REPOSITORY}:{VERSION}-{}", &hex::encode(digest)[..12])
}

/// The running executable, as the one platform of its image.
///
/// # Errors
/// It is not one for Linux, it cannot be found, or no image exists for this machine's architecture.
pub(crate) fn own_platform() -> Result<Platform, ImageError> {
    own_platform_on(std::env::consts::OS)
}

fn own_platform_on(system: &'static str) -> Result<Platform, ImageError> {
    if system != "linux" {
        return Err(ImageError::NotLinux(system));
    }
    let executable = running_executable().map_err(|source| ImageError::Read { path: OWN.into(), source })?;
    Ok(Platform { arch: native_arch().ok_or(ImageError::Empty)?, executable })
}

/// Writes the image of `platforms` to `out`. With no `reference`, it is named
/// by the digest of the native executable, or of the first if none is native.
///
/// # Errors
/// An executable that cannot be read or cannot run in the image, or `out`.
pub fn write(platforms: &[Platform], reference: Option<&str>, out: &mut dyn Write) -> Result<Written, ImageError> {
    let mut executables = open_all(platforms)?;
    let native = native_arch();
    let naming =
        executables.iter().find(|e| Some(e.arch) == native).or(executables.first()).ok_or(ImageError::Empty)?;
    let reference = reference.map_or_else(|| reference_of(&naming.executable_digest), str::to_owned);
    let mut image = archive::Image::new(&executables, &reference);
    let size = image.write(&mut executables, out)?;
    let architectures = executables.iter().map(|e| e.arch).collect();
    Ok(Written { digest: image.digest().to_owned(), reference, architectures, size })
}

/// An executable that is fit for the image, with its digests.
struct Executable {
    arch: Arch,
    path: String,
    file: File,
    executable_digest: [u8; 32],
    layer: ExecutableLayer,
    layer_digest: Digest,
    /// The layer of its loader and libraries, unless it is static.
    libraries: Option<Vec<u8>>,
}

fn open_all(platforms: &[Platform]) -> Result<Vec<Executable>, ImageError> {
    let mut executables = platforms.iter().map(open).collect::<Result<Vec<_>, _>>()?;
    executables.sort_by_key(|executable| executable.arch);
    if executables.is_empty() { Err(ImageError::Empty) } else { Ok(executables) }
}

fn open(platform: &Platform) -> Result<Executable, ImageError> {
    let path = shown(&platform.executable);
    let error = |source| ImageError::Read { path: path.clone(), source };
    let mut file = File::open(&platform.executable).map_err(error)?;
    let metadata = file.metadata().map_err(error)?;
    if metadata.is_dir() {
        return Err(error(io::ErrorKind::IsADirectory.into()));
    }
    let unfit = |source| ImageError::Unfit { path: path.clone(), arch: platform.arch, source };
    let elf = elf::check(&mut file, platform.arch).map_err(error)?.map_err(unfit)?;
    let libraries = libraries::find(&platform.executable, &mut file, &elf, platform.arch);
    let libraries = libraries.map_err(|source| ImageError::Libraries { path: path.clone(), source })?;
    let libraries = libraries.as_ref().map(layer::libraries).transpose().map_err(ImageError::Write)?;
    let layer = ExecutableLayer::new(metadata.len());
    let (mut executable_hash, mut layer_hash) = (Sha256::new(), Sha256::new());
    layer_hash.update(layer.head());
    let copied = copy(&mut file, |bytes| {
        executable_hash.update(bytes);
        layer_hash.update(bytes);
        Ok(())
    });
    if copied.map_err(error)? != metadata.len() {
        return Err(ImageError::Changed { path });
    }
    layer_hash.update(layer.tail());
    Ok(Executable {
        arch: platform.arch,
        file,
        executable_digest: executable_hash.finalize(),
        layer,
        layer_digest: Digest::from_hash(&layer_hash.finalize()),
        libraries,
        path,
    })
}

/// Reads a file from its beginning, piece by piece.
fn copy(file: &mut File, mut to: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<u64> {
    file.rewind()?;
    let mut buffer = vec![0; 256 * 1024];
    let mut total = 0;
    loop {
        match file.read(&mut buffer) {
            Ok(0) => return Ok(total),
            Ok(n) => {
                to(&buffer[..n])?;
                total += n as u64;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_executable_for_linux_is_its_own_image() {
        assert_eq!(Some(own_platform_on("linux").unwrap().arch), native_arch());
        let error = own_platform_on("macos").unwrap_err();
        assert_eq!(error.to_string(), "this executable is for macos, and an image needs one for Linux");
        assert!(error.hint().unwrap().contains(&format!("`--executable bko-install-{VERSION}-x86_64-linux.tar.gz`")));
    }
}
