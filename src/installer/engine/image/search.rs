//! Where the loaders of glibc and musl look for a library that no search path leads to.
#![expect(clippy::disallowed_methods, reason = "reads the loader's own files")]

use std::path::{Path, PathBuf};

use bko_base::arch::Arch;

use super::elf::{text, u32_at, u64_at};

const CACHE: &str = "/etc/ld.so.cache";

/// The libraries that a loader knows without being told.
pub(super) struct System {
    /// Names and files, the preferred one first.
    cache: Vec<(String, PathBuf)>,
    folders: Vec<PathBuf>,
}

impl System {
    /// The cache, then the folders that are compiled into the loader. These differ between
    /// distributions, but the folder that really holds the loader is always among them.
    pub(super) fn glibc(loader: &Path, arch: Arch) -> Self {
        let triplet = format!("{}-linux-gnu", machine(arch));
        let own = loader.canonicalize().ok().and_then(|file| Some(file.parent()?.to_owned()));
        let multiarch = ["/lib", "/usr/lib"].map(|folder| Path::new(folder).join(&triplet));
        let usual = ["/lib64", "/usr/lib64", "/lib", "/usr/lib"].map(PathBuf::from);
        // A loader outside of the system's folders, such as that of Nix, does not read the system's cache.
        let is_own = usual.iter().any(|folder| loader.starts_with(folder));
        let file = if is_own { PathBuf::from(CACHE) } else { prefix(loader).join("etc/ld.so.cache") };
        let cache = cached(&std::fs::read(file).unwrap_or_default());
        Self { cache, folders: own.into_iter().chain(multiarch).chain(usual).collect() }
    }

    /// The folders of the file that belongs to this loader, or else the usual ones.
    pub(super) fn musl(loader: &Path, arch: Arch) -> Self {
        let listed = std::fs::read_to_string(prefix(loader).join(format!("etc/ld-musl-{}.path", machine(arch))));
        let listed = listed.as_deref().unwrap_or("/lib:/usr/local/lib:/usr/lib");
        let folders = listed.split([':', '\n']).filter(|folder| !folder.is_empty());
        Self { cache: Vec::new(), folders: folders.map(PathBuf::from).collect() }
    }

    /// The files that may be this library, in the order of trying.
    pub(super) fn candidates(&self, name: &str) -> impl Iterator<Item = PathBuf> {
        let cached = self.cache.iter().filter(move |entry| entry.0 == name).map(|entry| entry.1.clone());
        cached.chain(self.folders.iter().map(move |folder| folder.join(name)))
    }
}

fn prefix(loader: &Path) -> &Path {
    loader.ancestors().nth(2).unwrap_or(Path::new("/"))
}

fn machine(arch: Arch) -> &'static str {
    match arch {
        Arch::Amd64 => "x86_64",
        Arch::Arm64 => "aarch64",
    }
}

/// The entries of glibc's cache, but for those that need more than the oldest processor: a node may have that one.
fn cached(file: &[u8]) -> Vec<(String, PathBuf)> {
    const MAGIC: &[u8] = b"glibc-ld.so.cache1.1";
    // Before glibc 2.32, a table in an older format comes first.
    let Some(start) = file.windows(MAGIC.len()).position(|window| window == MAGIC) else { return Vec::new() };
    let table = &file[start..];
    let Some(entries) = table.get(48..) else { return Vec::new() };
    let string = |entry: &[u8], at| text(table.get(u32_at(entry, at) as usize..)?);
    let entries = entries.chunks_exact(24).take(u32_at(table, 20) as usize);
    let plain = entries.filter(|entry| u64_at(entry, 16) == 0);
    plain.filter_map(|entry| Some((string(entry, 4)?, string(entry, 8)?.into()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_gives_the_library_for_every_processor_and_a_cut_one_gives_less() {
        let mut file = b"ld.so-1.7.0\0\0\0\0\0glibc-ld.so.cache1.1\x02\0\0\0".to_vec();
        file.resize(16 + 48, 0);
        for (path, capabilities) in [(101u32, 1u64 << 62), (110, 0)] {
            file.extend([0x303, 96, path, 0].into_iter().flat_map(u32::to_le_bytes));
            file.extend(capabilities.to_le_bytes());
        }
        file.extend(b"a.so\0/v3/a.so\0/l/a.so\0");
        assert_eq!(cached(&file), [("a.so".to_owned(), PathBuf::from("/l/a.so"))]);
        assert!((0..16 + 96).all(|size| cached(&file[..size]).is_empty()));
    }
}
