//! What an image is made of: the executables and releases' archives that are named, or else the running executable.
//!
//! In: paths. Out: platforms. IO: reads headers, and unpacks an archive's executable into a temporary file.

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use bko_base::arch::Arch;
use tempfile::{NamedTempFile, TempPath};

use super::elf::{self, ElfError};
use super::{ImageError, Platform, checksum, native_arch, own_platform, reference_of, release};

/// A Linux executable or a release's archive, as the command line names it: `ARCH=PATH`, or an archive's path alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Given {
    arch: Option<Arch>,
    path: PathBuf,
}

impl FromStr for Given {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_archive = [".tar.gz", ".tgz", ".tar"].iter().any(|ending| text.ends_with(ending));
        match text.split_once('=').map(|(arch, path)| (arch.parse::<Arch>(), path)) {
            Some((Ok(_), "")) => Err("the path is empty".to_owned()),
            Some((Ok(arch), path)) => Ok(Self { arch: Some(arch), path: path.into() }),
            // The name of a folder may have that sign too.
            Some((Err(error), _)) if !is_archive || !error.0.contains('/') => Err(error.to_string()),
            _ if is_archive => Ok(Self { arch: None, path: text.into() }),
            _ => Err(format!(
                "expected ARCH=PATH, for example arm64=./bko-install-arm64, or a release archive such as {}",
                release::example()
            )),
        }
    }
}

impl Given {
    fn open(&self) -> Result<(Platform, Option<TempPath>), ImageError> {
        let path = || self.path.display().to_string();
        let unread = |source| ImageError::Read { path: path(), source };
        let mut file = File::open(&self.path).map_err(unread)?;
        if file.metadata().map_err(unread)?.is_dir() {
            return Err(unread(io::ErrorKind::IsADirectory.into()));
        }
        let refused = |source| ImageError::Release { path: path(), source };
        let unpacked = match release::Packing::of(&mut file).map_err(unread)? {
            Some(packing) => {
                let mut out = NamedTempFile::with_prefix("bko-install-").map_err(|error| refused(error.into()))?;
                packing.unpack(file, &mut out).map_err(refused)?;
                let (written, place) = out.into_parts();
                file = written;
                Some(place)
            }
            None => None,
        };
        let mut fits = |arch| elf::check(&mut file, arch).map_err(unread);
        let arch = match self.arch {
            Some(arch) => arch,
            None if matches!(fits(Arch::Amd64)?, Err(ElfError::Machine { .. })) => Arch::Arm64,
            None => Arch::Amd64,
        };
        fits(arch)?.map_err(|source| ImageError::Unfit { path: path(), arch, source })?;
        let executable = unpacked.as_deref().unwrap_or(&self.path).to_owned();
        Ok((Platform { arch, executable }, unpacked))
    }
}

/// The executables of an image. Without any, the image is that of the running executable.
#[derive(Clone, Debug, Default)]
pub struct Executables {
    named: Vec<Platform>,
    /// They are deleted with the last clone.
    unpacked: Vec<Arc<TempPath>>,
}

impl Executables {
    /// Unpacks the archives, and finds each file's architecture.
    ///
    /// # Errors
    /// A file cannot be read or is unfit, or two are of one architecture.
    pub fn open(given: &[Given]) -> Result<Self, ImageError> {
        let mut all = Self::default();
        if let Some(arch) = twice(given.iter().filter_map(|one| one.arch)) {
            return Err(ImageError::Twice(arch));
        }
        for one in given {
            let (platform, unpacked) = one.open()?;
            all.named.push(platform);
            all.unpacked.extend(unpacked.map(Arc::new));
        }
        all.named.sort_by_key(|platform| platform.arch);
        twice(all.named.iter().map(|platform| platform.arch)).map_or(Ok(all), |arch| Err(ImageError::Twice(arch)))
    }

    /// Those that are named, in the order of their architectures. Their files last as long as `self`.
    pub fn named(&self) -> &[Platform] {
        &self.named
    }

    /// Those that are named, or else the running one.
    ///
    /// # Errors
    /// None is named, and the running one cannot be an image.
    pub fn platforms(&self) -> Result<Vec<Platform>, ImageError> {
        if self.named.is_empty() { Ok(vec![own_platform()?]) } else { Ok(self.named.clone()) }
    }

    /// The name that [`write`](super::write) gives their image unless it is given another.
    ///
    /// # Errors
    /// There is no executable, or it cannot be read.
    pub fn default_reference(&self) -> Result<String, ImageError> {
        let all = self.platforms()?;
        let naming = all.iter().find(|one| Some(one.arch) == native_arch()).or(all.first());
        Ok(reference_of(&checksum(&naming.ok_or(ImageError::Empty)?.executable)?))
    }
}

fn twice(mut architectures: impl Iterator<Item = Arch>) -> Option<Arch> {
    let mut seen = std::collections::BTreeSet::new();
    architectures.find(|arch| !seen.insert(*arch))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_archive_is_named_without_its_architecture() {
        let given = |arch, path: &str| Ok(Given { arch, path: path.into() });
        assert_eq!("aarch64=a=b".parse(), given(Some(Arch::Arm64), "a=b"));
        assert_eq!("amd64=x.tar.gz".parse(), given(Some(Arch::Amd64), "x.tar.gz"));
        assert_eq!("x.tar.gz".parse(), given(None, "x.tar.gz"));
        assert_eq!("./v=2/x.tar".parse(), given(None, "./v=2/x.tar"));
        assert!("./bko-install".parse::<Given>().unwrap_err().starts_with("expected ARCH=PATH"));
        assert_eq!("arm=x.tar.gz".parse::<Given>().unwrap_err(), "unsupported arch \"arm\"");
    }
}
