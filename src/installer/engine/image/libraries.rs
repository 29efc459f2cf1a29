//! The loader and the libraries of a dynamic executable, found as the loader finds them.
//!
//! Nothing is run, and nothing that is preloaded counts: only what the files themselves ask for.
#![expect(clippy::disallowed_methods, reason = "reads libraries, and the loader's LD_LIBRARY_PATH")]

use std::collections::{BTreeSet, VecDeque};
use std::fs::File;
use std::io::{self, Cursor};
use std::path::{Path, PathBuf};

use bko_base::arch::Arch;

use super::elf::{self, DT_NEEDED, DT_RPATH, DT_RUNPATH, DT_SONAME, Dynamic, Elf};
use super::search::System;

/// What glibc before 2.34 opens by itself to look up users and hosts.
const NAME_SERVICES: [&str; 2] = ["libnss_files.so.2", "libnss_dns.so.2"];

/// The loader of musl is all of these.
const PARTS_OF_MUSL: [&str; 7] = ["libc.", "libpthread.", "librt.", "libm.", "libdl.", "libutil.", "libxnet."];

/// Why the files that a dynamic executable needs are not all there.
#[derive(Debug, thiserror::Error)]
pub enum LibraryError {
    /// This machine has no libraries for it.
    #[error("the executable is dynamically linked, and this machine does not have the libraries for {0}")]
    Foreign(Arch),
    /// Its loader cannot be used.
    #[error("cannot read its loader \"{0}\"")]
    Loader(String, #[source] io::Error),
    /// A library is in none of the places where the loader looks.
    #[error("cannot find the library \"{name}\", which \"{by}\" needs")]
    Missing {
        /// What is asked for.
        name: String,
        /// The file that asks.
        by: PathBuf,
    },
    /// A library is asked for by its path, so it cannot move.
    #[error("\"{by}\" needs the library \"{name}\" by its path instead of its name")]
    Pinned {
        /// What is asked for.
        name: String,
        /// The file that asks.
        by: PathBuf,
    },
    /// A file does not say what it needs.
    #[error("cannot read which libraries \"{0}\" needs")]
    Read(PathBuf, #[source] io::Error),
}

impl LibraryError {
    /// How to mend it.
    pub(super) fn hint(&self) -> String {
        let first = match self {
            Self::Foreign(arch) => format!("write this image on a machine with {arch}"),
            Self::Loader(..) | Self::Read(..) => "write the image on a machine where the executable runs".to_owned(),
            Self::Missing { .. } => "install the library, or name its folder in LD_LIBRARY_PATH".to_owned(),
            Self::Pinned { .. } => "link that library with a SONAME".to_owned(),
        };
        format!("{first}; or use a static executable, which `make build` creates")
    }
}

/// A file, by the name that it is asked for.
pub(super) struct Library {
    pub(super) name: String,
    pub(super) content: Vec<u8>,
}

/// All that a dynamic executable needs beside itself.
pub(super) struct Libraries {
    /// Its name is an absolute path.
    pub(super) loader: Library,
    /// In the order of loading.
    pub(super) shared: Vec<Library>,
}

/// A file whose needs are still to be met.
struct Asker {
    path: PathBuf,
    needed: Vec<String>,
    /// Its own `RPATH`, then that of each file that led to it.
    inherited: Vec<PathBuf>,
    runpath: Option<Vec<PathBuf>>,
}

struct Finder {
    arch: Arch,
    is_musl: bool,
    environment: Vec<PathBuf>,
    system: System,
    /// Names that need no further search.
    known: BTreeSet<String>,
    waiting: VecDeque<Asker>,
    shared: Vec<Library>,
}

/// Finds what the executable at `path` needs, which is nothing if it is static.
pub(super) fn find(path: &Path, file: &mut File, elf: &Elf, arch: Arch) -> Result<Option<Libraries>, LibraryError> {
    let Some(loader) = &elf.loader else { return Ok(None) };
    if super::native_arch() != Some(arch) {
        return Err(LibraryError::Foreign(arch));
    }
    let unusable = |error| LibraryError::Loader(loader.clone(), error);
    let (content, own) = load(Path::new(loader), arch).map_err(unusable)?;
    let name = loader.rsplit('/').next().unwrap_or_default();
    let is_musl = name.starts_with("ld-musl-");
    let listed = std::env::var_os("LD_LIBRARY_PATH").unwrap_or_default();
    let mut finder = Finder {
        arch,
        is_musl,
        environment: std::env::split_paths(&listed).filter(|folder| !folder.as_os_str().is_empty()).collect(),
        system: if is_musl { System::musl(loader.as_ref(), arch) } else { System::glibc(loader.as_ref(), arch) },
        known: own.texts(DT_SONAME).map_err(unusable)?.into_iter().chain([name.to_owned(), loader.clone()]).collect(),
        waiting: VecDeque::new(),
        shared: Vec::new(),
    };
    // The running executable's link still tells its folder when its file is gone.
    let path = path.canonicalize().or_else(|_| path.read_link()).unwrap_or_else(|_| path.to_owned());
    let executable = elf.dynamic(file).and_then(|dynamic| finder.asker(&path, &dynamic, &[]));
    let executable = executable.map_err(|error| LibraryError::Read(path, error))?;
    finder.meet(&executable)?;
    finder.meet_waiting()?;
    if finder.known.contains("libc.so.6") && !is_musl {
        for name in NAME_SERVICES {
            // A later glibc has them built in, and need not have the files.
            finder.add(name, &executable)?;
        }
        finder.meet_waiting()?;
    }
    Ok(Some(Libraries { loader: Library { name: loader.clone(), content }, shared: finder.shared }))
}

impl Finder {
    fn meet_waiting(&mut self) -> Result<(), LibraryError> {
        while let Some(asker) = self.waiting.pop_front() {
            self.meet(&asker)?;
        }
        Ok(())
    }

    fn meet(&mut self, asker: &Asker) -> Result<(), LibraryError> {
        for name in &asker.needed {
            if !self.add(name, asker)? {
                return Err(LibraryError::Missing { name: name.clone(), by: asker.path.clone() });
            }
        }
        Ok(())
    }

    /// Adds a library unless it is there already. Returns whether it exists.
    fn add(&mut self, name: &str, asker: &Asker) -> Result<bool, LibraryError> {
        if self.known.contains(name) || self.is_musl && PARTS_OF_MUSL.iter().any(|part| name.starts_with(part)) {
            return Ok(true);
        }
        if name.contains('/') {
            return Err(LibraryError::Pinned { name: name.to_owned(), by: asker.path.clone() });
        }
        let (first, second) = match &asker.runpath {
            Some(runpath) => (&self.environment, runpath),
            None if self.is_musl => (&self.environment, &asker.inherited),
            None => (&asker.inherited, &self.environment),
        };
        let told = first.iter().chain(second).map(|folder| folder.join(name));
        // The loader too passes over a file of another architecture.
        let found =
            told.chain(self.system.candidates(name)).find_map(|path| Some((load(&path, self.arch).ok()?, path)));
        let Some(((content, dynamic), path)) = found else { return Ok(false) };
        let next = self.asker(&path, &dynamic, &asker.inherited).map_err(|error| LibraryError::Read(path, error))?;
        self.waiting.push_back(next);
        self.known.insert(name.to_owned());
        self.shared.push(Library { name: name.to_owned(), content });
        Ok(true)
    }

    fn asker(&self, path: &Path, dynamic: &Dynamic, inherited: &[PathBuf]) -> io::Result<Asker> {
        let origin = path.parent().unwrap_or(Path::new("/")).to_string_lossy();
        let folders = |tag| -> io::Result<Option<Vec<PathBuf>>> {
            let list = dynamic.texts(tag)?.pop();
            let folder = |text: &str| text.replace("${ORIGIN}", "$ORIGIN").replace("$ORIGIN", &origin).into();
            Ok(list.map(|list| list.split(':').filter(|text| !text.is_empty()).map(folder).collect()))
        };
        // RUNPATH takes the place of RPATH. With glibc it serves this file alone; musl hands both down.
        let (own, runpath) = match folders(DT_RUNPATH)? {
            Some(runpath) if self.is_musl => (runpath, None),
            Some(runpath) => (Vec::new(), Some(runpath)),
            None => (folders(DT_RPATH)?.unwrap_or_default(), None),
        };
        let inherited = [&own, inherited].concat();
        Ok(Asker { path: path.to_owned(), needed: dynamic.texts(DT_NEEDED)?, inherited, runpath })
    }
}

fn load(path: &Path, arch: Arch) -> io::Result<(Vec<u8>, Dynamic)> {
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    let mut file = Cursor::new(std::fs::read(path)?);
    let dynamic = elf::check(&mut file, arch)?.map_err(io::Error::other)?.dynamic(&mut file)?;
    Ok((file.into_inner(), dynamic))
}
